"""The jobs of jobs.sh. Each line is "job figure value unit".

"Sends" are the TCP segments with data that the mounts sent to the metaservers, so any release can be measured. Requests
that leave together count once. An idle mount sends about one keep-alive a second. CPU is that of the whole machine."""
import contextlib, json, multiprocessing, os, random, re, shutil, sqlite3, subprocess, sys, tempfile, threading, time

NAMES, LARGE_MIB, DRAIN_MIB, DRAIN_FILES, HOSTS, RT = (int(os.environ.get(name, default)) for name, default in dict(
    NAMES=100000, LARGE_MIB=2048, DRAIN_MIB=2048, DRAIN_FILES=80000, HOSTS=8, RT=3).items())
TREE = os.environ.get('TREE', '/usr/include')
NOISE = random.Random(1).randbytes(1 << 20)


def sh(command):
    done = subprocess.run(command, shell=True, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    if done.returncode != 0:
        sys.exit(f'{command}: {done.stdout[-500:]}{done.stderr[-500:]}')
    return done.stdout


def out(figure, value, unit):
    print(f'{job:12} {figure:28} {value:10.2f} {unit}', flush=True)


def cpu_s():
    ticks = open('/proc/stat').readline().split()
    return sum(int(ticks[i]) for i in (1, 2, 3, 6, 7)) / os.sysconf('SC_CLK_TCK')


def sends():
    ports = re.findall(r':(\d+)', open('cluster/metaservers').read())
    lines = sh('ss -tinpOH ' + ' or '.join(f'dport = {port}' for port in ports))
    counts = re.findall(r'"cairn-mount".*data_segs_out:(\d+)', lines)
    assert counts, 'ss shows no connection of a mount'
    return sum(map(int, counts))


def entries():
    return json.loads(sh('cairn status -o json'))['meta']['commit_index']


class Cost:
    """What a command or a function took."""
    def __init__(self, work):
        before = entries(), sends(), cpu_s(), time.monotonic()
        self.result = sh(work) if isinstance(work, str) else work()
        self.s, self.cpu_s = time.monotonic() - before[3], cpu_s() - before[2]
        self.sends, self.entries = sends() - before[1], entries() - before[0]


def compare(figure, local, ours):
    out(f'{figure}_local', local.s, 's')
    out(figure, ours.s, f's, {ours.cpu_s:.1f} CPU-s, {ours.sends} sends, {ours.entries} log entries')
    out(f'{figure}_ratio', ours.s / local.s, 'times local')


def repeat(step):
    end, count = time.monotonic() + RT, 0
    while time.monotonic() < end:
        step()
        count += 1
    return count


def compare_rates(figure, local_step, our_step):
    local, ours = Cost(lambda: repeat(local_step)), Cost(lambda: repeat(our_step))
    out(figure, ours.result / ours.s,
        f'a second; each {ours.sends / ours.result:.3f} sends, {ours.entries / ours.result:.3f} log entries')
    out(f'{figure}_ratio', (ours.s / ours.result) / (local.s / local.result), 'times local')


def make_tree(top, count, size):
    for n in range(count):
        if n % 100 == 0:
            os.makedirs(f'{top}/d{n // 100}')
        with open(f'{top}/d{n // 100}/f{n}', 'wb') as file:
            for at in range(0, size, len(NOISE)):
                file.write(NOISE[:size - at])


def empty_caches():
    """A new mount, and a kernel without cached names. The blocks of the disk stay in memory, for both sides."""
    sh('cairn umount mnt && cairn-mount "$CAIRN_CLUSTER" mnt && sync -f . && echo 2 > /proc/sys/vm/drop_caches')


def walk_twice(command):
    empty_caches()
    for figure in 'first', 'second':
        local, ours = (Cost(command.format(top)) for top in ('local', 'mnt'))
        assert local.result == ours.result
        compare(figure, local, ours)


# ---- the jobs; each runs in a directory with `local` and `mnt` ----

def job_sqlite():
    for mode in 'wal', 'delete':
        both = [sqlite3.connect(f'{top}/{mode}.db', isolation_level=None) for top in ('local', 'mnt')]
        for db in both:
            db.executescript(f'pragma journal_mode={mode}; pragma synchronous=full; create table t(n)')
        for figure, sql in ('commit', 'insert into t values (1)'), ('select', 'select n from t where rowid = 1'):
            compare_rates(f'{mode}_{figure}', *(lambda db=db: db.execute(sql).fetchall() for db in both))
        for db in both:
            db.close()


def job_find():
    for top in 'local', 'mnt':
        make_tree(f'{top}/tree', NAMES, 0)
    walk_twice('find {}/tree -type f -size -1 | wc -l')


def job_git():
    for top in 'local', 'mnt':
        make_tree(f'{top}/tree', NAMES, 0)
        time.sleep(1)  # git reads all files again that are as young as its index
        sh(f'cd {top}/tree && git init -q && git add . && git -c user.name=a -c user.email=a@b commit -qm all')
    walk_twice('git -C {}/tree --no-optional-locks status --porcelain')


def job_tar():
    sh(f'tar cf tree.tar -C {TREE} . && mkdir local/tree mnt/tree && sync -f .')
    local = Cost('tar xf tree.tar -C local/tree')
    sh('sync -f .')
    compare('untar', local, Cost('tar xf tree.tar -C mnt/tree && sync mnt'))


def job_cp_tree():
    sh(f'tar c -C {TREE} . | wc -c && sync -f .')
    compare('copy', Cost(f'cp -a {TREE} local/tree && sync -f .'), Cost(f'cairn cp -r {TREE} cairn:/tree'))
    sh(f'diff -r --no-dereference {TREE} mnt/tree')


def job_cp_large():
    make_tree('source', 1, LARGE_MIB << 20)
    sh('sync -f .')
    local = Cost('for n in 1 2; do dd if=source/d0/f0 of=local/$n bs=1M conv=fsync || exit; done')
    sh('rm local/? && sync -f .')
    compare('two_copies', local, Cost('cairn cp source/d0/f0 cairn:/large'))
    sh('cmp source/d0/f0 mnt/large && rm -r source')


def job_overwrite():
    both = [os.open(f'{top}/file', os.O_RDWR | os.O_CREAT) for top in ('local', 'mnt')]
    for fd in both:
        os.write(fd, NOISE * 16)
        os.fsync(fd)
    for flush in os.fsync, os.fdatasync:
        compare_rates(flush.__name__, *(
            lambda fd=fd: (os.pwrite(fd, NOISE[:4096], random.randrange(4096) * 4096), flush(fd)) for fd in both))
    for fd in both:
        os.close(fd)


def create_on(host):
    return repeat(lambda: open(f'host{host}/one/{host}.{time.monotonic_ns()}', 'x').close())


def job_create():
    os.mkdir('mnt/one')
    with contextlib.ExitStack() as undo:
        for host in range(HOSTS):
            sh(f'mkdir host{host} && cairn-mount "$CAIRN_CLUSTER" host{host}')
            undo.callback(sh, f'cairn umount host{host}')
            os.listdir(f'host{host}/one')
        pool = undo.enter_context(multiprocessing.get_context('fork').Pool(HOSTS))
        cost = Cost(lambda: sum(pool.map(create_on, range(HOSTS), 1)))
    assert len(os.listdir('mnt/one')) == cost.result
    out('one_directory', cost.result / cost.s, f'a second, {HOSTS} hosts')
    out('round_trips', cost.sends / cost.result, 'sends each')


def drain():
    """Of one of the four servers. Returns its cost, and MB a second."""
    targets = json.loads(sh('cairn disk ls -o json'))
    size = sum(t['chunk_bytes'] for t in (targets['targets'] if isinstance(targets, dict) else targets) if t['host'] == 'c4')
    cost = Cost('cairn server drain c4 --wait --yes')
    return cost, size / 1e6 / cost.s


def fill(source, times):
    for n in range(times):
        sh(f'cairn cp -r {source} cairn:/{n}')
    sh('sync -f .')


def wait_idle():
    time.sleep(11)  # a chunkserver remembers its last client for 10 s


def beside_client(fd, work):
    """The result of the work, and the p99 in ms of a write with fdatasync each 10 ms meanwhile."""
    took, stop = [], threading.Event()

    def client():
        while not stop.wait(0.01):
            began = time.monotonic()
            os.pwrite(fd, NOISE[:4096], len(took) % 32 << 26)
            os.fdatasync(fd)
            took.append(time.monotonic() - began)
    thread = threading.Thread(target=client, daemon=True)
    thread.start()
    result = work()
    assert thread.is_alive(), 'the client has failed'
    stop.set()
    thread.join()
    return result, 1000 * sorted(took)[len(took) * 99 // 100]


def job_drain():
    make_tree('source', DRAIN_MIB // 4, 1 << 20)
    fill('source', 4)
    wait_idle()
    idle = drain()[1]
    out('idle', idle, 'MB/s')
    sh('cairn dev down --dir cluster && mv cluster first && cairn dev up --dir cluster --mount mnt')  # a second drain differs
    fill('source', 4)
    with open('mnt/database', 'wb') as file:
        for chunk in range(32):  # on all servers
            os.pwrite(file.fileno(), NOISE[:4096], chunk << 26)
        os.fsync(file.fileno())
        wait_idle()  # the disk, too
        alone = beside_client(file.fileno(), lambda: time.sleep(2 * RT))[1]
        (_, beside), p99 = beside_client(file.fileno(), drain)
    out('beside_client', beside, 'MB/s')
    out('beside_client_ratio', beside / idle, 'of idle')
    out('p99', p99, f'ms; {alone:.2f} without a drain')
    out('p99_ratio', p99 / alone, 'times that')


def job_drain_small():
    make_tree('source', DRAIN_FILES // 10, 4000)
    fill('source', 10)
    wait_idle()
    cost = drain()[0]
    out('idle', cost.s, f's, {cost.cpu_s:.1f} CPU-s; the server has a copy of half of {DRAIN_FILES} files')


JOBS = {name[4:]: function for name, function in globals().items() if name.startswith('job_')}
if len(sys.argv) < 2 or not set(sys.argv[2:]) <= set(JOBS):
    sys.exit(f'usage: jobs.sh BUILD [{" ".join(JOBS)}]')
build = os.path.abspath(sys.argv[1])
os.environ['PATH'] = f'{build}/tools:{build}/fuse:' + os.environ['PATH']
work = tempfile.mkdtemp(prefix='cairn-jobs.', dir=os.environ.get('TMPDIR', '/var/tmp'))
try:
    for job in sys.argv[2:] or JOBS:
        os.makedirs(f'{work}/{job}/local')
        os.chdir(f'{work}/{job}')
        os.environ['CAIRN_CLUSTER'] = os.path.abspath('cluster')
        try:
            sh('mkdir mnt && cairn dev up --dir cluster --mount mnt')
            JOBS[job]()
        finally:
            sh('cairn umount --force mnt; cairn dev down --dir cluster')
finally:
    shutil.rmtree(work, ignore_errors=True)  # only now: ext4 creates files slowly after many deletes
