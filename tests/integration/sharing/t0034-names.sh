#!/bin/bash
# P1: nothing is written into a file that has lost its name: who opens, truncates or makes what another mount has just removed or
# replaced gets what is there now, also when somebody still has the old one open. Set-id bits go with every change of the contents,
# and are seen to be gone at once. Programs run for whom may not read them. Files open by handle after the kernel forgot them. A
# directory that is gone is ENOENT to who walks. A mount hands over to a new process, and replaces one whose client died.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0034-names
cluster_up --chunk 2
chmod 755 "$work" # other users come along
mkdir "$work/other" "$work/third"
"$cairn" mount "$D" "$work/other" > "$work/other.out" 2>&1
trap 'finish_code=$?; for m in other third; do "$cairn" umount --force "$work/$m" > /dev/null 2>&1; done; (exit $finish_code); finish' EXIT
cat > "$work/names.py" <<'P'
import ctypes, errno, os, shutil, stat, subprocess, sys, time
A, B = sys.argv[1:]
libc = ctypes.CDLL(None, use_errno=True)

def put(path, text):
    with open(path, 'w') as f: f.write(text); f.flush(); os.fsync(f.fileno())
def get(path): return open(path).read()
def known(name):
    """A file that the other mount knows since a moment."""
    put(f'{A}/{name}', 'old'); os.stat(f'{B}/{name}'); os.chmod(f'{B}/{name}', 0o600)

def made_again():
    for n in range(50):
        known(f'state{n}'); os.unlink(f'{A}/state{n}'); put(f'{B}/state{n}', 'new')
    time.sleep(1.1)
    return all(get(f'{A}/state{n}') == 'new' for n in range(50))

def written_while_held():
    """Another program of the host that writes has the old one open; it goes on with it."""
    for n in range(50):
        known(f'log{n}')
        with open(f'{B}/log{n}', 'a+') as held:
            put(f'{A}/next', 'next'); os.rename(f'{A}/next', f'{A}/log{n}')
            with open(f'{B}/log{n}', 'a') as f: f.write('+new')
            held.write('+held'); held.flush(); held.seek(0)
            if held.read() != 'old+held': return False
            if open(f'/proc/self/fd/{held.fileno()}').read() != 'old+held': return False
    time.sleep(1.1)
    return all(get(f'{A}/log{n}') == 'next+new' for n in range(50))

def cut_by_name():
    known('cut')
    with open(f'{B}/cut', 'r+') as held:
        put(f'{A}/next', 'something'); os.rename(f'{A}/next', f'{A}/cut')
        os.truncate(f'{B}/cut', 4)
        if held.read() != 'old': return False
        os.truncate(f'/proc/self/fd/{held.fileno()}', 1)
        held.seek(0)
        if held.read() != 'o': return False
    time.sleep(1.1)
    return get(f'{A}/cut') == 'some'

def as_user(work, uid=1234, gid=1234, groups=()):
    child = os.fork()
    if child == 0:
        try: os.setgroups(groups); os.setgid(gid); os.setuid(uid); os._exit(0 if work() is not False else 1)
        except OSError as e: print(f'# {e}', flush=True); os._exit(2)
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 0

def set_id_goes():
    path = f'{A}/tool'
    ways = {'write': lambda fd: os.pwrite(fd, b'x', 0), 'fallocate': lambda fd: libc.fallocate(fd, 3, ctypes.c_long(0), ctypes.c_long(4096)),
            'ftruncate': lambda fd: os.ftruncate(fd, 10)}
    for way, change in ways.items():
        put(path, 'x' * 8192); os.chown(path, 1001, 2000); os.chmod(path, 0o6775)
        if not as_user(lambda: change(os.open(path, os.O_RDWR)) is None or True, 1002, 1002, [2000]): return False
        mode = stat.S_IMODE(os.stat(path).st_mode)
        if mode != 0o775: print(f'# after {way} {mode:o}'); return False
    return True

def set_id_stays_for_root():
    path = f'{A}/root-tool'; put(path, 'x'); os.chmod(path, 0o4755)
    with open(path, 'a') as f: f.write('y')
    return stat.S_IMODE(os.stat(path).st_mode) == 0o4755

def runs_unread():
    path = f'{A}/program'; shutil.copy('/bin/true', path); os.chmod(path, 0o711)
    os.chmod(A, 0o755)
    run = as_user(lambda: subprocess.run([path]).returncode == 0)
    return run and as_user(lambda: not os.access(path, os.R_OK))

class Handle(ctypes.Structure):
    _fields_ = [('size', ctypes.c_uint), ('type', ctypes.c_int), ('bytes', ctypes.c_ubyte * 128)]

def opens_by_handle():
    root = os.open(A, os.O_RDONLY)
    os.mkdir(f'{A}/exported'); put(f'{A}/exported/file', 'x')
    handles = []
    for path in f'{A}/exported/file', f'{A}/exported':
        h, mount = Handle(128), ctypes.c_int()
        if libc.name_to_handle_at(-100, path.encode(), ctypes.byref(h), ctypes.byref(mount), 0) < 0: return False
        handles.append(h)
    open('/proc/sys/vm/drop_caches', 'w').write('2')
    fds = [libc.open_by_handle_at(root, ctypes.byref(h), os.O_RDONLY) for h in handles]
    shutil.rmtree(f'{A}/exported')
    for fd in fds: fd >= 0 and os.close(fd)
    end = time.time() + 10 # the file lives on until this mount has let go of it
    while (gone := libc.open_by_handle_at(root, ctypes.byref(handles[0]), os.O_RDONLY)) >= 0 and time.time() < end:
        os.close(gone); time.sleep(0.1)
    return min(fds) >= 0 and gone < 0 and ctypes.get_errno() == errno.ESTALE

def directory_gone():
    """Made and removed again and again: the mount may be a second behind, which is no other error than ENOENT."""
    def walk():
        try: return os.listdir(f'{B}/walk')
        except FileNotFoundError: return []
    for n in range(100):
        os.mkdir(f'{A}/walk'); put(f'{A}/walk/f', ''); walk(); shutil.rmtree(f'{A}/walk')
        if walk(): return False
        time.sleep(0.01)
    return True

def directory_gone_while_open():
    """Who has it open can go on with it; nobody opens it any more, from the moment on when it is removed."""
    os.mkdir(f'{A}/held'); fd = os.open(f'{B}/held', os.O_RDONLY); os.rmdir(f'{A}/held')
    try: os.open(f'{B}/held', os.O_RDONLY); return False
    except FileNotFoundError: pass
    return os.listdir(fd) == [] and os.fstat(fd).st_nlink == 0 and not os.path.exists(f'{B}/held')

tests = [made_again, written_while_held, cut_by_name, set_id_goes, set_id_stays_for_root, runs_unread, opens_by_handle, directory_gone,
         directory_gone_while_open]
for test in tests:
    try: good = test()
    except OSError as e: good = False; print(f'# {e}')
    print(f'{"ok" if good else "not ok"} t0034-names: {test.__name__}', flush=True)
P
timeout 200 python3 "$work/names.py" "$M" "$work/other" | tee "$work/said"
grep -q '^not ok' "$work/said" && failed_steps=$((failed_steps + 1))

third=$work/third
each_change_is_seen() {
    touch "$M/mode"
    for mode in 600 640 644 660 664 700 701 704 705 710; do
        stat "$third/mode" > /dev/null; chmod $mode "$M/mode"
        [ "$(stat -c %a "$third/mode")" = $mode ] || return 1
    done
}
check "a third mount" "$cairn" mount "$D" "$third"
check "each change is seen at once" each_change_is_seen
handover_keeps_open_files() {
    { echo before >&3 && flock 3 && "$build/fuse/cairn-mount" --replace "$third" && echo after >&3 && sync "$third/log" &&
        ! flock -w 1 "$M/log" true; } 3> "$third/log" && [ "$(cat "$M/log")" = $'before\nafter' ]
}
check "a new process of the mount has its open files and locks" handover_keeps_open_files
mounts_there() { grep -c " $third " /proc/self/mounts; }
stat "$third" > /dev/null # the kernel knows the directory
unsupervise "$third"
pkill -9 -f "cairn-mount.*$third"
check "a mount replaces one whose client was killed" "$cairn" mount "$D" "$third"
check "and is the only one there" [ "$(mounts_there)" = 1 ]
"$cairn" umount "$third" > /dev/null
check "after its end there is none" [ "$(mounts_there)" = 0 ]
cluster_down
