#!/bin/bash
# What programs ask of names and attributes, with the real programs: extended attributes, capabilities, ACLs.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0035-attributes
cluster_up --meta 1 --chunk 1
second=$work/second
mkdir "$second"
chmod 755 "$work" "$M"
check "a second mount" "$cairn" mount "$D" "$second"
as_user="setpriv --reuid 1002 --regid 1002 --clear-groups"
value() { getfattr --absolute-names --only-values -n "$1" "$2" 2> "$work/value.err"; }
names() { getfattr --absolute-names -m - "$1" 2>&1 | grep -v '^#' | grep . | sort | tr '\n' ' '; }

# ---- extended attributes ----
f=$M/attributes
echo text > "$f"; chown 1002 "$f"; chmod 644 "$f"
check "an attribute is set" setfattr -n user.color -v green "$f"
check "and read" test "$(value user.color "$f")" = green
check "also through another mount" test "$(value user.color "$second/attributes")" = green
refuse "one that is not there" 1 "No such attribute" getfattr -n user.shape "$f"
refuse "another name space is refused" 1 "not supported" setfattr -n other.color -v green "$f"
setfattr -n trusted.note -v secret "$f"; setfattr -n security.label -v open "$f"
check "root sees all names" test "$(names "$f")" = "security.label trusted.note user.color "
check "others see no trusted ones" test "$($as_user bash -c "$(declare -f names); names $f")" = "security.label user.color "
check "their owner sets user attributes" $as_user setfattr -n user.color -v red "$f"
install -o 1002 /dev/null "$work/own" # some kernels leave security. to their security modules
sets_label() { $as_user setfattr -n security.note -v closed "$1" 2> /dev/null && setfattr -x security.note "$1"; echo $?; }
check "and others only as on the local file system" test "$(sets_label "$f")" = "$(sets_label "$work/own")"
refuse "which never includes trusted ones" 1 "not permitted" $as_user setfattr -n trusted.note -v closed "$f"
head -c 65536 /dev/urandom > "$work/big"
check "a value of 64 KiB comes back" python3 -c '
import os, sys
value = open(sys.argv[2], "rb").read()
os.setxattr(sys.argv[1], "user.big", value)
assert os.getxattr(sys.argv[1], "user.big") == value
for n in range(2): os.setxattr(sys.argv[1], "user.big%d" % n, value)
try: os.setxattr(sys.argv[1], "user.big3", value)
except OSError as e: assert e.errno == 28, e
else: assert False, "more than 256 KiB"
for flags, name, errno in ((1, "user.big", 17), (2, "user.none", 61)):
    try: os.setxattr(sys.argv[1], name, b"x", flags)
    except OSError as e: assert e.errno == errno, e
    else: assert False, name
for n in "", "0", "1": os.removexattr(sys.argv[1], "user.big" + n)' "$f" "$work/big"
mv "$f" "$f.moved"; ln "$f.moved" "$f"
check "they stay with the file that is renamed" test "$(value user.color "$f.moved")" = red
cp --preserve=xattr "$f" "$M/copy"
check "cp copies them" test "$(value user.color "$M/copy")" = red
check "an attribute is removed" setfattr -x user.color "$f"
refuse "and gone" 1 "No such attribute" getfattr -n user.color "$f"
check "the number of replicas is there, and no attribute of the file" test "$(value user.cairn.replicas "$f")" = 1

# ---- capabilities ----
cp /bin/true "$work/ping"; setcap cap_net_raw+ep "$work/ping"
tar -C "$work" --xattrs --xattrs-include='*' -cf "$work/layer.tar" ping
check "a layer of an image is unpacked" tar -C "$M" --xattrs --xattrs-include='*' -xf "$work/layer.tar"
capability() { getcap "$1" | sed 's/.* //'; }
check "with its capabilities" test "$(capability "$M/ping")" = cap_net_raw=ep
chmod 666 "$M/ping"
check "who may write to it may" $as_user bash -c 'echo more >> "$0"' "$M/ping"
check "and takes them away" test "$(capability "$M/ping")" = ""
setcap cap_net_raw+ep "$M/ping"; chown 1002:1002 "$M/ping"
check "so does another owner" test "$(capability "$M/ping")" = ""
python3 -c '
import os, subprocess, sys
f = os.open(sys.argv[1], os.O_WRONLY)
os.write(f, b"new")
subprocess.check_call(["setcap", "cap_net_raw+ep", sys.argv[1]])
os.close(f)' "$M/ping"
check "set while the file is open, they stay" test "$(capability "$M/ping")" = cap_net_raw=ep

# ---- ACLs: the same story as on the file system below, told by the same programs ----
story() ( # DIRECTORY: what it has and who may do what
    cd "$1" || exit 1
    as() { setpriv --reuid "$1" --regid "$1" --groups "$2" bash -c "$3" 2> /dev/null && echo "$1 in $2: $3" || echo "$1 in $2: not $3"; }
    show() { getfacl -pn "$@"; stat -c '%n %A' "$@"; }
    umask 027
    mkdir tree; chmod 770 tree; chown 1002:50 tree
    setfacl -m u:1003:rwx,g:60:rx,g:61:w tree
    show tree
    echo text > tree/file; chown 1002:50 tree/file
    setfacl -m u:1003:rw,u:1004:r,g:60:r,g:61:w,m::rw tree/file
    show tree/file
    as 1003 99 'echo more >> tree/file'; as 1004 99 'cat tree/file'; as 1005 60 'cat tree/file'
    as 1005 60 'echo more >> tree/file'; as 1005 60,61 'echo more >> tree/file'; as 1005 50 'cat tree/file'
    as 1005 61 'touch tree/new'; as 1005 60,61 'touch tree/new'; as 1003 99 'touch tree/new'; as 1006 99 'ls tree'
    # A mode changes the mask, and without any right of the group the ACL does not count.
    chmod 640 tree/file; show tree/file; as 1003 99 'echo more >> tree/file'; as 1003 99 'cat tree/file'
    chmod 604 tree/file; show tree/file; as 1003 99 'cat tree/file'; as 1005 50 'cat tree/file'
    # New ones get what the directory says, and not the umask.
    setfacl -d -m u::rwx,u:1003:rwx,g::rx,o::- tree; show tree
    umask 077
    touch tree/made; mkdir tree/directory; mkfifo tree/directory/fifo; ln -s made tree/link; touch tree/directory/deep; (umask 0; : > tree/open)
    show tree/made tree/directory tree/directory/fifo tree/directory/deep tree/open; stat -c '%n %A' tree/link
    cp /bin/true tree/program; chmod 6750 tree/program
    setfacl -b tree/directory; setfacl -k tree; show tree/directory tree; touch tree/plain tree/directory/plain; show tree/plain tree/directory/plain
    chown 1003:70 tree/made; chmod 2770 tree/made
    setpriv --reuid 1003 --regid 99 --clear-groups setfacl -m u:1007:r tree/made; show tree/made
    setpriv --reuid 1004 --regid 99 --clear-groups setfacl -m u:1004:rwx tree/made 2>&1
    setfacl -m u::rw,g::r,o::r tree/made; show tree/made
    setfacl -d -m u:1003:r tree/made 2>&1
    cp -a tree copy; show copy copy/file copy/open
    tar --acls -cf tree.tar tree; mkdir out; tar --acls -C out -xpf tree.tar; show out/tree out/tree/file out/tree/open
)
mkdir "$work/local" "$M/acls"; chmod 755 "$work/local" "$M/acls"
if setfacl -m u:1003:r "$work/local"; then setfacl -b "$work/local"
    story "$work/local" > "$work/local.story" 2>&1
    story "$M/acls" > "$work/story" 2>&1
    check "ACLs act as on the local file system" diff "$work/local.story" "$work/story"
    check "through another mount, too" test "$(getfacl -pcn "$second/acls/tree/file")" = "$(getfacl -pcn "$work/local/tree/file")"
else
    echo "ok $test_name: ACLs # skipped: the file system of $work has none"
fi
# ---- a user of a large directory service: the directory belongs to the last of his 1,000 groups ----
mkdir "$M/project"; chgrp 5999 "$M/project"; chmod 2770 "$M/project"
member="setpriv --reuid 1009 --regid 1009 --groups $(seq -s, 5000 5999)"
check "a member of 1,000 groups has the rights of each" $member bash -c 'echo text > "$0/f" && truncate -s 2 "$0/f" && cat "$0/f"' "$M/project"
check "a tool, too" $member "$cairn" ls cairn:/project --cluster "$(cluster_for 1009)"

# ---- the clock of this host is two seconds ahead: a build must not find the object younger than the stamp ----
cat > "$work/ahead.c" <<'C'
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *now)
{
    int result = (int)syscall(SYS_clock_gettime, clock, now);
    now->tv_sec += clock == CLOCK_REALTIME ? 2 : 0;
    return result;
}
C
check "a clock that is ahead is made" cc -shared -fPIC -o "$work/ahead.so" "$work/ahead.c"
"$cairn" umount "$second" > /dev/null 2>&1
check "a mount with it" env ASAN_OPTIONS="${ASAN_OPTIONS:+$ASAN_OPTIONS:}verify_asan_link_order=0" LD_PRELOAD="$work/ahead.so" "$cairn" mount "$D" "$second"
mkdir "$second/build"
echo source > "$second/build/source"; echo object > "$second/build/object"; touch "$second/build/stamp"
check "times of files are by one clock" python3 -c '
import os, sys
times = [os.stat(sys.argv[1] + "/build/" + name).st_mtime_ns for name in ("source", "object", "stamp")]
assert times == sorted(times), times' "$second"

# ---- when a file was read: relatime ----
times() { python3 -c 'import os,sys; s = os.stat(sys.argv[1]); print("read" if s.st_atime_ns > s.st_mtime_ns else "new")' "$1"; }
box=$M/mailbox
echo mail > "$box"
check "mail is new" test "$(times "$box")" = new
cat "$box" > /dev/null
is_read() { [ "$(times "$1")" = read ]; }
check "until it is read" wait_for 5 is_read "$box"
check "which another host sees" wait_for 10 is_read "$second/mailbox"
echo more >> "$box"
check "more comes" test "$(times "$box")" = new
python3 -c 'import os,sys; os.read(os.open(sys.argv[1], os.O_RDONLY | os.O_NOATIME), 100)' "$box"
echo other > "$M/other"; cat "$M/other" > /dev/null
check "another file that is read afterwards shows it" wait_for 10 is_read "$second/other"
check "who asks for no trace leaves none" test "$(times "$box")" = new

# ---- files without a name ----
mkdir "$M/nameless"
check "a file without a name is written, read, and given one; or the kernel has none" python3 -c '
import kernel, os, sys
directory, second = sys.argv[1:]
if not kernel.has_nameless_files(directory):
    sys.exit()
before = os.stat(directory).st_mtime_ns
f = os.open(directory, os.O_TMPFILE | os.O_RDWR, 0o640)
os.write(f, b"text" * 100000)
assert os.fstat(f).st_nlink == 0 and os.fstat(f).st_size == 400000
assert os.pread(f, 4, 399996) == b"text"
assert os.stat(directory).st_mtime_ns == before and os.listdir(directory) == []
os.fsync(f)
os.link("/proc/self/fd/%d" % f, directory + "/named", src_dir_fd=0, follow_symlinks=True)
assert os.fstat(f).st_nlink == 1
os.write(f, b"more")
os.close(f)
assert os.stat(second + "/named").st_size == 400004
os.unlink(directory + "/named")
f = os.open(directory, os.O_TMPFILE | os.O_EXCL | os.O_RDWR)
os.write(f, b"gone")
try: os.link("/proc/self/fd/%d" % f, directory + "/never", src_dir_fd=0, follow_symlinks=True)
except FileNotFoundError: pass
else: assert False' "$M/nameless" "$second/nameless"
nothing_left() { "$cairn" fsck --cluster "$D" -o json | grep -q '"orphans": *0'; }
check "nothing of them is left" wait_for 20 nothing_left

# Tools have no kernel in between: the metaserver itself decides by the ACL.
echo text > "$M/acls/by-tool"; chmod 600 "$M/acls/by-tool"
setfacl -m u:1003:r "$M/acls/by-tool"
tool() { setpriv --reuid "$1" --regid 99 --clear-groups "$cairn" cat cairn:/acls/by-tool --cluster "$2"; }
check "a tool of a named user reads" test "$(tool 1003 "$(cluster_for 1003)")" = text

# ---- all of it is in the database, and in a dump ----
check "the metadata is sound" "$cairn" fsck --cluster "$D"
check "a dump has them" bash -c '"$0" meta dump --cluster "$1" | grep -q "security.label"' "$cairn" "$D"
"$cairn" umount "$second" > /dev/null 2>&1
check "cluster stops" cluster_down
