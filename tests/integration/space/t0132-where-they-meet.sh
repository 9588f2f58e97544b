#!/bin/bash
# Quotas and the trash where they meet the rest of Cairn: cp and sync, users without a key, metrics, sleeping mounts (Q11), and the
# check of files. And a maintenance where it meets a drain.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0132-where-they-meet
exec < /dev/null
laptop=$work/laptop sleeper=
trap 'code=$?; [ -z "$sleeper" ] || kill -CONT $sleeper; "$cairn" umount --force "$laptop" > /dev/null 2>&1; (exit $code); finish' EXIT
unset CAIRN_DEV_WEB
cluster_up --meta 1 --chunk 3 --targets 2
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
equal() { [ "$1" = "$2" ] || { echo "'$1' is not '$2'"; return 1; }; }
make_files() { local name; for name in "${@:2}"; do head -c "$1" /dev/urandom > "$name" || return; done; }
syncs() { "$cairn" sync --delete -q --max-delete 99 "$work/source" cairn:/team && diff -r "$work/source" "$M/team"; }

# ---- cp and sync
mkdir -p "$work/films" "$work/source/draft" && install -d -o 1001 "$M/team" && "$cairn" quota set "$M/team" --size 16M
make_files 9M "$work"/films/{1,2,3,4}
refuse "cp meets a quota" 6 "quota" "$cairn" cp -r "$work/films" cairn:/team/
check "one file has arrived" equal "$(find "$M/team" -type f -size 9M | wc -l)" 1
written() { "$cairn" disk ls -o json | grep -oE '"write_bytes": *[0-9]+' | tr -dc '0-9\n' | awk '{ n += $1 } END { print int(n / 2 / 2^20) }'; }
check "and only that was sent" eval 'wait_for 20 eval "[ \$(written) -ge 9 ]" && equal "$(written)" 9'
make_files 2M "$work"/source/draft/{1..6}
check "sync removes first where that makes room for all" syncs
make_files 2M "$work"/source/draft/{1..6}
check "it replaces all files of a nearly full quota" syncs
mv "$work/source/draft" "$work/source/final" && make_files 9M "$work/source/large"
refuse "where not all would fit, old names stay" 6 "old files were not removed" "$cairn" sync --delete -q --max-delete 99 "$work/source" cairn:/team
check "all of them" equal "$(ls "$M/team/draft" | wc -l)" 6
rm "$work/source/large"
check "a renamed directory gets through" syncs
mv "$work/source/final" "$work/source/next"
"$cairn" sync --delete -q --max-delete 99 --bwlimit 2M "$work/source" cairn:/team &
check "a sync is killed after it has removed the old names" eval "wait_for 60 test ! -e '$M/team/final' && kill -9 $!"
wait $! 2> /dev/null
check "they are in the trash" "$cairn" trash restore --dry-run "$M/team/final"
mv "$work/source/next" "$work/source/final"
check "and the next sync gets through" syncs
mkdir -p "$work"/homes/{u/old/d,v} "$M"/homes/{u,v} && make_files 3M "$work"/homes/{u/old/d/f,v/f} && ln "$work"/homes/u/old/d/{f,g}
"$cairn" quota set "$M"/homes/? --size 7M --files 3 --yes && "$cairn" sync --delete -q "$work/homes" cairn:/homes
mv "$work"/homes/u/{old,new} && rm "$work/homes/v/f" && "$cairn" quota set "$M/homes/u" --files 4 --yes
check "also with hard links, two quotas and a limit of files" eval '"$cairn" sync --delete --max-delete 9 "$work/homes" cairn:/homes && diff -r "$work/homes" "$M/homes"'
rm -r "$M/homes"

# ---- without a key
chmod 755 "$work" && install -m 755 "$cairn" "$work/cairn"
user() { setpriv --reuid 1001 --regid 1001 --clear-groups env -i "$work/cairn" "$@"; }
paths() { awk 'NR > 1 { print $NF }' | sort | xargs; }
chown 1001 "$M/team" && mv "$M/team" "$M/old" && mkdir "$M/team" && "$cairn" quota set "$M/team" --files 5 --yes
check "a quota's path follows a rename" equal "$("$cairn" quota ls | paths)" "/old /team"
check "a user sees sums" equal "$(user du "$M/old" "$M/old/final/1" | awk 'NR > 1 { print $1, $(NF - 2) }' | xargs)" "12.0 6 2.0 1"
check "and replicas" equal "$(user replicas get "$M/old/final/1" | awk 'NR > 1 { print $2, $3 }')" "2 $M"
check "the quota above a directory" equal "$(user quota ls "$M/old/final" | paths)" "$M/old"
check "and below one only his own" equal "$(user quota ls "$M" | paths)" "$M/old"
install -d -m 711 "$M/closed" && install -d -m 777 "$M/closed/secret" && "$cairn" quota set "$M/closed/secret" --files 5 --yes
check "but no name that he cannot list" eval 'user quota ls "$M" | tee "$work/ls" | grep "(inode" && ! grep secret "$work/ls"'
url=$(grep -o 'http://[^ ]*/' "$work/up.out" | head -1)
check "each quota has its metrics" wait_for 20 eval 'curl -sf "${url}metrics" | grep -x "cairn_quota_limit_files{path=\"/team\"} 5"'

# ---- a mount sleeps
mkdir "$laptop" "$M"/{written,private,new} && touch "$M"/{written,new}/f && "$cairn" mount "$D" "$laptop" -o timeout=10s
ls "$laptop"/{written,private,new} > /dev/null && echo x >> "$laptop/written/f" && mkdir "$laptop/private/d" && cat "$laptop/old/final/1" > /dev/null
sleeper=$(pgrep -n -f "cairn-mount .*$laptop") && kill -STOP "$sleeper"
check "it does not block the quota of another directory" timeout 50 "$cairn" quota set "$M/new" --size 1M
check "a file that it has read gives its room back" eval 'rm "$M/old/final/1" && make_files 6M "$M/old/more"'
kill -CONT "$sleeper"
refuse "awake, it keeps to the new quota" 1 "quota exceeded" dd if=/dev/zero of="$laptop/new/f" bs=1M count=2
expired() { cat "$D"/m?/log | grep -c session.expired; }
is_ousted() { # by a quota of this directory
    local before; before=$(expired)
    kill -STOP "$sleeper" && timeout 50 "$cairn" quota set "cairn:/$1" --size 1M --yes
    kill -CONT "$sleeper" && [ "$(expired)" -gt "$before" ]
}
check "it loses its session where it may have written" eval 'echo x >> "$laptop/written/f" && is_ousted written'
check "and where it may have made files" eval 'wait_for 20 mkdir "$laptop/private/e" && sleep 2 && mkdir "$laptop/private/f" && is_ousted private'

# ---- a disk is drained
check "a disk is drained" timeout 200 "$cairn" disk drain c2.2 --wait
check "its server gets a maintenance" eval 'timeout 60 "$cairn" server maintenance c2 --wait && timeout 60 "$cairn" server maintenance c2 --off --wait'
check "and the disk stays drained" eval '"$cairn" disk ls | grep "^c2\.2 .*drain"'

# ---- a removed file loses its chunks
mkdir "$M/d" && echo x > "$M/d/f" && sync "$M/d/f" && inode=$(printf %x "$(stat -c %i "$M/d/f")") && rm -r "$M/d" && sync "$M"
find "$D"/c? -name "$inode.*" -exec truncate -s 0 {} +
timeout 200 "$cairn" scrub --wait > /dev/null 2>&1
refuse "the check of files names it" 1 "^/d/f .*in the trash" "$cairn" damage ls
check "health, too" eval '"$cairn" health | grep DAMAGED'
check "until it is purged" eval '"$cairn" trash purge cairn:/d --yes && "$cairn" damage ls'
