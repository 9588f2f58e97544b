#!/bin/bash
# What users and operators meet: `.snap` is read-only, and keeps old rights and the borders of exports (F18). A mount's successor
# changes no snapshot (F2). A schedule takes snapshots.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0178-snap-directory
. "$here/snapshots.sh"
ulimit -c 0
chmod 755 "$work"
start --chunk 2
mount_at "$second"

# The kernel caches a missing name only for a moment, and not after a recall. So each round has a new mount.
appears_at_once() {
    "$cairn" mkdir "cairn:/$1" && mount_at "$work/$1" && ls "$work/$1/$1" && test ! -e "$work/$1/$1/.snap" &&
        take "$1" one && ls "$work/$1/$1/.snap" && drop "$1" one && test ! -e "$work/$1/$1/.snap" && "$cairn" umount "$work/$1"
}
for round in 1 2 3; do check "the kernel caches no .snap ($round)" appears_at_once early$round; done
step "each kind of change gets EROFS" views refuses_changes
step "locks and mappings work, apart from the live file's" views locks_work
step "an open file of a removed snapshot never reads newer bytes" views removed_while_open

# ---- names and rights
mkdir "$M/home" "$M/empty" && echo open > "$M/home/open" && install -m 600 "$0" "$M/home/secret"
check "no snapshot is there at first" test ! -e "$second/home/.snap/one"
check "the command says how long writers waited" eval '"$cairn" snapshot create "$M/home" one | grep "writes were paused"'
check "another mount sees it at once" equal "$(ls "$second/home/.snap")" one
check "stat gives the inode number as text" eval '"$cairn" stat -o json cairn:/home/.snap/one/open | grep -E "\"inode\": ?null, ?\"inode_text\": ?\"[0-9]{19,}\""'
check "a name is not given twice" eval '! take home one && equal "$(snapshots_of home)" one'
refuse "rm asks first" 7 "yes" "$cairn" snapshot rm "$M/home" one
chmod 600 "$M/home/open" && chmod 644 "$M/home/secret"
user=(setpriv --reuid 1001 --regid 1001 --clear-groups)
check "a user reads what was open then" "${user[@]}" grep -x open "$M/home/.snap/one/open"
refuse "and not what was closed" 1 "Permission denied" "${user[@]}" cat "$M/home/.snap/one/secret"
check "snapshots follow a rename" eval 'mv "$M/home" "$M/moved" && grep -x open "$second/moved/.snap/one/open" && equal "$(snapshots_of moved)" one'
check "a directory with a snapshot cannot be removed" eval 'take empty s && ! rmdir "$M/empty" && drop empty s && rmdir "$M/empty"'
check "cairn rm says why" eval 'mkdir "$M/kept" && take kept s && "$cairn" rm -r "$M/kept" 2>&1 | grep "directory has snapshots" && drop kept s && rmdir "$M/kept"'

# ---- successors
mkdir "$M/app"
exec 7> "$second/app/file" 8<> "$second/app/file"
printf 0000 >&7
successors() { grep -c mount.continued "$second.log"; }
crash() { local before; before=$(successors); kill -9 "$(second_pid)" && wait_for 30 eval '[ "$(successors)" -gt $before ]'; }
replace() { "$build/fuse/cairn-mount" --replace "$second"; }
for how in replace crash; do
    sync "$second/app/file" && cat "$second/app/file" > "$work/$how"
    check "$how: a snapshot" take app $how
    exec 9< "$second/app/.snap/$how/file"
    check "$how: a successor takes over" $how
    check "$how: an open file is overwritten" eval 'printf 1 >&8 && sync "$second/app/file"'
    check "$how: the snapshot stays" holds "$work/$how" "app/.snap/$how/file"
    check "$how: also in a file that was open" eval 'cmp "$work/$how" - <&9'
done
exec 7>&- 8>&- 9<&-
check "the file has both writes" equal "$(cat "$M/app/file")" 1100

# ---- a schedule
mkdir "$M/planned" && echo x > "$M/planned/file"
schedules() { ask "*(s[k] for s in j['schedules'] for k in ('path', 'hourly', 'daily', 'weekly'))" snapshot ls; }
check "a schedule" "$cairn" snapshot schedule "$M/planned" --hourly 3 --daily 2 --weekly 1
check "takes its first snapshot at once" wait_for 60 eval 'grep -x x "$M"/planned/.snap/auto-*/file'
"$cairn" dev kill m1 > /dev/null && "$cairn" dev start m1 > /dev/null
check "it outlives the leader" wait_for 30 eval 'equal "$(schedules)" "/planned 3 2 1"'
check "it is ended" eval '"$cairn" snapshot schedule "$M/planned" --off && equal "$(schedules)" ""'
check "and its snapshot stays" eval 'snapshots_of planned | grep auto-'

# ---- exports
mkdir -p "$M/tenants/web" && head -c 2M /dev/urandom > "$work/data" && put "$work/data" "$M/tenants/outside"
"$cairn" client add web --only /tenants/web --print-key > "$work/web.key" 2> "$work/web.err"
key=$(cat "$work/web.key") bound=$work/bound
CAIRN_KEY=$key mount_at "$bound" "${key%%/*}"
check "a copy into an export is no clone" eval 'cp "$M/tenants/outside" "$M/tenants/web/file" && sync "$M/tenants/web/file" && copies_of tenants/web/file'
check "a snapshot around an export names it" eval 'take tenants around 2>&1 | grep web'
check "and leaves it out" test -e "$M/tenants/.snap/around/outside" -a ! -e "$M/tenants/.snap/around/web/file"
restore_around() { "$cairn" sync --delete cairn:/tenants/.snap/around cairn:/tenants 2>&1 | grep "is an export"; }
check "putting it back spares the export" eval 'restore_around && holds "$work/data" tenants/web/file'
mkdir "$M/tenants/newer" && mv "$M/tenants/web" "$M/tenants/newer"
check "also in a newer directory" eval 'restore_around && holds "$work/data" tenants/newer/web/file'
"$cairn" client add former --only /tenants/newer/former > /dev/null && "$cairn" client rm former > /dev/null
"$cairn" client add beside --only /tenants/beside > /dev/null
check "exports are named, also if they were moved or have no client" \
    equal "$(take tenants/newer moved 2>&1 | grep -oP 'the export \K\S+' | xargs)" "/tenants/newer/web /tenants/newer/former"
mv "$M/tenants/newer/web" "$M/tenants"
for path in .snap .snap/around .snap/around/new; do
    refuse "$path becomes no export" 7 "cairn snapshot --help" "$cairn" client add odd --only "/tenants/$path"
done
check "a snapshot of the export" take tenants/web own
check "its client sees only that" equal "$(ls "$bound/.snap")" own
check "copies a file on write" mark 0 "$bound/file"
check "and clones the old one" eval 'cp "$bound/.snap/own/file" "$bound/back" && holds "$work/data" tenants/web/back && ! copies_of tenants/web/back'
refuse "it takes no snapshot" 4 "admin|restricted" env -u CAIRN_CLUSTER "CAIRN_KEY=$key" "$cairn" snapshot create cairn:/ mine
refuse "and removes none" 4 "admin|restricted" env -u CAIRN_CLUSTER "CAIRN_KEY=$key" "$cairn" snapshot rm cairn:/ own --yes
check "a deep tree is added" eval '"$cairn" mkdir cairn:/deep && "$cairn" snapshot create cairn:/deep s && "$cairn" mkdir -p "cairn:/deep$(printf "/d%.0s" {1..600})"'
check "its walk needs no large stack at the start" equal "$(ulimit -Ss 512; "$cairn" snapshot diff cairn:/deep s | wc -l)" 600
check "the metadata is sound" "$cairn" fsck

# With live_inodes, a snapshot of the root has the root's inode number.
touch "$M/live" && "$cairn" snapshot create cairn:/ whole > /dev/null 2>&1 && mkdir "$work/view"
mount_at "$work/same" "$D" -o ro,live_inodes
refuse "a bind mount of a snapshot is not taken for the root" 7 'belongs to a snapshot' \
    unshare -m sh -c 'mount --bind "$1/same/.snap/whole" "$1/view" && "$0" rm "$1/view/live"' "$cairn" "$work"
