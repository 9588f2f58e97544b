#!/bin/bash
# P1: `cairn cp` makes a small file with one log entry. The file is faithful, and outlives a power cut from when it has its name.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0160-put
own_disk || { skip "own disk" "no loop devices"; exit 0; }
cluster_up --meta 1 --chunk 2
export CAIRN_CLUSTER=$D
L=$work/local tries=0
equal() { diff <(python3 "$lib/tree.py" "$L") <(python3 "$lib/tree.py" "$1"); }
make_source() { # COUNT files, all new
    python3 - "$L" "$1" << 'P'
import os, sys
os.makedirs(sys.argv[1], exist_ok=True); os.chdir(sys.argv[1])
for n in range(int(sys.argv[2])):
    size = 262144 if n == 99 else [0, 1, 4096, 5000, 9000, 16385, 40000][n % 7]
    with open(f'f{n}', 'wb') as out:
        out.write(os.urandom(size) if n % 10 else bytes(size))
    os.chown(f'f{n}', n % 3, n % 5)
    os.chmod(f'f{n}', [0o644, 0o6755, 0o400][n % 3])
os.setxattr('f98', 'user.note', b'needs more than a put')
P
}
# puts ARGUMENTS...: the command copies 300 files. Without puts it would need 1,100 log entries.
puts() {
    local before; before=$(status_value meta.commit_index)
    env ${as:-} "$cairn" "$@" && echo "$(($(status_value meta.commit_index) - before)) entries" | awk '{ print; exit $1 < 300 || $1 > 600 }'
}
make_source 300
check "a file takes one log entry" wait_for 20 eval 'puts cp -r "$L" cairn:/first$((++tries))'
mkdir "$M/acl" && setfacl -d -m u:9:rwx "$M/acl" && chmod g+s "$M/acl"
check "also below a default ACL" puts cp -r "$L" cairn:/acl/copy
check "the copy has the permissions of its source" equal "$M/acl/copy"

cp "$L/f97" "$work/old" && exec 3< "$M/acl/copy/f97"
make_source 300
check "puts replace files that a mount has cached" puts sync "$L" cairn:/acl/copy
check "the mount sees the new ones" equal "$M/acl/copy"
check "the old ones are in the trash" test "$("$cairn" trash ls --names "$M/acl" | grep -c 'copy/f')" = 300
purge_trash
check "one that is open stays readable" cmp "$work/old" - <&3
exec 3<&-

key=$("$cairn" client add nas --only /export --print-key 2> /dev/null)
as="CAIRN_KEY=$key CAIRN_CLUSTER=" check "a client puts into its export" puts cp -r "$L/." cairn:/
check "faithfully" diff -r "$L" "$M/export"

mkdir "$M/limited" && "$cairn" quota set "$M/limited" --files 100 > /dev/null
refuse "a quota refuses puts" 6 "uota" "$cairn" cp -r "$L/." cairn:/limited
check "when it is full" test "$(ls -A "$M/limited" | wc -l)" = 100

mkdir "$M/changed" && "$cairn" cp -rq --bwlimit 1M "$L/." cairn:/changed &
check "the replicas of a directory change under a copy" wait_for 30 eval '[ "$(ls "$M/changed" | wc -l)" -gt 20 ] && "$cairn" replicas set 1 -r cairn:/changed --yes'
check "which copies all the same" eval "wait $! && diff -r '$L' '$M/changed'"

make_source 1500
"$cairn" cp -r --bwlimit 5M "$L" cairn:/cut 2> /dev/null &
copy=$!
check "a copy is under way" wait_for 30 eval '[ "$(ls "$M/cut" | tee "$work/named" | wc -l)" -gt 300 ]'
cut_power
kill -9 $copy; wait $copy 2> /dev/null
"$cairn" umount --force "$M" > /dev/null 2>&1
cluster_up
check "a power cut takes no name" test -z "$(ls "$M/cut" | comm -13 - "$work/named")"
check "and no contents" eval '! diff -r -x ".cairn-cp-*" "$L" "$M/cut" 2>&1 | grep -v "^Only in $L"'
check "the same command goes on" "$cairn" cp -r "$L" cairn:/cut
cut_power # that run had no limit, so its files have shared their flushes
"$cairn" umount --force "$M" > /dev/null 2>&1
cluster_up
check "all that it has counted outlives a power cut" equal "$M/cut"
check "the metadata is sound" "$cairn" fsck
