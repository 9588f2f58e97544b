"""Two nodes with a key, a mount and a driver each, for a cluster of `cairn dev`. It must run in a mount namespace of its own."""
import os, subprocess, time
import deadline
from csi import Client, Code, code_of

BUILD, WORK, CLUSTER, ALL = (os.environ[name] for name in ('build', 'work', 'D', 'M'))
CAIRN, EXPORT = f'{BUILD}/tools/cairn', f'{ALL}/k8s'


def cairn(*words, cluster=CLUSTER, check=True):
    done = subprocess.run([CAIRN, *words], env={**os.environ, 'CAIRN_CLUSTER': cluster, 'CAIRN_DEV': CLUSTER}, capture_output=True,
                          text=True, timeout=120)
    assert done.returncode == 0 or not check, (words, done.stderr)
    return done.stdout + done.stderr


def wait_for(condition, seconds=30):
    end = deadline.after(seconds)
    while not condition():
        assert time.monotonic() < end, 'the time is up'
        time.sleep(0.01)


class Node(Client):
    def __init__(self, name, rights=('--only', '/k8s', '--volumes')):
        self.dir = f'{WORK}/{name}'
        self.mount, self.process = f'{self.dir}/mnt', None
        super().__init__(f'{self.dir}/csi.sock')
        for below in 'mnt', 'plugins_registry', 'pods', 'bin':
            os.makedirs(f'{self.dir}/{below}')
        addresses, key = cairn('client', 'add', name, '--print-key', *rights).split()[0].split('/')
        for file, text in ('metaservers', addresses.replace(',', '\n')), ('key', key):
            with open(os.open(f'{self.dir}/{file}', os.O_CREAT | os.O_WRONLY, 0o600), 'w') as out:
                print(text, file=out)
        self.mount_anew()
        self.start()

    def call(self, method, *more):
        """As the kubelet, or else as a sidecar."""
        is_for_sidecars = method.startswith(('Identity/', 'Controller/'))
        return Client(self.path if is_for_sidecars else f'{self.dir}/plugins_registry/cairn.csi-reg.sock').call(method, *more)

    def mount_anew(self):
        subprocess.run([f'{BUILD}/fuse/cairn-mount', self.dir, self.mount], check=True, stdout=subprocess.DEVNULL, stderr=self.log())

    def log(self):
        return open(f'{self.dir}/log', 'a')

    def start(self):
        """A program `cairn` in the node's bin/ stands in for the real one."""
        self.process = subprocess.Popen(
            [f'{BUILD}/csi/cairn-csi', '--cluster', self.dir, '--mount', self.mount, '--kubelet', self.dir, '--socket', self.path],
            env={**os.environ, 'PATH': f'{self.dir}/bin:{BUILD}/tools:' + os.environ['PATH']}, stderr=self.log())
        wait_for(lambda: code_of(self.call, 'Node/NodeGetInfo') == Code.OK)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def signal_mount(self, number):
        """Also the processes that would take over from it."""
        subprocess.run(['pkill', f'-{int(number)}', '-f', f'^[^ ]*cairn-[a-z]* .*{self.mount}$'], check=True)

    def target(self, name):
        return f'{self.dir}/pods/{name}'

    def end(self):
        self.kill()
        subprocess.run(['pkill', '-9', '-f', f'^[^ ]*cairn-[a-z]* .*{self.mount}$'])
