#!/bin/bash
# A migration without a usable database replays the old log with its old effects. It takes the newest log, or refuses.
# shellcheck disable=SC2016 # eval expands them
# shellcheck source=tests/lib/integration.sh
. "$(dirname "$0")/../../lib/integration.sh"
begin t0262-migration
# shellcheck source=tests/lib/archives.sh
. "$lib/archives.sh"
releases=$top/tests/golden/releases
has_replayed() { grep -E "meta.migrate base=$1 replayed=[0-9]{2}" "$D"/m?/log; } # BASE

# These logs are complete, so all that a release has done is replayed.
for version in ${ARCHIVES:-0.2.0 0.3.1 0.4.0 0.5.0 0.6.1 0.7.0 0.8.1}; do
    unpack "$releases/$version.tar.xz"
    rm -r "$D"/m?/data/database* "$D"/m?/data/checkpoints/*
    check "$release: its log alone is migrated" eval 'migrate && has_replayed 0'
    check "$release: all files are as they were" is_as_listed
    check "$release: no file is damaged, and the metadata is sound" is_sound
    [ "$release" != 0.2.0 ] || check "$release: its removed files are in no trash" eval '! "$cairn" trash ls "$M" | grep gone'
done

unpack "$top/tests/golden/0.8.0-killed.tar.xz"
as_then dev start m1 m2 > /dev/null
refuse "a silent metaserver may be the newest" 7 'nothing was changed: m3 .* may have the newest' "$cairn" upgrade finish --yes
cp "$work/step.out" "$work/said"
check "the newest survivor is named" grep 'only on m[12], which is the newest survivor' "$work/said"
refuse "and the end of each log" 5 'log of m2 ends in term [1-9][0-9]*, at entry [1-9]' "$cairn" meta ls
as_then dev start m3 > /dev/null
refuse "other commands name the migration" 5 'run: cairn upgrade finish' "$cairn" meta ls
refuse "it asks first" 7 'cannot downgrade' "$cairn" upgrade finish
check "a dry run" "$cairn" upgrade finish --dry-run
check "none of them has changed anything" eval '! ls -d "$D"/m?/data/*migration*'
"$cairn" dev kill m3 > /dev/null && rm -r "$D/m3/data"
check "a metaserver that has lost its directory is no obstacle" eval 'migrate && is_as_listed && wait_for 30 has_three_voters'

# The later archive continues the earlier one.
unpack "$top/tests/golden/0.7.0-raised-by-0.8.1.tar.xz"
rm -r "$D"/m[13]/data
tar -C "$D" -xf "$releases/0.7.0.tar.xz" m1/data m3/data
check "two metaservers have missed the last changes" eval 'migrate > "$work/said" && grep "metadata of m2, which is the newest" "$work/said"'
check "which are kept" eval '"$cairn" config ls | grep "trash_keep *1d" && is_as_listed && has_three_voters'

"$cairn" dev kill m3 > /dev/null
rm -r "$D/m3/data" && tar -C "$D" -xf "$releases/0.7.0.tar.xz" m3/data
check "an outdated directory returns" eval 'as_then dev start m3 && grep meta.outdated "$D/m3/log" && mkdir "$M/new" && sync "$M"'
check "the same command lets it join" eval '"$cairn" upgrade finish --yes && has_three_voters && "$cairn" fsck'

unpack "$releases/0.6.1.tar.xz"
as_then dev start m1 m2 m3 "${chunkservers[@]:1}" > /dev/null
refuse "a chunkserver that has not connected is named" 6 'Not upgraded yet: c1 ' "$cairn" upgrade finish --yes

# One voter and two learners, as after a command that was interrupted.
unpack "$releases/0.6.1.tar.xz"
as_then dev start m1 m2 m3 > /dev/null
mkfifo "$work/progress"
"$cairn" upgrade finish --yes > "$work/progress" 2> /dev/null &
command=$!
{ learner=$(sed -un '/ fetches the metadata/ { s/ .*//p; q }'); kill $command; } < "$work/progress"
wait $command
"$cairn" dev kill "$learner" > /dev/null
check "cairn upgrade tells of a single voter" eval '"$cairn" upgrade | grep "Only 1 of 3"'
refuse "a metaserver that stays without a vote is named" 6 "have no vote: $learner\$" "$cairn" upgrade finish --yes
check "it votes after the next run" eval 'migrate && has_three_voters'

unpack "$releases/0.6.1.tar.xz"
for file in "$D"/m?/data/database/data.mdb; do dd if=/dev/urandom of="$file" bs=4k seek=20 count=4 conv=notrunc status=none; done
check "a checkpoint replaces a damaged database" eval 'migrate && has_replayed 293 && is_as_listed'

unpack "$releases/0.6.1.tar.xz"
for directory in "$D"/m?/data; do
    echo "closed form=2" > "$directory/database.state" # as for a database that is too large for a checksum
    sed -i 's/renamed/rEnamed/' "$directory/database/data.mdb"
done
check "also if the damage shows only later" eval 'as_then dev start m1 m2 m3 && ! "$cairn" upgrade finish --yes && wait_for 30 migrate && has_replayed 293 && is_as_listed'

unpack "$releases/0.2.0.tar.xz"
rm -r "$D"/m[23]/data
as_then dev start "${chunkservers[@]}" > /dev/null
check "a survivor alone is recovered" wait_for 30 as_then meta recover --force-new-cluster --dir "$D" m1 --yes-i-may-lose-data
check "with all files" eval 'as_then dev up --dir "$D" --mount "$M" && is_as_listed && is_sound'
check "and keeps its old files" test -s "$D/m1/data/before-migration.1/member"
