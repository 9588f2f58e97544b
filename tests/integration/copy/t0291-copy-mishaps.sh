#!/bin/bash
# cairn cp, sync and mv lose no file and widen no rights, where other copying tools have done so.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0291-copy-mishaps
cluster_up --meta 1 --chunk 1
export CAIRN_CLUSTER=$D
L=$work/local
chmod 755 "$work" && mkdir "$L" "$L/disk"
same_acl() { diff <(getfacl -cnp "$1") <(getfacl -cnp "$2"); }
mkdir "$M/acl" && echo secret > "$M/acl/f" && chmod 600 "$M/acl/f" && setfacl -m u:1001:rw "$M/acl/f" && setfacl -d -m u:1001:r "$M/acl"

# ---- XFS lists each ACL a second time, in "trusted." ----
if truncate -s 300M "$work/image" && mkfs.xfs -q "$work/image" && mount -o loop "$work/image" "$L/disk"; then
    for run in 1 2 3; do
        "$cairn" sync -q cairn:/acl "$L/disk/acl"
        check "run $run leaves the ACLs on XFS" eval 'same_acl "$M/acl/f" "$L/disk/acl/f" && same_acl "$M/acl" "$L/disk/acl"'
    done
    "$cairn" cp -q "$L/disk/acl/f" cairn:/revoked && setfacl -m u:1001:- "$M/revoked" && "$cairn" cp -q cairn:/revoked "$L/disk"
    check "a revoked right does not return" same_acl "$M/revoked" "$L/disk/revoked"
    umount "$L/disk"
else
    skip "ACLs on XFS" "no XFS, or no loop devices"
fi

# ---- a destination without ACLs ----
echo text > "$M/acl/barred" && setfacl --set u::rw,u:1001:-,g::r,o::r "$M/acl/barred"
echo text > "$M/acl/open" && setfacl --set u::rw,u:1001:rw,g::r,o::r "$M/acl/open"
mount -t ramfs none "$L/disk"
for run in 1 2; do
    "$cairn" sync -q cairn:/acl "$L/disk/acl"
    check "run $run gives nobody more than the ACL" test "$(stat -c %a "$L"/disk/acl/{f,barred,open} | xargs)" = "600 600 644"
done
umount "$L/disk"

# ---- the extended attributes of read-only files ----
as_user=(env CAIRN_CLUSTER="$(cluster_for 1234)" setpriv --reuid=1234 --regid=1234 --clear-groups)
mkdir -p "$M/user/from" && touch "$M/user/from/f" && chmod 555 "$M/user/from" "$M/user/from/f" && chown -R 1234:1234 "$M/user"
for value in 1 2; do
    setfattr -n user.sum -v $value "$M/user/from" "$M/user/from/f"
    "${as_user[@]}" "$cairn" sync -q cairn:/user/from cairn:/user/to
    check "a user's copy gets the value $value" test "$(getfattr --only-values -n user.sum "$M/user/to"{,/f} 2> /dev/null)" = $value$value
    check "and the mode" test "$(stat -c %a "$M/user/to"{,/f} | xargs)" = "555 555"
done

printf 'f\0open\0' > "$L/list"
refuse "a list with NUL bytes" 2 'NUL' "$cairn" sync --files-from "$L/list" cairn:/acl "$L/some"

# ---- a link onto its own file ----
mkdir "$M/data" "$M/links" && echo precious > "$M/data/f" && ln -s ../data/f "$M/links/f"
refuse "cp of a link onto its file" 6 'may lead to' "$cairn" cp -r cairn:/links/. cairn:/data
refuse "mv of a link onto its file" 7 'same file' "$cairn" mv cairn:/links/f cairn:/data
check "the file is still there" grep -q precious "$M/data/f"

# ---- a read-only mount ----
mount --bind -o ro "$M" "$L/disk" && touch "$M/kept"
refuse "rm in a read-only mount" 7 'read-only' "$cairn" rm "$L/disk/kept"
refuse "mv" 7 'read-only' "$cairn" mv "$L/disk/kept" cairn:/moved
refuse "sync" 7 'read-only' "$cairn" sync cairn:/acl "$L/disk/new"
refuse "mkdir" 7 'read-only' "$cairn" mkdir "$L/disk/new"
refuse "snapshot restore" 7 'read-only' "$cairn" snapshot restore "$L/disk" any --yes
check "it is a source" "$cairn" cp "$L/disk/kept" "$L"
umount "$L/disk"

refuse "a file with the size 0 and contents" 6 'changed while' "$cairn" cp /proc/cpuinfo cairn:/

chown 4294967294:4000000000 "$M/kept"
check "large ids in JSON" eval '"$cairn" stat -o json cairn:/kept | grep "\"uid\":4294967294,\"gid\":4000000000"'

# ---- a signal for a whole pipeline ----
echo precious > "$M/dump"
mkfifo "$L/pipe"
for run in 1 2 3; do
    "$cairn" cp -q - cairn:/dump < "$L/pipe" 2> /dev/null & copier=$!
    { seq 100000; kill -TERM $copier; } > "$L/pipe" # more than a pipe holds, so the copy has begun
    wait $copier
    check "interrupted stream $run replaces nothing" grep -q precious "$M/dump"
done

# ---- another host moves the working directory, and makes a new one ----
second=$work/second
mkdir "$second" && "$cairn" mount "$D" "$second" &> /dev/null
in_displaced() { # NAME COMMAND...
    mkdir -p "$M/$1/out" && cd "$M/$1" && mv "$second/$1" "$second/$1.old" && mkdir -p "$second/$1/out" || return
    touch "$second/$1/gone" && rm "$second/$1/gone"
    refuse "$1 in a displaced directory" "$2" 'moved|no longer' "$cairn" "${@:3}"
    cd "$work" && check "the new one is whole" test -d "$second/$1/out"
}
in_displaced rm 1 rm -r out
in_displaced sync 1 sync . cairn:/displaced
in_displaced purge 1 trash purge gone --yes
umount "$second"

# ---- a mount with another key ----
with_key() { local line=$1; shift; CAIRN_KEY=$line "$cairn" mount "${line%/*}" "$second" &> /dev/null; }
as_admin=(env -u CAIRN_CLUSTER CAIRN_KEY_FILE="$D/key" "$cairn")
with_key "$("$cairn" client add tenant --only cairn:/export --print-key)" && mkdir "$second/data"
refuse "a path in another export's mount" 2 'another export' "${as_admin[@]}" rm -r "$second/data"
check "is not taken for the cluster's" grep -q precious "$M/data/f"
umount "$second"
with_key "$("$cairn" client add whole --print-key)"
check "another key for the same tree will do" "${as_admin[@]}" stat "$second/dump"
umount "$second"

# ---- links that cannot be followed ----
echo precious | tee "$L/db" > "$L/outside" && ln -s nowhere "$M/dangling" && ln -s "$L/outside" "$M/outside"
refuse "cp of a dangling link" 3 'no such' "$cairn" cp cairn:/dangling "$L/db"
refuse "sync of it" 3 'no such' "$cairn" sync cairn:/dangling "$L/db"
check "the target stays" grep -q precious "$L/db"
refuse "cp onto a link out of the cluster" 1 'cannot cross' "$cairn" cp cairn:/dump "$M/outside"
echo first > "$L/log" && echo second > "$M/line" && "$cairn" cp -q cairn:/line /dev/stdout >> "$L/log"
check "/dev/stdout appends" test "$(xargs < "$L/log")" = "first second"
{ rm "$L/log" && "$cairn" cp -q /dev/stdin cairn:/log; } < "$L/log"
check "/dev/stdin may be a removed file" grep -q first "$M/log"

# ---- a named source that is not copied ----
head -c 12M /dev/urandom > "$L/large" && mkdir "$M/to"
(for _ in $(seq 500); do ls -l /proc/[0-9]*/fd 2> /dev/null | grep -q "$L/large" && break; done; rm "$L/large") &
refuse "it vanishes" 6 'failed' "$cairn" cp --bwlimit 4M "$L/large" cairn:/to
wait $!
mkdir -p "$M/barred/open" && chmod 700 "$M/barred" && cd "$M/barred/open" || exit
refuse "its path in the mount is unknown" 6 'inside a Cairn mount' "${as_user[@]}" "$cairn" sync . cairn:/user/new
cd "$work" || exit

check "cluster stops" cluster_down
