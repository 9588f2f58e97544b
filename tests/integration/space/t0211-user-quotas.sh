#!/bin/bash
# Quotas of users and groups, usage, and the audit log, through the kernel: with two mounts, real users, and an export.
# Names that only a client knows reach the commands, and are not shown when hosts disagree.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0211-user-quotas
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
second=$work/second third=$work/third
mkdir "$second" "$third" && chmod 755 "$work"
trap 'code=$?; for mount in "$second" "$third"; do "$cairn" umount --force "$mount" > /dev/null 2>&1; done; (exit $code); finish' EXIT
as=$work/as # UID COMMAND...
printf '#!/bin/sh\nuid=$1; shift; exec setpriv --reuid $uid --regid $uid --groups 1600 "$@"\n' > "$as" && chmod +x "$as"
says() { "$cairn" "${@:2}" | grep -E -- "$1"; } # PATTERN WORDS...
size_of() { stat -c %s "$@" | awk '{ sum += $1 } END { print sum }'; }
equal() { [ "$1" = "$2" ] || { echo "$1 is not $2"; return 1; }; }
three_writers_fill() { # UID MIB
    local file files=("$M/pub/$1.a" "$M/pub/$1.b" "$second/pub/$1.c")
    for file in "${files[@]}"; do "$as" "$1" dd if=/dev/zero of="$file" bs=64k count=1000 conv=fsync 2> "$work/${file##*/}" & done
    wait
    equal "$(cat "$work/$1".? | grep -c 'quota exceeded')" 3 && equal "$(size_of "${files[@]}")" $(($2 << 20))
}

few_shards 32 --meta 3 --chunk 2
cluster_up
check "a second mount" "$cairn" mount "$D" "$second" -o name=pc7
mkdir -m 1777 "$M/pub"
check "a default" "$cairn" quota set --user default --size 20M --files 100
check "and a user's own limit" says '^user 1502: 0 B of 30.0 MiB, 0 of 100 files' quota set --user 1502 --size 30M
refuse "root has none" 2 "root cannot have a quota" "$cairn" quota set --user root --size 1M
refuse "an unknown name" 2 "knows no user" "$cairn" quota set --user no-such-user --size 1M
check "three writers on two mounts stop at the default exactly" three_writers_fill 1501 20
check "and at the user's own limit" three_writers_fill 1502 30
check "df shows each user that limit" equal "$("$as" 1502 df -B1M --output=size,avail "$second" | tail -1 | xargs)" "30 0"
check "root has no limit" dd if=/dev/zero of="$M/pub/roots" bs=1M count=40 conv=fsync
check "du names the users, the largest first" equal "$("$cairn" du --users | awk 'NR > 1 { print $1, $3, $NF }' | xargs)" "40.0 80.0 root 30.0 60.0 1502 20.0 40.0 1501"
check "quota ls has them" says '30.0 MiB +100 +100% +1502$' quota ls
watch=$("$cairn" client add monitor --watch --print-key 2> /dev/null)
check "or says that its key cannot see them" eval 'CAIRN_KEY=$watch "$cairn" quota ls -C "$(paste -sd, "$D/metaservers")" 2>&1 | grep "groups are not listed"'
check "and so has the script of the settings" says "quota set --user default --size 20971520 --files 100" config script
check "rm frees the quota at once" "$as" 1501 sh -c "cd '$M/pub' && rm 1501.? && head -c 20M /dev/zero > 1501.new && sync 1501.new"
refuse "a restore must fit" 6 "quota of its user 1501" "$cairn" trash restore "$M/pub/1501.a"
cp "$cairn" "$work/cairn"
keyless=(env -u CAIRN_CLUSTER -u CAIRN_DEV "$as") # UID COMMAND...
limits_of() { "${keyless[@]}" "$1" "$work/cairn" quota ls "$2" | awk '/%/ { print $(NF - 1), $NF }' | xargs; } # UID DIRECTORY
check "a user sees their limit, and nobody else's" equal "$(limits_of 1501 "$M/pub")" "100% 1501"
check "also before they have a file" equal "$(limits_of 1507 "$M/pub")" "0% 1507"
"$as" 1507 sh -c "mkdir '$M/pub/own' && cd '$M/pub/own' && head -c 11M /dev/zero > a && sync a && rm a && head -c 11M /dev/zero > b && sync b"
refuse "a restore names the user's quota" 6 "quota of user 1507 .11.0 MiB of 20.0 MiB" "${keyless[@]}" 1507 "$work/cairn" trash restore "$M/pub/own/a"
"$cairn" quota set "$M/pub/own" --size 12M --yes > /dev/null
refuse "or that of the directory" 6 "quota of $M/pub/own .11.0 MiB of 12.0 MiB" "${keyless[@]}" 1507 "$work/cairn" trash restore "$M/pub/own/a"
refuse "also by its path in the cluster" 6 "quota of /pub/own .11" "$cairn" trash restore cairn:/pub/own/a
rm -r "$M/pub/own"
refuse "a removed file counts while it is open" 1 "quota exceeded" "$as" 1503 sh -c "cd '$M/pub' && exec 3> open && rm open && head -c 21M /dev/zero >&3"
check "the limit of files is exact, too" equal "$("$as" 1504 sh -c "mkdir '$M/pub/many' && cd '$M/pub/many' && touch \$(seq 150) 2> /dev/null; ls | wc -l")" 99
check "a group's limit" "$cairn" quota set --group 1600 --size 1M --yes
refuse "a user's chgrp must fit it" 1 "quota exceeded" "$as" 1501 chgrp 1600 "$M/pub/1501.new"
check "root's need not" chgrp 1600 "$M/pub/1501.new"
"$cairn" quota set --group 1700 --files 10 > /dev/null && install -d -m 2777 -g 1700 "$M/pub/open" && install -d -m 2755 -g 1700 "$M/pub/closed"
check "a user sees their groups, and that of a set-gid directory" equal "$(limits_of 1507 "$M/pub/open")" "0% 1507 20% 1700 999% 1600"
check "unless they cannot write there" equal "$(limits_of 1507 "$M/pub/closed")" "0% 1507 999% 1600"

key=$("$cairn" client add office --only /office --print-key 2> /dev/null)
check "an export is mounted" env CAIRN_KEY="$key" "$cairn" mount "$(paste -sd, "$D/metaservers")" "$third"
chmod 1777 "$third"
check "a limit for a user in that export" "$cairn" quota set --user 1502 --export cairn:/office --size 2M --yes
refuse "binds there" 1 "quota exceeded" "$as" 1502 dd if=/dev/zero of="$third/file" bs=1M count=3 conv=fsync
check "and counts apart" says '^ +2.0 MiB .* 1502 in /office$' du --users
check "the disks report the export's space" wait_for 20 says "uses 4" client add office --only /office --space 1M --dry-run
refuse "a --space that stops the export needs a confirmation" 7 "all writes" "$cairn" client add office --only /office --space 1M < /dev/null
refuse "also from another client" 7 "all writes" "$cairn" client add other --only /office --space 1M < /dev/null
check "one that fits does not" eval '"$cairn" client add office --only /office --space 8M < /dev/null > /dev/null'
sees_space() { "${keyless[@]}" 1502 "$work/cairn" quota ls "$third" | grep -E "export uses 4\.. MiB of 8.0 MiB"; }
check "a user sees that space" wait_for 20 sees_space
check "with the name that their host has" eval '"${keyless[@]}" 1 "$work/cairn" quota ls "$third" --users | grep " $(id -nu 1) in "'
"$as" 2 touch "$M/office/empty" && sync "$M" # a system account that the tenant has not seen
check "which a server does not assume for the export" says ' 2 in /office$' du --users
rm "$M/office/empty"
check "and their limit in the export" eval '"${keyless[@]}" 1502 "$work/cairn" quota ls "$third" --users -o json | grep "\"bytes_max\": 2097152"'
"$cairn" quota set cairn:/ --size 7T > /dev/null
check "an unbound host sees a quota above the export" eval '"${keyless[@]}" 1502 "$work/cairn" quota ls "$M/office" | grep "7.0 TiB"'
check "a tenant learns only that there is one" eval '"${keyless[@]}" 1502 "$work/cairn" quota ls "$third" > "$work/said" 2>&1 &&
    grep "above this export" "$work/said" && ! grep TiB "$work/said"'
"$cairn" quota rm cairn:/ > /dev/null

for place in "$M" cairn:/; do
    check "du of $place has depth and order" equal "$("$cairn" du "$place" --depth 1 --sort disk | awk 'NR > 1 { print $3, $NF }' | xargs)" "184.0 / 180.0 /pub 4.0 /office"
    check "and knows the space of one file" equal "$("$cairn" du "${place%/}/office/file" | awk 'NR > 1 { print $1, $3 }')" "2.0 4.0"
done

check "the audit log is turned on" "$cairn" config set audit_size 1M
"$cairn" audit --follow -o json > "$work/followed" 2> "$work/followed.errors" &
follower=$!
"$as" 1505 sh -c "mkdir '$M/pub/plans' && echo text > '$M/pub/plans/q3' && sync '$M/pub/plans/q3'"
leader=m$(status_value meta.leader)
check "the leader is killed" "$cairn" dev kill "$leader"
check "a user moves a directory" "$as" 1505 mv "$second/pub/plans" "$second/pub/old"
check "the log names the user and the host" says "1505 on pc7 +rename +/pub/plans -> /pub/old" audit "$M/pub/old"
check "and has the file's earlier path" says " write +/pub/plans/q3$" audit cairn:/pub/old/q3
is_followed() { python3 - "$work/followed" << 'P'
import json, sys
events = [json.loads(line) for line in open(sys.argv[1])]
assert [e['number'] for e in events] == list(range(5)), events
assert [e['action'] for e in events] == ['admin', 'create', 'create', 'write', 'rename'], events
P
}
check "a reader that follows gets all events once" wait_for 30 is_followed
kill $follower

# Mounts on a host that has these users and groups. Each makes a file, and the mount stays until `du` matches the pattern.
host_with() { # KEY PATTERN NAME:ID...
    printf '%s\n' "${@:3}" | sed -E 's|(.*):(.*)|\1:x:\2:\2::/:/bin/sh|' > "$work/passwd"
    printf '%s\n' "${@:3}" | sed -E 's|(.*):(.*)|\1s:x:\2:|' > "$work/group"
    work=$work cairn=$cairn unshare --mount bash -c 'cd "$work" && mkdir -p host && mount --bind passwd /etc/passwd && mount --bind group /etc/group &&
        CAIRN_KEY=$0 "$cairn" mount "$(paste -sd, "$CAIRN_DEV/metaservers")" host -o name=lab || exit
        trap "\"$cairn\" umount host" EXIT
        mkdir -p host/pub && chmod 1777 host/pub && for id in $(cut -d: -f3 passwd); do ./as "$id" mktemp host/pub/named.XXXX && sync host/pub/named.*; done
        for _ in $(seq 300); do for kind in users groups; do nsenter -m -t $PPID "$cairn" du --$kind; done | tr "\n" " " | grep -E "$1" && exit; sleep 0.1; done; exit 1' "$1" "$2"
}
lab=$("$cairn" client add lab --print-key 2> /dev/null)
check "a client reports users and groups" host_with "$lab" ' anns ' ann:1511 bob:1512 cy:1513 'e<v>e:1514' other:1
check "which a server then shows" eval 'says " ann$" du --users && says " anns$" du --groups && says "\"name\": \"bob\"" du --users -o json'
"$as" 1512 sh -c "until [ -e '$work/idle' ]; do echo x > '$M/pub/busy' && sync '$M/pub/busy'; sleep 0.1; done" &
busy=$!
check "also in top" wait_for 30 says 'uid 1512 \(bob\)' top
touch "$work/idle" && wait $busy
check "but no unsafe name" says ' 1514$' du --users
check "nor one that the server contradicts" says ' 1$' du --users
check "a quota can be set by that name" eval '"$cairn" quota set --user bob --size 7M && says "--user 1512 --size 7340032" config script'
check "the audit log has the name and the uid" says 'bob \(uid 1512\) on lab \(key lab\) +create +/pub/named' audit --user bob
reads_as() { # NAME:ID: a read-only mount on a host with this user lists the files, and stays for the next host's visit
    echo "${1%:*}:x:${1#*:}:${1#*:}::/:/bin/sh" > "$work/passwd.ro" && mkdir "$work/ro"
    work=$work cairn=$cairn unshare --mount bash -c 'cd "$work" && mount --bind passwd.ro /etc/passwd &&
        CAIRN_KEY=$0 "$cairn" mount "$(paste -sd, "$CAIRN_DEV/metaservers")" ro -o ro || exit
        ls -ln ro/pub; touch ro.ready; until [ -e ro.done ] || [ ! -e ro.ready ]; do sleep 0.1; done; "$cairn" umount ro' "$lab"
}
reads_as backup:1512 > /dev/null 2>&1 &
reader=$!
check "a read-only mount has another name for a user" wait_for 30 test -e "$work/ro.ready"
check "a tenant has other names" host_with "$key" ' bobs in /office ' bob:1511
touch "$work/ro.done" && wait $reader
check "the read-only mount has reported nothing" says ' bob$' du --users
check "the tenant's names count only in its export" eval 'says " ann$" du --users && says "bob \(uid 1511\) on lab \(key office\)" audit --user 1511'
check "a name selects the events that show it" eval '! says office audit --user ann && says "key office" audit --user bob && says "key lab" audit --user bob'
gone=$(cd "$M" && echo office/pub/named.*) && rm "$M/$gone" && sync "$M"
check "also for a removed path" says "bob .uid 1511.* create" audit "cairn:/$gone" --user bob
for name in default no-such-user; do refuse "$name selects nobody" 2 "user: .*$name" "$cairn" audit --user $name; done
"$cairn" audit --follow --action create > "$work/followed" 2> /dev/null &
follower=$!
check "a follower has that name" wait_for 30 grep -q "ann (uid 1511)" "$work/followed"
check "another host disagrees" host_with "$lab" ' 1511 .* 1511 ' eve:1511 cy:1515
"$as" 1511 mkdir "$M/pub/disputed" && sync "$M"
check "the follower drops the name at once" wait_for 30 grep -q " 1511 on .*/pub/disputed" "$work/followed"
kill $follower
check "the audit log then blames neither" eval 'says " 1511 on lab \(key lab\)" audit && ! says " (ann|eve) " audit'
SUDO_USER=ann "$cairn" quota set cairn:/pub --size 1T > /dev/null
for user in ann 1511; do check "$user still selects a command of that user" says " ann on .*--size 1T" audit --user $user --action admin; done
for name in ann eve cy other; do refuse "the name $name is refused" 2 "ambiguous" "$cairn" quota set --user $name --size 1G; done
check "the leader is killed again" eval '"$cairn" dev start "$leader" && "$cairn" dev kill "m$(status_value meta.leader)"'
check "the next one has the names" says ' bob$' du --users
refuse "a smaller log needs a confirmation" 7 "yes" "$cairn" config set audit_size 1K < /dev/null
check "the log is turned off" "$cairn" config set audit_size off
refuse "which makes an answer incomplete" 6 "log is off" "$cairn" audit --since 1h
refuse "a smaller log then needs one, too" 7 "has kept" "$cairn" config set audit_size 100 < /dev/null
check "but not one that has space for all events" "$cairn" config set audit_size 512K < /dev/null
check "the metadata is sound" "$cairn" fsck
