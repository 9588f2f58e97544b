"""greedy.py DIRECTORY QUOTA-MIB SECONDS: a user tries each way to keep more than his quota, and fills the trash. Fails if one works."""
import errno, itertools, os, subprocess, sys, time

MIB = 1 << 20
DATA = os.urandom(MIB)
quota, seconds = int(sys.argv[2]) * MIB, int(sys.argv[3])
held = []


def hold(name, flags=os.O_CREAT):
    held.append(os.open(name, os.O_RDWR | flags, 0o600))
    return held[-1]


def fill(fd, size=2 * quota):
    for _ in range(size // MIB):
        os.write(fd, DATA)


def put(name, data=DATA * (quota // MIB // 3)):
    with open(name, 'wb') as file:
        file.write(data)


def plain():
    fill(hold('f'))


def never_named():
    fill(hold('.', os.O_TMPFILE))


def removed_with_its_directory():
    os.mkdir('d')
    fd = hold('d/f')
    os.unlink('d/f')
    os.rmdir('d')
    fill(fd)


def replaced_while_open():
    for _ in range(8):
        fill(hold('new'), quota // 3)
        os.rename('new', 'f')


def reserved():
    for _ in range(8):
        os.posix_fallocate(hold('.', os.O_TMPFILE), 0, quota // 3)


def holes_filled_later():
    for _ in range(8):
        os.ftruncate(hold('f'), quota // 3)
        os.unlink('f')
        fill(held[-1], quota // 3)


def reserved_after_truncate():
    for _ in range(8):
        fd = hold('.', os.O_TMPFILE)
        fill(fd, MIB)
        os.ftruncate(fd, 0)
        os.posix_fallocate(fd, 0, quota // 3)


def restored():
    for name in 'abcdef':
        put(name)
        os.unlink(name)
    subprocess.run(['cairn', 'trash', 'restore', '.', '--all', '--since', '10s'], capture_output=True)


def saved_again_and_again():
    for _ in range(30):
        put('new')
        os.rename('new', 'f')


def linked_and_removed():
    for _ in range(30):
        put('f')
        os.link('f', 'g')
        os.unlink('f')
        os.unlink('g')


def small_files():
    for _ in range(500):
        put('f', b'x')
        os.unlink('f')


WAYS = (plain, never_named, removed_with_its_directory, replaced_while_open, reserved, holes_filled_later, restored, saved_again_and_again,
        linked_and_removed, small_files, reserved_after_truncate)

os.chdir(sys.argv[1])
end = time.monotonic() + seconds
for tries, way in enumerate(itertools.cycle(WAYS)):
    if tries >= len(WAYS) and time.monotonic() > end:
        break
    try:
        way()
    except OSError as error:
        if error.errno != errno.EDQUOT:
            raise
    kept = sum({status.st_ino: status.st_size for status in map(os.stat, held + os.listdir())}.values())
    assert kept <= quota, f'{way.__name__}: {kept} bytes'
    while held:
        os.close(held.pop())
    for name in os.listdir():
        os.unlink(name)
    put('f', DATA * (quota // MIB))  # all is free again at once
    os.unlink('f')
print(tries, 'tries')
