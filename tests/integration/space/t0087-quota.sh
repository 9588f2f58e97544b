#!/bin/bash
# Sums and quotas with two mounts: exact limits, df, health, and the pause (Q1, Q2, Q3, Q4, Q5). The steps are in quota.py.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0087-quota
export CAIRN_CLUSTER=$D
second=$work/second
mkdir "$second"
trap 'code=$?; for mount in "$second" "$work/bound"; do "$cairn" umount --force "$mount" > /dev/null 2>&1; done; (exit $code); finish' EXIT
step() { check "$1" timeout 120 python3 "$lib/quota.py" "$2" "$cairn" "$M" "$second" "${@:3}"; grep '^# ' "$work/step.out"; }
says() { "$cairn" "${@:2}" | grep -E "$1"; } # PATTERN WORDS...

cluster_up --meta 1 --chunk 1
check "a second mount" "$cairn" mount "$D" "$second"
step "two mounts fill a quota to the byte" bytes_are_exact
check "quota ls, when the leader has freed the closed orphan" wait_for 20 says '10.0 MiB +10.0 MiB +2 +- +100% +/bytes' quota ls
check "health has a note" says 'QUOTA +/bytes is at 100 % of its quota .* of ' health
check "and is OK" wait_for 20 "$cairn" health
refuse "a tool meets the limit, too" 6 'quota' "$cairn" cp "$0" cairn:/bytes/copy
check "a higher limit" "$cairn" quota set "$M/bytes" --size 12M
check "ends the note" sh -c "! '$cairn' health | grep QUOTA"
check "and lets the tool write" "$cairn" cp "$0" cairn:/bytes/copy
check "without the quota" "$cairn" quota rm "$M/bytes"
check "a file may have any size" sh -c "head -c 20M /dev/zero > '$second/bytes/large'"
mkdir -p "$M/backup" "$work/source"/{draft,kept}
for name in draft/a kept/{b,c,d,e}; do head -c 200K /dev/urandom > "$work/source/$name"; done
check "a quota for a backup" "$cairn" quota set "$M/backup" --size 1100K --yes
check "which nearly fills it" "$cairn" sync --delete "$work/source" cairn:/backup
mv "$work/source/draft" "$work/source/final" && head -c 200K /dev/urandom > "$work/source/new"
refuse "a renamed file and a new one do not fit" 6 'old files were not removed' "$cairn" sync --delete "$work/source" cairn:/backup
check "the backup keeps it under its old name" cmp "$work/source/final/a" "$M/backup/draft/a"
mv "$work/source/final/a" "$work/source/a" && rmdir "$work/source/final" && mv "$work/source/a" "$work/source/final"
refuse "nor in the place of a directory" 6 'old files were not removed' "$cairn" sync --delete "$work/source" cairn:/backup
check "and the backup keeps it" cmp "$work/source/final" "$M/backup/draft/a"
check "the backup goes" rm -r "$M/backup"
step "a refused write leaves no bytes in the page cache" refused_bytes_are_gone
step "write-behind fills a quota to the file" files_are_exact
step "nothing is moved across a border" borders
step "a restore brings back all that fits" restore_takes_what_fits
step "also an open file is restored within the limit" restored_while_open
step "no space is reserved that the quota does not see" no_space_beyond_the_end
step "a quota begins at one point for all" at_one_point
step "pauses and delegations do not wait for each other" shared_file
step "a stopped mount holds up nobody, and loses nothing" stopped_mount "$(pgrep -f "^cairn-mount .*$second\$")"


mkdir -p "$M/tenants/web"
check "a quota around an export" "$cairn" quota set "$M/tenants" --size 2M --yes
bound=$work/bound
mkdir "$bound"
"$cairn" client add web --only /tenants/web --print-key > "$work/web.key" 2> "$work/web.err"
as_web() { env -u CAIRN_CLUSTER "CAIRN_KEY=$(cat "$work/web.key")" "$cairn" "$@"; }
check "a host that is bound to it" as_web mount "$(cut -d/ -f1 "$work/web.key")" "$bound"
refuse "meets the quota" 1 'quota exceeded' dd if=/dev/zero of="$bound/file" bs=1M count=3
check "and sees it" sh -c "df -k '$bound' | grep -E ' 2048 +2048 +0 '"
is_told_no_path() { as_web status | grep 'QUOTA  a directory is' | grep -v /; }
check "but learns no path" is_told_no_path
check "it ends" "$cairn" umount "$bound"

step "du equals a walk" sums
check "the sums equal a recount" "$cairn" fsck
refuse "a limit is needed" 2 'specify a limit' "$cairn" quota set "$M/files"
refuse "only a directory has a quota" 1 'not a directory' "$cairn" quota set "$M/free" --size 1G
step "the depth of a tree is bounded" deep_tree
check "the second mount ends" "$cairn" umount "$second"
check "cluster stops" cluster_down
