#!/bin/bash
# What scripts rely on stays: the other names of commands that the manual shows, and the fields of JSON. REWRITE=1 writes the golden file anew;
# its diff must only add lines.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0207-command-line
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
exec < /dev/null
golden=$top/tests/golden/json-fields.txt
few_shards 32 --meta 1 --chunk 3
cluster_up
wait_for 60 all_copies
mkdir "$M/d" "$M/many" && echo data > "$M/d/f" && echo data > "$M/d/old" && rm "$M/d/old" && sync "$M"
{ "$cairn" quota set "$M/d" --size 1G && "$cairn" snapshot create "$M/d" s && "$cairn" client add web1; } > /dev/null 2>&1

for command in status health top fsck upgrade {server,disk,meta,client,job,quota,snapshot,damage}" ls" "config ls" "trash ls cairn:/" \
    {ls,stat,du}" cairn:/d" {"storage get","file locate"}" cairn:/d/f"; do
    "$cairn" $command -o json 2> /dev/null | python3 "$top/tests/integration/admin/json_fields.py" "$command"
done | grep . | LC_ALL=C sort > "$work/fields"
[ -z "${REWRITE:-}" ] || cp "$work/fields" "$golden"
check "no JSON field is gone" eval '! LC_ALL=C comm -23 "$golden" "$work/fields" | grep .'

check "rm stands for remove, and target for disk" eval '"$cairn" client rm web1 && "$cairn" quota rm "$M/d" && "$cairn" snapshot rm "$M/d" s -y && "$cairn" target ls'
check "but the help has only the present ones" eval '"$cairn" --help | grep "^  disk " && ! "$cairn" --help | grep "^  target "'
refuse "help takes a command" 0 "^usage: cairn storage set" "$cairn" help storage set

touch "$M"/many/{1..70} && sync "$M/many"
check "any number of paths" eval '[ "$("$cairn" storage get "$M"/many/* | grep -c /many/)" = 70 ] && "$cairn" rm "$M"/many/*'
refuse "one of them is missing" 3 "nowhere: no such" "$cairn" replicas set 1 cairn:/nowhere cairn:/many
refuse "the others are changed" 0 "Replicas: 1" "$cairn" stat cairn:/many

chmod 755 "$work" && cp "$cairn" "$work/cairn" && install -d -o 1502 "$M/bob" && install -o 1502 "$M/d/f" "$M/bob/f"
bob=(setpriv --reuid 1502 --regid 1502 --clear-groups env -u CAIRN_CLUSTER -u CAIRN_DEV "$work/cairn")
check "an owner sets replicas without a key" "${bob[@]}" replicas set 3 "$M/bob" "$M/bob/f"
refuse "and the file has them" 0 "3 of 3" "$cairn" storage get "$M/bob/f"
refuse "but not for others' directories" 4 "$M/d" "${bob[@]}" replicas set 1 "$M/d"
refuse "-r says what to do" 4 "without sudo: find" "${bob[@]}" replicas set 1 -r "$M/bob"

mkdir "$M/plans" && echo data > "$M/many/weak" && sync "$M" && mv "$M/many/weak" "$M/plans" && echo data > "$M/plans/f" && sync "$M"
refuse "storage get -r finds a moved file with fewer replicas" 0 "fewer replicas than /plans \(1 file" "$cairn" storage get -r cairn:/plans
check "a snapshot, and then more replicas" eval '"$cairn" snapshot create cairn:/plans s && "$cairn" replicas set 3 cairn:/plans -r --wait'
refuse "its restore says that it has lowered them" 0 "fewer replicas than before: 3" "$cairn" snapshot restore cairn:/plans s
