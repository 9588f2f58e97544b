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
follows='symbolic link of uid 1234 leads to something of uid 0'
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
refuse "as a mirror" 4 "$follows" "$cairn" sync cairn:/home "$home/etc" --max-delete 9
refuse "into a mount" 4 "$follows" "$cairn" cp cairn:/other "$home/mounted"
refuse "in the cluster" 4 "$follows" "$cairn" cp "$work/other" cairn:/home/file
refuse "for mv" 4 "$follows" "$cairn" mv cairn:/other cairn:/home/etc
refuse "for rm" 4 "$follows" "$cairn" rm -r "$M/home/etc/dir"
refuse "for a restore" 4 "$follows" "$cairn" trash restore "$M/etc/old" --to "$M/home/etc"
check "root's files are as they were" test "$(cat "$work/etc/file" "$M/etc/file" | uniq)" = secret -a -d "$M/etc/dir"
check "a link to the user's own directory is followed" "$cairn" cp cairn:/other "$home/mine"
check "also in the cluster" "$cairn" cp "$work/other" cairn:/home/mine
check "both have the file" cmp "$home/own/other" "$M/home/own/other"

check "cluster stops" cluster_down
