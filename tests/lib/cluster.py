"""A cluster of real daemons, started by hand, for tests in Python.

A subclass says where each node listens, with address(node).
A node is m1, c1 or, for a mount, f1; its data, log and what it says otherwise are in the directory `work`."""
import json, os, signal, subprocess, time

import deadline


def wait_for(seconds, condition, pause_s=0.3):
    end = deadline.after(seconds)
    while not condition():
        if time.monotonic() > end:
            return False
        time.sleep(pause_s)
    return True


def names(letter, count):
    return [f'{letter}{i + 1}' for i in range(count)]


class Cluster:
    def __init__(self, build, work, metas, chunks, copies):
        self.build, self.work = build, work
        self.metas, self.chunks, self.copies = names('m', metas), names('c', chunks), copies
        self.process = {}
        self.text = ','.join(self.address(m) for m in self.metas)

    def spawn(self, node, *words):
        with open(f'{self.work}/{node}.err', 'a') as err:
            self.process[node] = subprocess.Popen([f'{self.build}/{words[0]}', *words[1:]], stdout=err, stderr=err)

    def start(self, *nodes):
        for node in nodes:
            if node[0] == 'm':
                words = ['metaserver/cairn-metaserver', '--id', node[1:], '--replicas', str(self.copies), '--initial-targets', str(len(self.chunks)),
                         '--peers', ','.join(f'{m[1:]}={self.address(m)}' for m in self.metas)]
            else:
                words = ['chunkserver/cairn-chunkserver', '--name', node, '--metaservers', self.text, '--reserve-per-mille', '0']
            os.makedirs(f'{self.work}/{node}', exist_ok=True)
            self.spawn(node, *words, '--data', f'{self.work}/{node}/data',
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
                self.process[node].wait(timeout=deadline.patiently(60))
            except subprocess.TimeoutExpired:
                hang.append(node)
                self.kill(node)
        return hang

    def unmount(self, node):
        """False: its process did not end."""
        subprocess.run(['umount', f'{self.work}/{node}'], check=False)
        try:
            self.process[node].wait(timeout=deadline.patiently(60))
            return True
        except subprocess.TimeoutExpired:
            self.kill(node)
            return False

    def tool(self, *words, seconds=60):
        try:
            return subprocess.run([f'{self.build}/tools/cairn', *words, '--cluster', self.text], capture_output=True, text=True, timeout=deadline.patiently(seconds))
        except subprocess.TimeoutExpired:
            return subprocess.CompletedProcess(words, 124, '', 'no end')

    def status(self):
        done = self.tool('status', '-o', 'json', seconds=20)
        return json.loads(done.stdout) if done.returncode == 0 else {}

    def all_copies(self):
        copies = self.status().get('replicas', {})
        return copies.get('under') == 0 and copies.get('unavailable') == 0
