#!/bin/bash
# The rules that hold for every command, checked by a walk through their table (all_commands.py): the help, the JSON of listings,
# the exit status without rights, and that a dry run and a refusal change nothing.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0242-all-commands
standby=$work/standby
trap '"$cairn" dev down --dir "$standby" > /dev/null 2>&1; umount -l "$work/web1" 2> /dev/null; finish' EXIT
exec < /dev/null
few_shards 16 --meta 3 --chunk 3
cluster_up
check "a second site" "$cairn" dev up --dir "$standby" --meta 1 --chunk 1 --replicas 1
chmod 755 "$work" && cp "$cairn" "$work/cairn" # for a user without rights
python3 "$here/all_commands.py" "$test_name" "$cairn" "$work" || not_ok "the walk through the table"
