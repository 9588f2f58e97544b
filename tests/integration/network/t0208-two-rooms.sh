#!/bin/bash
# Two rooms and a tie-breaker, set up with the commands of docs/guide/zones.md. Clients read from their own room. Either room is lost,
# and the client in the other one keeps working. When the link is cut, the leader's room keeps working, and health names the link.
. "$(dirname "$0")/../../lib/small_machines.sh"
begin_machines t0208-two-rooms
. "$lib/hosts.sh"
declare -A room=([east]="n1 n4 n6" [west]="n2 n5 n7") client=([east]=n6 [west]=n7) server=([east]=n1 [west]=n2)
hosts="n3 ${room[*]}"
hosts_connect
sed 's/--propagation slave/--propagation unchanged/' /run/bin/on > /run/bin/on-files && chmod +x /run/bin/on-files # mounts below /mnt show here
printf '#!/bin/sh\nexec nsenter --net="/run/netns/%s$1" on-files "$@"\n' "$(net '')" > /run/bin/on && chmod +x /run/bin/on
for host in $hosts; do
    mkdir -p "$work/$host"/{etc,lib} && chown cairn "$work/$host/lib" && new_disk "/mnt/$host"
    on "$host" ip route add default dev card
    for daemon in metaserver chunkserver; do mkdir -p "$D/$host-$daemon" && ln -s "$work/$host/lib/$daemon.log" "$D/$host-$daemon/log"; done
done
# HOST: runs its command from the guide's table, with a disk of its own.
by_guide() {
    local words
    words=$(sed -n "s/^| $1, .*\`sudo \(cairn .*\)\` |$/\1/p" "$top/docs/guide/zones.md" | sed -e "s#/mnt/d1#/mnt/$1#" -e 's/init/& --shards 64/')
    [ -n "$words" ] && on "$1" ${words/LINE/$line}
}
line=
line=$(by_guide n1 2> /dev/null | line_of)
refuse "a server needs a zone" 7 "the cluster has zones" on n2 cairn join "$line" --disk /mnt/n2
for host in n2 n3 n4 n5; do check "$host joins" by_guide $host; done
refuse "a join does not move a server" 7 "host = west/r1/n4" on n4 cairn join "$line" --zone west --rack r1
is_well() { on n3 cairn health && on n3 cairn status | grep -F "$(grep -m1 '^    survives ' "$top/docs/guide/zones.md" | cut -c5-)"; }
check "the data survives a zone, as the guide shows it" wait_for 60 is_well
for zone in east west; do
    check "a client in the $zone" on "${client[$zone]}" cairn join "$(on n1 cairn client add "$zone" 2> /dev/null | line_of)" "/mnt/$zone" --zone $zone
done

head -c 16M /dev/urandom > "$work/big" && head -c 100K "$work/big" > "$work/small"
check "a file" eval 'cp "$work/big" /mnt/east/big && sync /mnt/east/big'
sent() { for host in ${room[$1]% *}; do on "$host" cat /proc/net/dev; done | awk '$1 == "card:" { sum += $10 } END { print sum }'; }
check "no copy is on its way" wait_for 60 eval "on n3 cairn disk ls -o json | python3 -c 'import json, sys; sys.exit(any(t[\"slots_moving\"] or not t[\"slots\"] for t in json.load(sys.stdin)))'"
east=$(sent east) west=$(sent west)
check "the other client reads it" cmp "$work/big" /mnt/west/big
check "from its own room" test $(($(sent west) - west)) -gt 16000000 -a $(($(sent east) - east)) -lt 2000000

# Many files, so that each pair of servers has one.
works() { timeout 100 sh -c 'for i in $(seq 12); do cp "$0/small" "$1/$2$i" && sync "$1/$2$i" || exit; done; dd if="$1/big" iflag=direct bs=1M status=none | cmp - "$0/big"' "$work" "/mnt/$1" "$2"; }
cards() { for host in ${room[$1]% *}; do ip -n "$(net switch)" link set "v-$host" "$2"; done; }
tells() { on "${server[$1]}" cairn health > "$work/said"; cat "$work/said"; grep "$2" "$work/said" && ! grep -E 'SERVER_DOWN|SLOW|META_DOWN' "$work/said"; }
for rooms in "east west" "west east"; do
    read -r lost left <<< "$rooms"
    on n3 cairn meta transfer "m${server[$lost]#n}" > /dev/null 2>&1
    cards "$lost" down
    for host in ${room[$lost]% *}; do power_off "$host"; done
    check "without the $lost room and the leader, the other client works" works "$left" "$left"
    check "health names the zone" wait_for 30 tells "$left" "ZONE_UNREACHABLE  zone $lost does not respond"
    cards "$lost" up
    for host in ${room[$lost]% *}; do check "$host starts again" on "$host" cairn join "$line"; done
    check "all is well" wait_for 90 is_well
    check "the $lost client sees the new files" cmp "$work/small" "/mnt/$lost/${left}12"
done

link() { # replace|del
    local a b
    for a in ${room[east]}; do for b in ${room[west]}; do
        ip -n "$(net "$a")" neigh "$1" "$(address "$b")" lladdr 02:00:00:00:00:01 nud permanent dev card
        ip -n "$(net "$b")" neigh "$1" "$(address "$a")" lladdr 02:00:00:00:00:01 nud permanent dev card
    done; done
}
on n3 cairn meta transfer m1 > /dev/null 2>&1
link replace
check "the link is cut, and the leader's room works" works east cut
check "health names the zone" wait_for 30 tells east "ZONE_UNREACHABLE  zone west"
link del
