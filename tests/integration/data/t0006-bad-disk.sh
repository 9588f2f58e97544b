#!/bin/bash
# P4: one flipped byte in a chunk file: reads stay right, the copy is repaired and counted. A chunk file
# removed from all copies: EIO, never zeros (D8), told by the status, and in nobody's way: the shard has all copies again,
# a server is drained, the loss moves with it (D18, D20), and ends when the file is rewritten, or from the trash.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0006-bad-disk
cluster_up
head -c 3M /dev/urandom > "$work/a"; cp "$work/a" "$M/a"; sync "$M/a"
head -c 1M /dev/urandom > "$work/b"; cp "$work/b" "$M/b"; sync "$M/b"
empty_caches() { { mountpoint -q "$M" && "$cairn" umount "$M"; }; cluster_up; }
chunk_files() { # INODE -> its chunk files on all servers
    find "$D"/c*/data -type f -name "$(printf '%x' "$1").*" -size +0; }
inode=$(stat -c %i "$M/a")
files=$(chunk_files "$inode")
check "two copies on disk" test "$(echo "$files" | wc -l)" -eq 2
flip() { python3 - "$1" "$2" <<'P'
import sys
f = open(sys.argv[1], 'r+b'); f.seek(4096 + int(sys.argv[2])); b = f.read(1); f.seek(-1, 1); f.write(bytes([b[0] ^ 4]))
P
}
at=500000 # neighbouring blocks, one in each copy: whichever copy a read of that range takes, it meets a bad one
for file in $files; do flip "$file" $at; at=$((at + 4096)); done
for i in 1 2 3 4; do empty_caches > /dev/null; check "read $i is right" cmp "$work/a" "$M/a"; done
repaired() { [ "$(status_value repair.blocks_repaired)" -ge 1 ]; }
check "the copy is repaired and counted" wait_for 20 repaired
inode=$(stat -c %i "$M/b")
"$cairn" umount "$M"; "$cairn" dev kill --dir "$D" c1 c2 c3 c4 > /dev/null # or they would read the open files
for file in $(chunk_files "$inode"); do rm "$file"; done
empty_caches > /dev/null
check "the cluster is in sync again" wait_for 60 all_copies
refuse "a chunk removed from all copies is EIO" 1 "Input/output error" cat "$M/b"
check "other files are not harmed" cmp "$work/a" "$M/a"

# ---- lost while everything was off: the servers know what they had
export CAIRN_CLUSTER=$D
exec < /dev/null
rm "$M/b" && purge_trash
for n in $(seq 40); do head -c 70000 /dev/urandom > "$work/f$n"; cp "$work/f$n" "$M/f$n"; done
head -c 9000001 /dev/urandom > "$work/c"; cp "$work/c" "$M/c"; sync "$M/c"
inode=$(stat -c %i "$M/c")
cluster_down
for file in $(chunk_files "$inode"); do rm "$file"; done
cluster_up
lost_is() { [ "$(status_value replicas.lost_chunks)" = "$1" ]; }
lost_error() { ! timeout 30 cat "$M/c" > /dev/null 2> "$work/step.err" && grep -q "Input/output error" "$work/step.err"; }
check "a lost chunk is EIO" lost_error
check "the status counts it" wait_for 60 lost_is 1
refuse "health says what to do" 2 "LOST  1 chunk has .*backup" "$cairn" health
check "its shard has all copies again" wait_for 60 all_copies
holder=$(chunk_files "$inode" | head -1 | sed "s|^$D/||; s|/.*||")
check "a server that has the loss is drained" timeout 300 bash -c "'$cairn' server drain $holder --wait > '$work/drain.out' 2> '$work/drain.err'"
check "it is safe, and the loss is told" bash -c "grep -q 'SAFE TO POWER OFF' '$work/drain.out' && grep -q 'note: the cluster has 1 lost chunk,' '$work/drain.out'"
kill -9 "$(cat "$D/$holder/pid")"; rm -rf "${D:?}/$holder/data"
drop_pages "$M"
check "still an error without it, never zeros" lost_error
same() { for n in $(seq 40); do cmp "$work/f$n" "$M/f$n" || return 1; done; cmp "$work/a" "$M/a"; }
check "everything else is equal" same
check "the loss is counted once" wait_for 20 lost_is 1
replicas_set() { "$cairn" replicas set 3 "$M" -r --wait > "$work/step.out" 2> "$work/step.err"; test $? = 6; }
check "other numbers of copies pass it by" replicas_set
check "which is told" grep -q "1 file was left unchanged, because no server has all its bytes" "$work/step.err"
check "the others have them" bash -c "'$cairn' replicas get '$M/a' | grep -q 3 && '$cairn' replicas get '$M/c' | grep -q 2"
check "and are equal" same
check "all of it is written over" dd if="$work/c" of="$M/c" bs=1M conv=notrunc,fsync
check "then it is whole" cmp "$work/c" "$M/c"
check "and not counted any more" wait_for 20 lost_is 0

# ---- as docs/guide/health.md says: headers are bad everywhere, what they belonged to is taken back by hand
inode=$(stat -c %i "$M/c")
cluster_down
for file in $(chunk_files "$inode"); do printf bad | dd of="$file" bs=1 seek=20 conv=notrunc 2> /dev/null; done
cluster_up
check "a chunk without header is EIO" lost_error
check "it is counted, too" wait_for 60 lost_is 1 # a read may fail before the servers have given it up
kept=$(find "$D"/c*/data/trash -name "kept.*.$(printf '%x' "$inode").0.*" -size +0 | head -n 1)
take_back() {
    [ -n "$kept" ] || return 1
    size=$(stat -c %s "$M/c")
    tail -c +4097 "$kept" | head -c 64M | dd of="$M/c" bs=4096 iflag=fullblock seek=$((0x0 * 16384)) conv=notrunc,sync && truncate -s "$size" "$M/c"
}
check "its bytes are in the trash, and go back" take_back
check "they are right" cmp "$work/c" "$M/c"
cluster_down
