#!/bin/bash
# `cairn meta backup` keeps the backups that matter, and `cairn meta restore` refuses what would do harm. The seconds and the memory of
# both are printed; NAMES=1000000 for the long form.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0070-backup
broken=${broken/other_history|/}
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
NAMES=${NAMES:-30000} B=$work/backups
count_is() { [ "$(ls "$B" | wc -l)" = "$1" ]; }
another() { mkdir "$M/d$RANDOM$RANDOM" && sync "$M" && "$cairn" meta backup "$B" --keep 2; }
measure() { python3 - "$@" << 'P'
import resource, subprocess, sys, time
began = time.monotonic()
code = subprocess.run(sys.argv[2:]).returncode
print(f'# {sys.argv[1]}: {time.monotonic() - began:.1f} s, {resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss >> 10} MiB', file=open(3, 'w'))
sys.exit(code)
P
}
exec 3>&1
says() { local pattern=$1; shift; "$@" 2>&1 | grep -E "$pattern"; }

few_shards 16 --meta 2 --chunk 3
cluster_up
echo hello > "$M/file"; sync "$M/file"
check "$NAMES names" timeout 600 "$build/tests/lib/load-names" "$D" names "$NAMES"
files=$(status_value meta.files)
check "a backup" measure backup "$cairn" meta backup "$B"
first=$(ls "$B"/*)
echo "# $(stat -c %s "$first") bytes"
check "only its owner may read it" test "$(stat -c %a "$first")" = 600
check "cairn-inspect reads it" "$build/tools/offline/cairn-inspect" checkpoint "$first"
refuse "no backup into the cluster itself" 7 'in the cluster itself' "$cairn" meta backup "$M"
refuse "nor into a new directory there" 7 'in the cluster itself' "$cairn" meta backup "$M/backups"
check "which is not made" test ! -e "$M/backups"
mkdir "$work/small"; mount -t tmpfs -o size=16k none "$work/small"
refuse "a full disk" 1 'No space left' "$cairn" meta backup "$work/small"
check "keeps no half file" test -z "$(ls -A "$work/small")"
umount "$work/small"

cp "$first" "$work/good"
wiser=${first%-*-*}-20000101T000000Z-999999999999.backup
touch "$wiser" "$B/notes"
another > /dev/null; another > /dev/null
check "--keep removes the oldest" test ! -e "$first"
check "but no other file, and none that knows more than the cluster" count_is 4
"$cairn" config set hold_deletes 1 > /dev/null; another > /dev/null
check "and none while deletes are held" count_is 5

"$cairn" umount "$M"
"$cairn" dev kill m1 > /dev/null; rm -r "$D/m1/data"
check "no restore while a metaserver runs" says 'is still running' "$cairn" meta restore "$work/good"
"$cairn" dev kill m2 c3 > /dev/null
cp "$work/good" "$work/bad"; printf 'rot' | dd of="$work/bad" bs=1 seek=200 conv=notrunc status=none
refuse "none of a damaged file" 7 'not a valid backup' "$cairn" meta restore "$work/bad"
check "none with a silent disk" wait_for 30 says 'allow-silent' "$cairn" meta restore "$work/good"
check "a refusal leaves nothing" test -z "$(ls -d "$D"/m1/data* 2> /dev/null)"
mkdir -p "$D/m1/data.restoring/log" # as if it had been killed
check "unless the operator says so" measure restore "$cairn" meta restore "$work/good" --allow-silent
[ $failed_steps -eq 0 ] || exit 1
has_all_files() { [ "$(status_value meta.files)" -eq "$files" ]; }
check "all files are there" wait_for 60 has_all_files
"$cairn" dev start c3 > /dev/null
check "the silent disk comes back" wait_for 60 all_copies
check "contents, too" says hello "$cairn" cat cairn:/file
cluster_down
