#!/bin/bash
# Write-behind in directories that exist (docs/internals/coherence.md, "Directory delegations"), with real programs.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0189-old-trees
second=$work/second
mkdir "$second"
trap 'finish_code=$?; umount -l "$second" 2> /dev/null; (exit $finish_code); finish' EXIT
for d in 1 2 3; do mkdir -p "$work/t/$d" && for f in $(seq 100); do echo "$d $f" > "$work/t/$d/$f"; done; done
tar cf "$work/t.tar" -C "$work" t

# On a starved machine each 10 ms of a program cost an entry. So the limit is one for each name.
takes_few_entries() {
    local before; before=$(status_value meta.commit_index)
    "$@" && sync "$M/a" && echo "$(($(status_value meta.commit_index) - before)) entries" &&
        [ $(($(status_value meta.commit_index) - before)) -lt 300 ]
}
sessions_lost() { cat "$D"/m?/log | grep -c 'session.expired\|by=leader'; }

cluster_up --meta 1 --chunk 2
check "a second mount" "$cairn" mount "$D" "$second"
check "the tool copies trees in" eval 'for to in a b c; do "$cairn" cp -rq --cluster "$D" "$work/t" cairn:/$to || exit; done'
check "the second mount has listed one" eval 'ls -lR "$second/a" > /dev/null'
check "chmod -R is queued" takes_few_entries chmod -R g+w "$M/a"
check "the second mount sees that at once" eval '[ "$(find "$second/a" -type f -perm -g+w | wc -l)" = 300 ]'
exec 3< "$second/b/2/50"
check "rm -r is queued" takes_few_entries rm -r "$M/b"
check "a file that the second mount has open stays readable" eval '[ "$(cat <&3)" = "2 50" ]'
exec 3<&-

check "a directory has a snapshot" "$cairn" snapshot create --cluster "$D" cairn:/c/1 s
check "its files are removed" eval 'rm "$M"/c/1/* "$M"/c/2/* && chmod 700 "$M/c/1" && touch "$M"/c/{x,y}'
refuse "but it cannot be" 1 "not empty" rmdir "$M/c/1"

check "a mount has taken a directory" eval 'chmod g+w "$M"/c/3/* && sync "$M"'
sleep 5
mount_pid=$(pgrep -n -f "cairn-mount .*$D $M") && kill -STOP "$mount_pid"
check "asleep after some idle seconds, it delays nobody" timeout 30 ls -l "$second/c/3/1"
kill -CONT "$mount_pid"
check "no session was lost" test "$(sessions_lost)" = 0

check "a directory is made just after an election" eval '"$cairn" dev kill --dir "$D" leader && "$cairn" dev start --dir "$D" all && mkdir "$M/late"'
sleep 3
check "tar x is queued there" takes_few_entries tar xf "$work/t.tar" -C "$M/late"

check "the metadata is in order" timeout 60 "$cairn" fsck --cluster "$D"
check "cluster stops" cluster_down
