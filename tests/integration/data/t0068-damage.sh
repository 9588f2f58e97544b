#!/bin/bash
# P4, D8: `cairn damage ls` names exactly the files that cannot be read, and health is not OK while there are any. A server that is
# down loses nothing. `cairn damage truncate` removes no byte that can be read, or that a server may bring back.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0068-damage
few_shards 16 --meta 1 --chunk 3
cluster_up
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
exec < /dev/null
"$cairn" config set down_out 10m > /dev/null
head -c 50000 /dev/urandom > "$work/data"
mkdir -p "$M/d/e"
odd=$'d/e/new\nline'
for name in $(seq -f f%g 30) middle apart gone short last away "$odd" far; do cp "$work/data" "$M/$name"; done
dd if="$work/data" of="$M/far" bs=1M seek=64 conv=notrunc status=none
ln "$M/gone" "$M/d/link"
touch "$M/empty" && truncate -s 1G "$M/holes"
sync "$M"/{f*,middle,apart,gone,short,last,away,"$odd"}
copies_of() { find "$D"/c?/data/2-* -name "$(printf %x "$(stat -c %i "$M/$1")").${2:-0}.*" | sort; }
spoil() { printf ROT | dd of="$1" bs=1 seek=$((4096 + $2)) conv=notrunc status=none; }
says() { "$cairn" health | grep -E "$1"; }
listed() { "$cairn" damage ls -0 2> /dev/null | sort -z | tr '\0\n' ' ?'; }
unreadable() {
    remount > /dev/null
    (cd "$M" && find . -type f ! -name holes -print0 | sort -z | while read -rd '' name; do
        cat "$name" > /dev/null 2>&1 || printf '%s\0' "${name#.}"
    done) | tr '\0\n' ' ?'
}
equal() { [ "$1" = "$2" ] || { echo "'$1' is not '$2'"; return 1; }; }

churn() { while [ ! -e "$work/stop" ]; do for n in 1 2 3; do cp "$work/data" "$M/busy$n"; truncate -s 9 "$M/busy$n"; done; rm "$M"/busy?; done; }
churn &
check "files that change are not damaged" bash -c "for n in \$(seq 15); do '$cairn' damage ls || exit 1; done"
touch "$work/stop" && wait
check "a fresh check is not due" test -z "$("$cairn" damage ls --if-due 2>&1)"

# ---- the only good copy is on a server that is away
mapfile -t away < <(copies_of away)
holder=${away[0]#"$D"/} holder=${holder%%/*}
"$cairn" dev kill "$holder" > /dev/null
check "the server is away" wait_for 20 says SERVER_DOWN
rm "${away[1]}"
refuse "the scrub says which disk it did not read" 6 "not scrubbed: $holder" "$cairn" scrub --wait
refuse "the loss is not final" 1 "^/away .*may be recoverable" "$cairn" damage ls
refuse "so nothing is cut" 6 "^/away .*may still have" "$cairn" damage truncate --yes
"$cairn" dev start "$holder" > /dev/null
check "the server brings the file back" wait_for 30 cmp "$work/data" "$M/away"
check "all are in sync" wait_for 30 all_copies
check "the next check ends the alarm" eval '"$cairn" damage ls && ! says DAMAGED'

# ---- no good copy is left
mapfile -t apart < <(copies_of apart)
mapfile -t short < <(copies_of short)
for n in 0 1; do cp "${short[n]}" "$work/short$n"; done
echo "never synced" >> "$M/short"
files=$(copies_of gone) no_files=$(copies_of "$odd")
far=$(copies_of far 1) middle=$(copies_of middle) last=$(copies_of last)
cluster_down
for n in 0 1; do cp "$work/short$n" "${short[n]}"; done
# shellcheck disable=SC2086 # a word for each file
rm -r $files "$D"/c?/data/index
cluster_up
check "all are in sync after the start" wait_for 30 all_copies
# shellcheck disable=SC2086
rm $far
for file in $no_files; do rm "$file" && mkdir "$file"; done
for file in $middle; do spoil "$file" 9000; done
for file in $last; do spoil "$file" 49990; done
spoil "${apart[0]}" 0; spoil "${apart[1]}" 4096
refuse "the scrub tells of damage" 1 "damaged 6, not checked 0" "$cairn" scrub --wait
check "health is an error" says "^DAMAGED  6 files"
"$cairn" damage ls > "$work/list" 2>&1
for line in '/gone +lost all of 48.8 KiB' '/short +lost the last 13 B' '/middle +lost 4.0 KiB, first at 8.0 KiB' '/d/e/new\\x0aline '; do
    check "it says: $line" grep -E "^$line" "$work/list"
done
check "the list is exact" equal "$(listed)" "$(unreadable)"
refuse "locate shows the copies" 1 "c[123] .* 50,000 +bad blocks" "$cairn" file locate "$M/middle"
refuse "truncate asks first" 7 "from 50013 to 50000" "$cairn" damage truncate
check "all are in sync before the cut" wait_for 30 all_copies
refuse "it cuts lost ends" 6 "4 files were truncated" "$cairn" damage truncate --yes
check "to the last good byte" equal "$(cd "$M" && stat -c %s gone short far middle last | xargs)" "0 50000 67108864 50000 50000"
check "the rest is listed" equal "$(listed)" "/last /middle "
check "and only that is unreadable" equal "$(unreadable)" "/last /middle "
rm "$M/middle" && truncate -s 49152 "$M/last"
refuse "a removed file still counts" 1 "^/middle .*in the trash" "$cairn" damage ls
check "health says where the last lost chunk may be" says "LOST .*cairn trash purge"
purge_trash
check "no damage is left" "$cairn" damage ls
check "nor a lost chunk" wait_for 30 eval '! says "LOST|DAMAGED"'

# ---- two servers burn
"$cairn" umount "$M" && "$cairn" dev kill c1 c2 > /dev/null
check "both are down" wait_for 20 eval '[ "$(says SERVER_DOWN | wc -l)" = 2 ]'
refuse "their files are not checked, and not lost" 6 " 0 damaged" "$cairn" damage ls
"$cairn" dev add-chunk > /dev/null 2>&1
check "they are given up" wait_for 20 "$cairn" server forget c1 c2 --data-loss --yes
check "health asks for a check" says CHECK_DUE
check "the others take over" wait_for 60 all_copies
refuse "the timer's command finds the losses" 1 "lost all" "$cairn" damage ls --if-due
check "health tells them" eval 'says DAMAGED && ! says CHECK_DUE'
"$cairn" mount "$D" "$M"
remount() { :; }
check "that list is exact, too" equal "$(listed)" "$(unreadable)"
