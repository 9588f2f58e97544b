#!/bin/bash
# What Linux allows a program, a mount allows: capabilities, user namespaces, groups that the mount cannot see. And the kernel's
# word is not taken for a file that it has not seen (L31 to L33).
. "$(dirname "$0")/../../lib/integration.sh"
begin t0063-permissions
cluster_up --meta 1 --chunk 1 --replicas 1
second=$work/second boxed=$work/boxed
mkdir "$second" "$boxed"
chmod 755 "$work"
trap 'finish_code=$?; umount -l "$second" "$boxed" 2> /dev/null; (exit $finish_code); finish' EXIT
check "a second mount" "$cairn" mount "$D" "$second"
as() { local id=$1; shift; setpriv --reuid "$id" --regid "$id" --clear-groups "$@"; }
with() { local caps=$1; shift; as 1003 --inh-caps "$caps" --ambient-caps "$caps" "$@"; }

# A backup service, and one that restores. The second mount has made the files, so the leader is asked for each.
mkdir -m 755 "$second/homes" && mkdir -m 700 "$second/homes/anna" && echo private > "$second/homes/anna/letter" &&
    setfattr -n user.note -v kept "$second/homes/anna/letter" && chmod 2600 "$second/homes/anna/letter" && chown -R 1001:1001 "$second/homes/anna"
refuse "a service without capabilities reads no private file" 2 "Permission denied" setpriv --reuid 1003 --regid 1003 --clear-groups tar -C "$M" -cf /dev/null homes
packs() { with +dac_read_search tar --xattrs -C "$M" -cf - homes > "$work/homes.tar"; }
check "with CAP_DAC_READ_SEARCH it reads all" packs
refuse "and writes nothing" 1 "Permission denied" setpriv --reuid 1003 --inh-caps +dac_read_search --ambient-caps +dac_read_search touch "$M/homes/anna/new"
listing() { (cd "$1" && find homes -printf '%p %m %U:%G\n' | sort && cat homes/anna/letter && getfattr -d homes/anna/letter); }
restores() {
    mkdir "$second/restored" && with +dac_override,+chown,+fowner,+fsetid tar --xattrs --same-owner -p -C "$M/restored" -xf - < "$work/homes.tar" &&
        diff <(listing "$second") <(listing "$second/restored")
}
check "with the capabilities of a restore it gives files their owners and modes" restores

check "root of a user namespace rules over its range of ids, and over nothing else" python3 "$here/permissions.py" namespace "$M" "$second"

# The kernel tells a mount in a container of pid 0 for all processes outside.
unshare --pid --fork "$build/fuse/cairn-mount" "$D" "$boxed" -f -o log=/dev/null &
check "a mount in a pid namespace of its own" wait_for 30 mountpoint -q "$boxed"
mkdir "$M/team" && chgrp 5000 "$M/team" && chmod 2770 "$M/team" && echo plan > "$M/team/plan" && chmod 660 "$M/team/plan"
member() { setpriv --reuid 1002 --regid 1002 --groups 5000 bash -ec "cd '$boxed/team'; $1"; }
check "a supplementary group counts there" member "cat plan; echo more >> plan; mkdir own; setfacl -m u:1:r own; test -g own"
outsider() { as 1002 bash -ec "cd '$boxed'; mkdir own-of-1002/sub; test -g own-of-1002/sub; setfacl -m u:1:r own-of-1002/sub; ! test -g own-of-1002/sub"; }
install -d -o 1002 -g 5000 -m 2755 "$M/own-of-1002"
check "an ACL takes the set-gid bit from a caller outside of the group" outsider
umount "$boxed"

install -m 4755 /bin/true "$second/program" && setfattr -n trusted.secret -v 1 "$second/program"
keeps_suid() { as 1002 python3 -c "import os; os.chown('$M/program', -1, -1)"; test -u "$second/program"; }
check "a stranger's chown(-1, -1) takes no set-uid bit" keeps_suid
hides_trusted() { getfattr -m - "$M/program" | grep trusted && ! as 1002 getfattr -m - "$M/program" | grep trusted; }
check "only root sees the names of trusted attributes" hides_trusted

check "a name that another host fills meanwhile is checked anew" python3 "$here/permissions.py" races "$M" "$second"
check "after a chown on another host the former owner cannot change the file" python3 "$here/permissions.py" owners "$M" "$second"
check "an ACL that another host has removed grants nothing" python3 "$here/permissions.py" acl "$M" "$second"
check "the second mount ends" "$cairn" umount "$second"
check "cluster stops" cluster_down
