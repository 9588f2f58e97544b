#!/bin/bash
# A local user cannot mislead root's cairn by what he leaves in his directories.
# What he changes while a copy runs is in tests/unit/tools/test_copy_races.c.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0120-root-and-users
cluster_up --meta 1 --chunk 1 --replicas 1
export CAIRN_CLUSTER=$D
chmod 755 "$work"
user() { setpriv --reuid=1234 --regid=1234 --clear-groups "$@"; }
home=$work/home
install -d -o 1234 "$home" "$M/home"
mkdir -p "$work/etc" "$M/etc/dir"
echo secret | tee "$work/etc/file" "$M/etc/file" "$M/etc/old" > /dev/null
echo other | tee "$work/other" "$M/other" > /dev/null

# ---- S42: symbolic links in the words of a command ----
follows='symbolic link owned by uid 1234 points to a file owned by uid 0'
mkfifo "$work/etc/pipe"
rm "$M/etc/old"
user mkdir "$home/own" "$M/home/own"
user ln -s "$work/etc" "$work/etc/file" "$work/etc/pipe" "$home"
user ln -s "$M/etc" "$home/mounted"
user ln -s ../etc ../etc/file "$M/home"
user ln -s own "$home/mine"
user ln -s own "$M/home/mine"
refuse "a link as the target" 4 "$follows" "$cairn" cp cairn:/other "$home/file"
refuse "on the way to it" 4 "$follows" "$cairn" cp cairn:/other "$home/etc/file"
refuse "as the source" 4 "$follows" "$cairn" cp "$home/file" cairn:/home/stolen
refuse "to a pipe" 4 "$follows" "$cairn" cp cairn:/other "$home/pipe"
refuse "as a sync" 4 "$follows" "$cairn" sync --delete cairn:/home "$home/etc" --max-delete 9
refuse "into a mount" 4 "$follows" "$cairn" cp cairn:/other "$home/mounted"
refuse "in the cluster" 4 "$follows" "$cairn" cp "$work/other" cairn:/home/file
refuse "for mv" 4 "$follows" "$cairn" mv cairn:/other cairn:/home/etc
refuse "for rm" 4 "$follows" "$cairn" rm -r "$M/home/etc/dir"
refuse "for a restore" 4 "$follows" "$cairn" trash restore "$M/etc/old" --to "$M/home/etc"
check "root's files are as they were" test "$(cat "$work/etc/file" "$M/etc/file" | uniq)" = secret -a -d "$M/etc/dir"
check "a link to the user's own directory is followed" "$cairn" cp cairn:/other "$home/mine"
check "also in the cluster" "$cairn" cp "$work/other" cairn:/home/mine
check "both have the file" cmp "$home/own/other" "$M/home/own/other"

# A client in an export chooses the owners of its links, so root follows them only within the export.
"$cairn" client add tenant --only /tenant > /dev/null
mkdir "$M/tenant/own"
ln -s "$work/etc" "$M/tenant/local"
ln -s ../etc ../etc/file "$M/tenant"
ln -s own "$M/tenant/mine"
leaves='symbolic link in an export or a snapshot points out of it'
refuse "root's link from an export to this machine" 4 "$leaves" "$cairn" cp "$M/tenant/local/file" cairn:/tenant/stolen
refuse "to other files of the cluster" 4 "$leaves" "$cairn" rm -r "$M/tenant/etc/dir"
refuse "also without a mount" 4 "$leaves" "$cairn" cp "$work/other" cairn:/tenant/file
check "a link within the export is followed" "$cairn" rm -rf "$M/tenant/mine/none"
check "also without a mount" "$cairn" cp "$work/other" cairn:/tenant/mine
check "to its directory" cmp "$work/other" "$M/tenant/own/other"

# ---- S40: which cluster is meant ----
# No command may read the list of metaservers in $home/his: it says "not an address".
user mkdir "$home/his" "$home/project" "$home/fuse"
echo 'his /cluster' | user tee "$home/his/metaservers" > /dev/null
user touch "$home/project/file"
user setfattr -n user.cairn.cluster -v "$home/his" "$home/project"
is_misled() { (cd "$1" && env -u CAIRN_CLUSTER timeout 20 "$cairn" ls cairn:/ 2>&1 | grep -F "$home/his"); }
not() { ! "$@"; }
check "an attribute of a local directory names no cluster" not is_misled "$home/project"
check "that directory is copied" "$cairn" sync "$home/project" cairn:/project
check "with its file" test -e "$M/project/file"

address=$(grep -v '^#' "$D/metaservers")
user cp -r "$home/his" "$home/$address"
check "a directory that is named like an address is not meant" env -C "$home" CAIRN_KEY_FILE="$D/key" "$cairn" ls --cluster "$address" cairn:/

python3 "$here/false_mount.py" "$home/fuse" 1234 "$home/his" & false_mount=$!
check "a user's mount has the type of Cairn" wait_for 20 getfattr -n user.cairn.cluster "$home/fuse"
check "and names no cluster" not is_misled "$home/fuse"
umount "$home/fuse"; wait $false_mount
check "root's mount does" env -C "$M" -u CAIRN_CLUSTER "$cairn" ls cairn:/etc

# ---- S44: files that only look like copies ----
# forge FROM TO: the user makes a file with the size and the time of another.
forge() { echo forged | user tee "$2" > /dev/null && user touch -r "$1" "$2"; }
mkdir "$M/programs"
echo honest | tee "$M/programs"/{root,group,capable,given} > /dev/null
chown 1234:1234 "$M/programs"/{capable,given}
chown 1234:0 "$M/programs/group"
chmod 4755 "$M/programs/root"
chmod 2755 "$M/programs/group"
setcap cap_setuid+ep "$M/programs/capable"
touch -r "$work/etc/file" "$M/programs/given"
for to in "$home/programs" "$M/home/programs"; do
    user mkdir "$to"
    for name in root group capable; do forge "$M/programs/$name" "$to/$name"; done
done
ln "$work/etc/file" "$home/programs/given" # as a user can, without fs.protected_hardlinks
for to in "$home/programs" "$M/home/programs"; do
    check "a copy over forged files" "$cairn" cp -r cairn:/programs/. "$to"
    for name in root group capable; do check "replaces '$name'" grep -q honest "$to/$name"; done
done
check "root's file is not given away" test "$(stat -c %u "$work/etc/file")" = 0
check "true copies stay" bash -c "'$cairn' cp -r cairn:/programs/. '$home/programs' 2>&1 | grep 'copied 0 files'"
check "a stream replaces a set-id program" "$cairn" cp - cairn:/home/programs/root <<< other
check "without that bit" test ! -u "$M/home/programs/root"

# ---- S45: the mark of an unfinished copy ----
mkdir -m 1777 "$work/tmp"
mark=$(printf '%s %s' "$(realpath "$D")" "$(stat -c %i "$M/home/own")" | sha1sum)
mark=.cairn-cp-top-${mark::20}
user ln -s forged "$work/tmp/$mark"
check "a copy into a directory where a user has put its mark" "$cairn" cp -r cairn:/home/own "$work/tmp"
check "does not give him that directory" test "$(stat -c %u:%a "$work/tmp")" = 0:1777 -a -e "$work/tmp/own/other"
mkdir -m 700 "$work/unfinished" && ln -s true "$work/unfinished/$mark"
check "the same mark in a closed directory" "$cairn" cp -r cairn:/home/own "$work/unfinished"
check "resumes the copy" test -e "$work/unfinished/other"

# ---- S46: names with commands for the terminal ----
odd=$M/home/odd/$'a\e[2J\xc2\x9bb'
user mkdir -p "$odd"
user touch "$odd/file"
on_terminal() { python3 -c 'import pty, sys; pty.spawn(sys.argv[1:])' "$@" < /dev/null; }
is_harmless() { on_terminal "$cairn" "$@" > "$work/shown"; grep -F 'a\x1b[2J\xc2\x9bb' "$work/shown" && ! grep -F $'\e[2J' "$work/shown"; }
check "ls shows a name harmless" is_harmless ls -lR "$M/home/odd"
check "so does cp" is_harmless cp -rv "$M/home/odd" "$home"
check "stat" is_harmless stat "$odd"
check "du" is_harmless du "$odd"
check "and an error" is_harmless cat "$odd"

check "cluster stops" cluster_down
