#!/bin/bash
# Random operations of four users give the same answers, rights, owners, attributes and contents as on the local file system.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0040-same-as-local
cluster_up --meta 1 --chunk 1
mkdir "$work/local"
chmod 755 "$work" "$work/local" "$M"
if setfattr -n user.x -v y "$work/local" && setfacl -m u:1001:rwx "$work/local" && setfacl -b "$work/local"; then
    check "the mount does what the local file system does" python3 "$here/same_as_local.py" "$work/local" "$M" "${STORIES:-20}"
else
    echo "ok $test_name # skipped: the file system of $work has no attributes or ACLs"
fi
check "the metadata is sound" "$cairn" fsck --cluster "$D"
check "cluster stops" cluster_down
