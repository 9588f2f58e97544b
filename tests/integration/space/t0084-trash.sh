#!/bin/bash
# The trash (docs/internals/trash.md): a tree with everything that a file system can hold comes back as it was, also when the leader
# is killed during the removal and during the restore. So do replaced files. An open finds a file that has just lost its name, and
# no purge takes it away (T1, T5 to T7, T13).
#   FILES=20000 LEVELS=1000 OPEN_SECONDS=60 for the long form
. "$(dirname "$0")/../../lib/integration.sh"
begin t0084-trash
export LEVELS=${LEVELS:-100} CAIRN=$cairn CAIRN_CLUSTER=$D CAIRN_DEV=$D
exec < /dev/null
second=$work/second
trap 'code=$?; "$cairn" umount --force "$second" > /dev/null 2>&1; (exit $code); finish' EXIT
cluster_up --chunk 2
mkdir "$second" && "$cairn" mount "$D" "$second"
trash() { "$cairn" trash "$@"; }
equal() { [ "$1" = "$2" ] || { echo "'$1' is not '$2'"; return 1; }; }
names() { status_value trash.names; }
listed() { trash ls --names "$@" | awk 'NR > 1 { print $NF }' | xargs; }
same() { rsync -naHAXS --checksum --delete -i "$work/tree/" "$1/" > "$work/differs" 2>&1 && [ ! -s "$work/differs" ] || { head -20 "$work/differs" | cut -c -200; return 1; }; }

# ---- the tree
python3 "$lib/everything.py" "$work/tree" "${FILES:-500}"
all=$(find "$work/tree" -printf . | wc -c)
check "the tree is copied and at once removed" sh -c "cp -a '$work/tree' '$M/tree' && rm -rf '$M/tree'"
check "no listing shows it" equal "$(ls -A "$M"; ls -A "$second")" ""
check "it is restored" trash restore "$M/tree"
check "as it was" same "$M/tree"
check "on the other mount, too" same "$second/tree"

# The command's mount stands still from its first change until the leader is dead, so the kill falls into the middle.
with_killed_leader() { # NAMES-BEFORE COMMAND...
    local before=$1 command mount count
    mount=$("$cairn" dev status -o json | python3 -c "import json, sys; print(*[p['pid'] for p in json.load(sys.stdin) if p['name'] == 'mount'])")
    kill -STOP "$mount"
    "${@:2}" & command=$!
    while count=$(names); [ "$count" = "$before" ] && kill -0 $command; do kill -CONT "$mount"; sleep 0.02; kill -STOP "$mount"; done
    kill -CONT "$mount"
    "$cairn" dev kill leader
    wait $command && "$cairn" dev start all && echo "killed at $count of $all" && [ "$count" -gt 0 ] && [ "$count" -lt "$all" ]
}
check "the leader is killed during rm -rf" with_killed_leader 0 rm -rf "$M/tree"
check "each name is in the trash once" equal "$(names)" "$all"
check "status counts them apart" equal "$(status_value meta.files) $(status_value meta.directories)" "0 1"
check "and says so" sh -c "'$cairn' status | grep -E '^trash +[0-9,]+ files +[0-9.]+ .iB'"
check "the metadata is sound" "$cairn" fsck
check "a dump has none of it" equal "$("$cairn" meta dump | grep -c '"kind":"inode"')" 1
check "the leader is killed during the restore" with_killed_leader "$all" trash restore "$M/tree"
check "the tree is as it was" same "$second/tree"
check "the trash is empty" equal "$(names) $(status_value trash.bytes)" "0 0"

# ---- single files
mkdir -p "$M/p/src" "$M/old" && for version in 1 2 3; do echo $version > "$M/p/src/new" && mv "$M/p/src/new" "$M/p/src/a"; done
check "what a rename has replaced is listed" equal "$(listed "$M/p")" "$M/p/src/a $M/p/src/a"
refuse "a restore replaces nothing" 6 "src/a: the name is already in use" "$cairn" trash restore "$M/p/src/a"
check "the newest comes back elsewhere" sh -c "'$cairn' trash restore '$M/p/src/a' --to '$M/old' && grep -x 2 '$M/old/a'"
id=$(trash ls --names "$M/p" | awk 'NR == 2 { print $1 }')
echo b > "$M/p/src/b" && rm -r "$M/p"
check "one version comes back by its id, with the directories above" trash restore cairn:/p/src/a --id "$id"
check "and nothing else" equal "$(cd "$M/p" && find . -type f && cat src/a)" $'./src/a\n1'
check "--since goes by the time of the removal" equal "$(listed "$M/p" --since 1h | wc -w) $(listed "$M/p" --since 1ms)" "2 "
refuse "there is nothing to restore elsewhere" 3 "none of your files" "$cairn" trash restore "$M/old"
refuse "purge asks first" 7 "yes" "$cairn" trash purge "$M/p"
refuse "an empty word is no path" 2 "is empty" env -C "$M" "$cairn" trash purge "" --yes
check "purge" trash purge "$M/p" --yes
mkdir -p "$M/made/again" && echo old | tee "$M/made/again/"{f,g,h} > /dev/null && rm -r "$M/made" && mkdir -p "$M/made/again"
check "a file is found although its directory was made again" equal "$(listed "$M/made/again/f")" "$M/made/again/f"
check "and comes back into the new one" sh -c "'$cairn' trash restore '$M/made/again/f' --to '$M/made/again' && grep old '$M/made/again/f'"
check "a purge finds it too, and no other" equal "$(trash purge cairn:/made/again/g --yes) $(listed "$M/made/again/h")" "purged 1 entry $M/made/again/h"
in_removed() { mkdir "$M/here" && cd "$M/here" && echo kept > f && rm -r "$M/here" && ! touch g && trash restore . && cd "$M/here" && touch g && grep kept f; }
check "a working directory is removed, takes no file, and comes back" eval '(in_removed)'
check "a mount that has just missed a name finds it" sh -c "rm '$M/here/f'; ! ls '$M/here/f' '$second/here/f'; '$cairn' trash restore '$M/here/f' && cat '$M/here/f' '$second/here/f'"

# ---- off, and time
mkdir -p "$M/build/obj" "$M/build/keep" && touch "$M"/build/{obj,keep}/f
check "off for a directory, on for one in it" sh -c "'$cairn' trash off '$M/build' && '$cairn' trash on cairn:/build/keep"
rm "$second"/build/{obj,keep}/f
check "that holds for all below" equal "$(listed "$M/build")" "$M/build/keep/f"
head -c 1M /dev/urandom > "$M/large" && sync "$M/large" && large=$(printf %x "$(stat -c %i "$M/large")") && rm "$M/large"
has_chunks() { find "$D"/c?/data/2-* -name "$large.*" | grep .; }
check "the chunks of a removed file stay" has_chunks
. "$lib/wrong_clock.sh"
ahead=m$(($(status_value meta.leader) % 3 + 1)) before=$(names)
"$cairn" dev kill "$ahead" > /dev/null && skewed $((3 * 86400)) dev start "$ahead" > /dev/null
check "a metaserver that is three days ahead leads" wait_for 30 "$cairn" meta transfer "$ahead"
check "and purges nothing for that" eval 'wait_for 30 "$cairn" fsck && ! wait_for 2 eval "[ \$(names) != $before ]"'
"$cairn" dev kill "$ahead" > /dev/null && "$cairn" dev start "$ahead" > /dev/null
"$cairn" config set trash_keep 2s --yes > /dev/null
check "after trash_keep they go" wait_for 30 eval '[ "$(names)" = 0 ] && ! has_chunks'

# ---- opens. The trash keeps a file for a moment only, so its holders must keep it.
"$cairn" config set trash_keep 1s --yes > /dev/null
check "an open finds a file that is replaced all the time, and can read it later" python3 "$here/replaced.py" "$M" "$second" "${OPEN_SECONDS:-6}"
sed 's/^/# /' "$work/step.out"
"$cairn" config set trash_keep 0s --yes > /dev/null
check "without a trash nothing stays" wait_for 30 eval '[ "$(names)" = 0 ] && "$cairn" fsck | grep " 0 orphans"'
