"""The storm's hosts, and the cluster that docs/guide/deploy.md makes of them.

A host has a network, a name and an /etc of its own; `config` is its /etc/cairn. A server also has two ext4 file systems in files:
`system` is its /var/lib/cairn, and `disk` its /mnt. Logs are beside them, so that no fault reaches these.
All mounts are made here, and propagate to the hosts."""
import contextlib, fcntl, glob, json, os, re, signal, struct, subprocess, time

import journal
from cluster import wait_for

META, CHUNK, MOUNT = 'metaserver', 'chunkserver', 'mount'
DISK_BYTES = 4 << 30  # sparse; the trash of half an hour fits
EXT4_IOC_SHUTDOWN, WITHOUT_FLUSH = 0x8004587d, 2
TIMED_OUT = 124  # of timeout(1)
END_S = 100      # a killed process waits for its frozen disk
OUTAGE_S = 180  # faults that overlap can leave the cluster without a leader for so long


def run(*words, **options):
    subprocess.run(list(map(str, words)), check=True, **options)


def read_text(path):
    try:
        with open(path, errors='replace') as file:
            return file.read()
    except OSError:
        return ''


class Host:
    def __init__(self, site, name, address):
        self.site, self.name, self.address = site, name, address
        self.directory, self.net = f'{site.work}/{name}', f'/run/netns/{site.net}{name}'
        self.running = set()  # the programs that must run now
        self.keeper = None    # a process that keeps the namespaces

    def __repr__(self):
        return self.name

    def switch_on(self, binds):
        d = self.directory
        for name in 'etc', 'etc.work', 'config':
            os.makedirs(f'{d}/{name}', exist_ok=True)
        script = (f'hostname {self} && mount -t overlay -o lowerdir=/etc,upperdir={d}/etc,workdir={d}/etc.work overlay /etc && '
                  "sed -i '/^cairn:/d' /etc/passwd && mount -t tmpfs -o mode=755 lib /var/lib && mkdir -p /var/lib/cairn /etc/cairn && " +
                  ''.join(f'mount --bind {d}/{name} {place} && ' for name, place in [('config', '/etc/cairn'), *binds]) +
                  'echo ready && exec sleep infinity')
        self.keeper = subprocess.Popen(['nsenter', f'--net={self.net}', 'unshare', '--mount', '--uts', '--propagation', 'slave', 'sh', '-c', script],
                                       stdout=subprocess.PIPE)
        if not self.keeper.stdout.readline():
            raise RuntimeError(f'{self} cannot be switched on')
        with open(f'{d}/keeper.pid', 'w') as file:  # for the workloads, which were forked before a reboot
            file.write(str(self.keeper.pid))

    def enter(self):
        return ['nsenter', '--target', read_text(f'{self.directory}/keeper.pid'), '--net', '--mount', '--uts']

    def cairn(self, *words, limit_s=120, is_quiet=False):
        """Runs the tool there. The result has both of its outputs in `stdout`."""
        done = subprocess.run([*self.enter(), 'timeout', '-k', '10', str(limit_s), f'{self.site.build}/tools/cairn', *map(str, words)],
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors='replace')
        if not is_quiet:
            journal.note(f'{self}: cairn', *words, f'-> {done.returncode}', done.stdout[-400:])
        if re.search(self.site.broken, done.stdout) or done.returncode in (-signal.SIGSEGV, -signal.SIGABRT, 139, 134):
            journal.finding('the tool has crashed: cairn', *words, done.stdout[-900:], since=time.time() - limit_s)
        if 'only a server can' in done.stdout:  # no fault excuses that
            journal.finding(f'{self} lacks the key for: cairn', *words)
        return done

    # ---- processes ----

    def pids(self, name=''):
        """Of its processes whose program's path ends with this name, the oldest first."""
        for pid in sorted(int(entry) for entry in os.listdir('/proc') if entry.isdigit()):
            with contextlib.suppress(OSError):
                if os.readlink(f'/proc/{pid}/exe').endswith(name) and os.path.samefile(f'/proc/{pid}/ns/net', self.net):
                    yield pid

    def pid(self, program):
        return next(self.pids(f'/cairn-{program}'), None)

    def log(self, program):
        return f'{self.directory}/{program}.log'

    def spawn(self, program, *words):
        with open(self.log(program), 'a') as log:
            process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        wait_for(10, lambda: self.pid(program), 0.05)
        self.running.add(program)
        return process

    def send(self, program, number):
        with contextlib.suppress(ProcessLookupError):
            if pid := self.pid(program):
                os.kill(pid, number)

    def end(self, program, number=signal.SIGKILL):
        def has_ended():
            return all(re.search(r'State:\s+Z', status) for path in glob.glob(f'/proc/{pid}/task/*/status') if (status := read_text(path)))

        self.running.discard(program)
        pid, since = self.pid(program), time.time()
        self.send(program, number)
        if not wait_for(END_S, has_ended, 0.05):
            journal.finding(f'the {program} of {self} does not end after {signal.Signals(number).name}', since=since)
            self.send(program, signal.SIGKILL)

    # ---- the network ----

    def plug(self, is_in):
        """Without its cable a host gets no error, and sends no reset."""
        run('ip', '-n', f'{self.site.net}switch', 'link', 'set', f'v-{self}', 'up' if is_in else 'down')

    def nft(self, text):
        run('nsenter', f'--net={self.net}', 'nft', text)

    def ignore(self, senders, percent=100):
        """It loses so much of what these hosts send. It can still send to them."""
        chance = f'numgen random mod 100 < {percent}' if percent < 100 else ''
        self.nft('table inet storm { chain arrives { type filter hook input priority 0; '
                 f'iif card ip saddr {{ {", ".join(host.address for host in senders)} }} {chance} drop; }}; }}')

    def hear_all(self):
        self.nft('flush ruleset')


class Server(Host):
    DISKS = 'system', 'disk'

    def __init__(self, site, name, address):
        super().__init__(site, name, address)
        self.meta_number = None  # while it has a metaserver
        for disk in self.DISKS:
            self.format(disk)
        os.symlink('disk/cairn', f'{self.directory}/data')  # for chunk_files
        self.boot()
        for program in META, CHUNK:
            os.symlink(self.log(program), f'{self.place("system")}/{program}.log')
            os.symlink(f'{self.directory}/{program}.pid', f'{self.place("system")}/{program}.pid')
        run('sync', '-f', self.place('system'))

    def config(self, program):
        return f'{self.directory}/config/{program}.conf'

    def place(self, disk):
        return f'{self.directory}/{disk}'

    def programs(self):
        return [META, CHUNK] if self.meta_number else [CHUNK]

    def format(self, disk):
        os.makedirs(self.place(disk), exist_ok=True)
        with open(f'{self.place(disk)}.img', 'wb') as image:
            image.truncate(DISK_BYTES)
        run('mkfs.ext4', '-q', '-m', 0, '-E', 'lazy_itable_init,lazy_journal_init', image.name)

    def mount(self, disk):
        run('mount', '-o', 'loop,noinit_itable', f'{self.place(disk)}.img', self.place(disk))

    def unmount(self, disk):
        def is_free():
            subprocess.run(['umount', self.place(disk)], stderr=subprocess.DEVNULL)
            return not subprocess.check_output(['losetup', '-j', f'{self.place(disk)}.img'])

        if not wait_for(END_S, is_free):
            raise RuntimeError(f'the {disk} of {self} stays in use')

    def boot(self):
        """Starts no daemon."""
        for disk in self.DISKS:
            self.mount(disk)
        self.switch_on([('system', '/var/lib/cairn'), ('disk', '/mnt')])
        self.plug(True)

    def start(self, *programs):
        for program in programs or self.programs():
            process = self.spawn(program, *self.enter(), f'{self.site.build}/{program}/cairn-{program}', '--config', f'/etc/cairn/{program}.conf')
            with open(f'{self.directory}/{program}.pid', 'w') as file:  # for `cairn join`
                print(process.pid, file=file)

    def lose_power(self):
        """From this moment nothing leaves the host, and nothing reaches its disks. Follow it with `switch_off`."""
        self.running.clear()
        self.plug(False)
        for disk in self.DISKS:
            fd = os.open(self.place(disk), os.O_RDONLY)
            fcntl.ioctl(fd, EXT4_IOC_SHUTDOWN, struct.pack('I', WITHOUT_FLUSH))
            os.close(fd)

    def switch_off(self):
        for program in META, CHUNK:
            self.end(program)
        for pid in self.pids():  # the keeper, and commands
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        self.keeper.wait()
        for disk in self.DISKS:
            self.unmount(disk)


class Client(Host):
    def __init__(self, site, name, address):
        super().__init__(site, name, address)
        self.mount = f'{self.directory}/mnt'
        self.program = f'{site.build}/fuse/cairn-mount'
        os.makedirs(self.mount)
        self.switch_on([])

    def programs(self):
        return [MOUNT]

    def titled(self, start):
        return next((pid for pid in self.pids('/cairn-mount') if read_text(f'/proc/{pid}/cmdline').startswith(start)), None)

    def pid(self, _):
        return self.titled(self.program)

    def end(self, program, number=signal.SIGKILL):
        """Without a successor."""
        if supervisor := self.titled('cairn-supervise'):
            os.kill(supervisor, signal.SIGTERM)
        super().end(program, number)

    def is_mounted(self):
        return f' {self.mount} ' in read_text('/proc/self/mounts')

    def has_session(self):
        """Now: only a session can change the mode of the root, which no mount has as private."""
        return self.is_mounted() and subprocess.run(['timeout', '-s', 'KILL', '10', 'chmod', '--reference', self.mount, self.mount],
                                                    stderr=subprocess.DEVNULL).returncode == 0

    def start(self, *_):
        """A mount gives up when no metaserver answers at its start. Its user tries again."""
        def has_tried():
            log = self.log(MOUNT)
            done = subprocess.run(['nsenter', f'--net={self.net}', self.program, f'{self.directory}/config', self.mount, '-o', f'name={self},log={log}'],
                                  stdin=subprocess.DEVNULL, capture_output=True, text=True,
                                  env=os.environ | {'ASAN_OPTIONS': f'{os.getenv("ASAN_OPTIONS", "")}:log_path={log}.asan'})
            journal.note(f'{self}: mount -> {done.returncode}', done.stderr)
            self.running.add(MOUNT)
            return 'no metadata server answered' not in done.stderr

        if self.is_mounted():
            run('umount', '--lazy', '--internal-only', '--no-canonicalize', self.mount)
        wait_for(OUTAGE_S, has_tried, 1)

    def unmount(self):
        """Whether that has worked without force. Not on the host: an unmount does not propagate back."""
        self.running.clear()
        command = [f'{self.site.build}/tools/cairn', 'umount', self.mount]
        if subprocess.run(command).returncode == 0:
            return True
        subprocess.run([*command, '--force'])
        return False


def join_line(done):
    found = re.search(r'[\d.:,]+/cairn1-[\w-]+', done.stdout)
    return found and found[0]


class Site:
    """All hosts. The second client has an administrator's key."""

    def __init__(self, build, work, net, addresses, broken):
        self.build, self.work, self.net, self.broken = build, work, net, broken
        self.servers = [Server(self, name, address) for name, address in addresses if name[0] == 'c']
        self.clients = [Client(self, name, address) for name, address in addresses if name[0] == 'u']
        self.hosts = self.servers + self.clients
        self.admin = self.clients[1]

    def found(self, shards, settings):
        def must(done):
            if done.returncode != 0:
                raise RuntimeError(f'the cluster cannot be made: {done.stdout}')
            return done

        first, *others = self.servers
        line = join_line(must(first.cairn('cluster', 'init', '--disk', '/mnt', '--replicas', 2, '--shards', shards)))
        for server in others:
            must(server.cairn('join', line, '--disk', '/mnt'))
        for number, server in enumerate(self.servers[:3], 1):
            server.meta_number = number
        for server in self.servers:
            server.running.update(server.programs())
        for client in self.clients:
            line = join_line(must(first.cairn('client', 'add', client, *['--admin'] * (client is self.admin))))
            os.mkdir(place := f'{client.directory}/first')
            must(client.cairn('join', line, place))
            must(client.cairn('umount', place))
            wait_for(60, lambda: not client.pid(MOUNT))
            client.start()
        for words in settings:
            must(self.admin.cairn(*words))

    def daemons(self):
        return [(host, program) for host in self.hosts for program in host.programs()]

    def metas(self):
        return [server for server in self.servers if server.meta_number]

    def ask(self, *words, limit_s=20):
        """The JSON of a command, or None."""
        with contextlib.suppress(ValueError):
            return json.loads(self.admin.cairn(*words, '-o', 'json', limit_s=limit_s, is_quiet=True).stdout)
        return None

    def leader(self):
        """Without one: a server that could become it."""
        number = (self.ask('meta', 'ls', limit_s=3) or {}).get('leader')
        return next((server for server in self.metas() if server.meta_number == number), self.metas()[0])

    def health(self):
        """The lines that begin with a code, without the verdict. None: no leader has replied."""
        done = self.admin.cairn('health', limit_s=10, is_quiet=True)
        return re.findall(r'^(?!HEALTH_)[A-Z_]{3,} .*', done.stdout, re.M) if done.returncode <= 2 else None

    def jobs(self):
        """Those that have not ended. None: no leader has replied."""
        jobs = self.ask('job', 'ls')
        return [job for job in jobs if job['state'] in ('running', 'paused')] if isinstance(jobs, list) else None
