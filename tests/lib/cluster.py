"""A cluster of real daemons, started by hand, for tests in Python.

Metaserver i is NETWORK.1.i, chunkserver i NETWORK.2.i, all of 127.0.0.0/8: several clusters stand beside each other.
A node is m1, c1 or, for a mount, f1; its data, log and what it says otherwise are in the directory `work`."""
import json, os, signal, subprocess, time


def wait_for(seconds, condition, pause_s=0.3):
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            return False
        time.sleep(pause_s)
    return True


def names(letter, count):
    return [f'{letter}{i + 1}' for i in range(count)]


class Cluster:
    def __init__(self, build, work, network, metas, chunks, copies, meta_options=(), chunk_options=()):
        self.build, self.work, self.network = build, work, network
        self.metas, self.chunks, self.copies = names('m', metas), names('c', chunks), copies
        self.options = {'m': meta_options, 'c': chunk_options}
        self.process = {}
        self.text = ','.join(self.address(m) for m in self.metas)

    def address(self, node):
        return f'{self.network}.{1 if node[0] == "m" else 2}.{node[1:]}:7101'

    def spawn(self, node, *words):
        with open(f'{self.work}/{node}.err', 'a') as err:
            self.process[node] = subprocess.Popen([f'{self.build}/{words[0]}', *words[1:]], stdout=err, stderr=err, **self.popen_options(node))

    def popen_options(self, node):
        return {}

    def start(self, *nodes):
        for node in nodes:
            if node[0] == 'm':
                words = ['metaserver/cairn-metaserver', '--id', node[1:], '--replicas', str(self.copies), '--initial-targets', str(len(self.chunks)),
                         '--peers', ','.join(f'{m[1:]}={self.address(m)}' for m in self.metas)]
            else:
                words = ['chunkserver/cairn-chunkserver', '--name', node, '--metaservers', self.text, '--reserve-per-mille', '0']
            os.makedirs(f'{self.work}/{node}', exist_ok=True)
            self.spawn(node, *words, *self.options[node[0]], '--data', f'{self.work}/{node}/data',
                       '--listen', self.address(node), '--log-file', f'{self.work}/{node}.log')

    def mount(self, node, options='timeout=120s'):
        directory = f'{self.work}/{node}'
        os.makedirs(directory, exist_ok=True)
        self.spawn(node, 'fuse/cairn-mount', self.text, directory, '-f', '-o', f'{options},log={self.work}/{node}.log')
        return wait_for(60, lambda: os.path.ismount(directory))

    def kill(self, *nodes):
        for node in nodes:
            self.process[node].kill()
        for node in nodes:
            self.process[node].wait()

    def stop(self, *nodes):
        """Returns those that do not end when they are told to; they are killed."""
        hang = []
        for node in nodes:
            self.process[node].send_signal(signal.SIGCONT)
            self.process[node].terminate()
        for node in nodes:
            try:
                self.process[node].wait(timeout=60)
            except subprocess.TimeoutExpired:
                hang.append(node)
                self.kill(node)
        return hang

    def unmount(self, node):
        """False: its process did not end."""
        subprocess.run(['umount', f'{self.work}/{node}'], check=False)
        try:
            self.process[node].wait(timeout=60)
            return True
        except subprocess.TimeoutExpired:
            self.kill(node)
            return False

    def tool(self, *words, seconds=60):
        try:
            return subprocess.run([f'{self.build}/tools/cairn', *words, '--cluster', self.text], capture_output=True, text=True, timeout=seconds)
        except subprocess.TimeoutExpired:
            return subprocess.CompletedProcess(words, 124, '', 'no end')

    def purge_trash(self):
        """The listing comes first: it makes mounts send the removals that they have queued."""
        self.tool('ls', '-R', 'cairn:/')
        self.tool('trash', 'purge', 'cairn:/', '--yes').check_returncode()

    def status(self):
        done = self.tool('status', '-o', 'json', seconds=20)
        return json.loads(done.stdout) if done.returncode == 0 else {}

    def all_copies(self):
        copies = self.status().get('replicas', {})
        return copies.get('under') == 0 and copies.get('unavailable') == 0

    def said(self, node):
        if not os.path.exists(f'{self.work}/{node}.log'):
            return ''
        with open(f'{self.work}/{node}.log', errors='replace') as log:
            return log.read()

    def moves_begun(self):
        return sum(self.said(node).count('slots.replace') for node in self.metas)

    def was_still(self, seconds=3):
        """Nothing was moved, for a balance either, and what had left is gone: that takes a second."""
        begun = self.moves_begun()
        time.sleep(seconds)
        done = self.tool('server', 'ls', '-o', 'json')
        return (done.returncode == 0 and not any(server['slots_moving'] for server in json.loads(done.stdout)) and
                begun == self.moves_begun())
