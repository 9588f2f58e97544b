#!/bin/bash
# Makes VERSION-killed.tar.xz: a cluster that was killed under load, with all that its release stores. TREE is an earlier commit, built
# in place. This runs its make.sh up to the last listing, and adds log entries that have another effect in later releases.
# usage: tests/lib/own_network.sh tests/golden/killed.sh TREE
set -eu
golden=$(cd "$(dirname "$0")" && pwd)
script=$1/tests/golden/releases/make-killed.sh
sed '/^grep -qxF "# sources/,+1d; /^python3 .* > "$D\/listing"/,$d' "$1/tests/golden/releases/make.sh" > "$script"
cat >> "$script" << 'END'
pid=$(pgrep -f "$D/c2/chunkserver.conf")
check "a chunkserver stops cleanly" eval 'kill $pid && wait_for 30 test ! -e /proc/$pid'
check "is missed by a write, and returns" eval 'cp -r "$work/small" "$M/missed" && sync "$M"/missed/* && "$cairn" dev start c2 && wait_for 60 all_copies'
check "a move into a quota copies" mv "$M/missed/2" "$M/limited/moved"
check "a limit for all users" eval '"$cairn" quota set --user default --size 1G --files 3 && mkdir -m 777 "$M/k8s/volume" && chmod 755 "$work"'
as_pod() { setpriv --reuid 1600 --regid 1600 --clear-groups sh -c "cd '$M/k8s/volume' && $1"; }
check "holds for a pod, whose refused create is logged" eval 'as_pod "touch 1 2 3 && sync 1 2 3 ." && ! as_pod "mkfifo pipe"'
for name in a b c; do yes "$name" | head -c 2M > "$work/$name" && check "the leader numbers a file" "$cairn" cp "$work/$name" "cairn:/missed/$name"; done
mkdir "$M/busy"
sync "$M" "$M"/*/ "$M/limited/moved"
python3 "$lib/tree.py" "$M" | grep -av "^b'./busy'" > "$D/listing"
(for n in $(seq 100000); do echo "$n" > "$M/busy/$n" && sync "$M/busy/$n" && echo "$n" >> "$D/synced" || break; done) 2> /dev/null &
wait_for 30 test -e "$M/busy/200"
"$cairn" dev kill all
"$cairn" umount --force "$M"
wait
[ $failed_steps -eq 0 ] && tar -C "$D" -cS key listing snapshot synced m{1,2,3}/data c{1..5}/data | xz -9 > "$GOLDEN/$version-killed.tar.xz"
END
GOLDEN=$golden CAIRN_BUILD=$1 bash "$script"
