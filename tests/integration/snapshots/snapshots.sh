# What the tests of clones and snapshots share. Sourced behind integration.sh and `begin`.
exec < /dev/null
second=$work/second
mounts=() disks=()
FS=${FS:-$(command -v mkfs.xfs > /dev/null && echo xfs || echo ext4)} # of the tests with their own disks
planted=none # the name of a chunk that the test itself has put on the disks
export ASAN_OPTIONS=${ASAN_OPTIONS:+$ASAN_OPTIONS:}${traced:+detect_leaks=0} # leaks cannot be looked for under strace
trap 'code=$?; tidy; (exit $code); finish' EXIT
tidy() {
    local mount
    for mount in "${mounts[@]}"; do
        "$cairn" umount --force "$mount" > /dev/null 2>&1
        check "the mount ${mount##*/} met no broken invariant" eval '! grep -E -A12 "$broken" "$mount.log"'
    done
    [ ${#disks[@]} -eq 0 ] || { cluster_down; umount -l "${disks[@]}"; }
}

prepare() { # OPTIONS of cluster_up
    few_shards 16 --meta 1 "$@"
    export CAIRN_CLUSTER=$D CAIRN_DEV=$D TOOL=$cairn WORK=$work
}
start() { prepare "$@"; cluster_up; }
mount_at() { # DIRECTORY [CLUSTER [OPTIONS...]]
    mkdir "$1" && mounts+=("$1") && "$build/fuse/cairn-mount" "${2:-$D}" "$1" -o log="$1.log" "${@:3}" || { not_ok "another mount"; exit 1; }
}
second_pid() { pgrep -of "cairn-mount $D $second "; }
# step NAME MODULE FUNCTION ARGUMENTS...: a step that is written in Python.
step() { check "$1" python3 "$here/$2.py" "${@:3}"; grep '^# ' "$work/step.out"; }

equal() { [ "$1" = "$2" ] || { echo "'$1' is not '$2'"; return 1; }; }
says() { "$cairn" health | grep -E "$1"; }
# ask EXPRESSION WORDS...: of the JSON `j` that a command prints.
ask() { "$cairn" "${@:2}" -o json | python3 -c "import json, sys; j = json.load(sys.stdin); print($1)"; }
take() { "$cairn" snapshot create "cairn:/$1" "$2"; }
drop() { "$cairn" snapshot rm "cairn:/$1" "$2" --yes; }
snapshots_of() { ask "*(s['name'] for s in j['snapshots'] if s['path'] == '/$1')" snapshot ls; }

put() { dd if="$1" of="$2" bs=1M conv=fsync status=none; }
# mark BLOCK FILES...: overwrites 4 KiB, and syncs.
mark() {
    local file
    for file in "${@:2}"; do printf %4096d "$1" | dd of="$file" bs=4k seek="$1" iflag=fullblock conv=notrunc,fsync status=none || return; done
}
# holds MODEL PATH: by the mount, and past all caches.
holds() { cmp "$1" "$M/$2" && "$cairn" cat "cairn:/$2" | cmp "$1" -; }
chunks() { find "$D"/c?/data/[1-5]-* -name '*.*.*' ! -name "$planted" 2> /dev/null | sort; }
copies_of() { chunks | grep "/$(printf %x "$(stat -c %i "$M/$1")")\.[^/]*$"; }
shares_blocks() { local file; for file; do xfs_io -r -c "fiemap -v" "$file" | grep -qE " 0x200[01]$" || return; done; [ $# -gt 0 ]; }
are_gone() { local file; for file; do [ ! -e "$file" ] || return; done; [ $# -gt 0 ]; }
is_freed() { equal "$(ask "j['is_sweeping']" snapshot ls) $(status_value deletes_pending)" "False 0"; }

lose_metadata() { "$cairn" dev kill m1 > /dev/null; rm -r "$D/m1/data"; broken=${broken/other_history|/}; }
restore() {
    check "the backup is restored" wait_for 30 eval '"$cairn" meta restore "$work"/backup/*.backup > "$work/restore.out" 2>&1'
    cluster_up
    check "all shards serve" wait_for 60 all_copies
}

is_empty() {
    equal "$(ask "*(j[k] for k in ('files', 'chunks', 'shared_chunks', 'saved_rows', 'garbage'))" fsck)" "0 0 0 0 0" && equal "$(chunks)" ""
}
remove_all() {
    local path name
    while read -r path name; do
        [ -z "$name" ] || drop "${path#/}" "$name" < /dev/null || return
    done < <(ask "*(s['path'] + ' ' + s['name'] for s in j['snapshots']), sep='\n'" snapshot ls)
    find "$M" -mindepth 1 -delete
}
nothing_is_left() {
    check "the metadata is sound" "$cairn" fsck
    check "all snapshots and files are removed" remove_all
    "$cairn" damage ls > /dev/null # after a restore, the disks keep their strays until this check
    wait_for 120 eval 'purge_trash && is_empty'
    check "no row and no chunk is left" is_empty
    check "the empty metadata is sound" "$cairn" fsck
}
