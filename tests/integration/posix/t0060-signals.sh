#!/bin/bash
# L28: a call that waits is not ended by a signal with a handler, and its change is made once. A killed program does not wait.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0060-signals
cluster_up --meta 1 --chunk 1 --replicas 1
mkdir "$M/timer" "$M/killed"
leader=$(cut -d' ' -f1 "$D/m1/pid")
# The program that is killed gets its signal after the other one: when it is gone, the mount has looked at both.
cat > "$work/calls.py" << 'END'
import ctypes, os, signal, subprocess, sys, threading, time
mount, leader = sys.argv[1], int(sys.argv[2])
def await_request(task):
    while "request_wait_answer" not in open(f"/proc/{task}/wchan").read() and "fuse" not in open(f"/proc/{task}/wchan").read():
        time.sleep(0.01)
def disturb(ended):
    await_request(os.getpid())
    signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
    victim = subprocess.Popen(["mkfifo", f"{mount}/killed/new"])
    await_request(victim.pid)
    victim.kill()
    try:
        ended.append(victim.wait(20))
    finally:
        os.kill(leader, signal.SIGCONT)
signal.signal(signal.SIGUSR1, lambda *_: None)
signal.siginterrupt(signal.SIGUSR1, False)
libc, ended = ctypes.CDLL(None, use_errno=True), []
os.kill(leader, signal.SIGSTOP)
thread = threading.Thread(target=disturb, args=(ended,))
thread.start()
made = libc.mkfifo(f"{mount}/timer/new".encode(), 0o600)
thread.join()
print("mkfifo:", os.strerror(ctypes.get_errno()) if made else "done", "; the killed one:", ended)
sys.exit(made != 0 or ended != [-signal.SIGKILL])
END
check "a signal with a handler does not end a call, SIGKILL does" timeout 60 python3 "$work/calls.py" "$M" "$leader"
kill -CONT "$leader"
