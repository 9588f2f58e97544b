#!/bin/bash
# P1, P4, P5, P7: what docs/guide/deploy.md says, on eight machines with Debian 12 and its systemd. Packages are installed, five servers and
# two clients joined by the commands of that document. Then one client writes all the time, and the other reads and compares,
# while the leader's machine loses its power, a chunkserver is killed, a server is drained and taken away, and two come back
# with other addresses. Nothing of it can be read on the wire. At last all metaservers are wiped, and a backup from before
# the drain is restored as docs/guide/disasters.md says.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0050-machines
hosts="n1 n2 n3 n4 n5 n6 web1 web2"
declare -A number=([n1]=11 [n2]=12 [n3]=13 [n4]=14 [n5]=15 [n6]=16 [web1]=21 [web2]=22)
. "$lib/machines.sh"

check "the packages are built" build_packages
mkdir -p "$work"/n3/disks/d{1,2}
machines_up "$packages"

# ---- docs/guide/deploy.md ----
watcher=n5 # any machine whose tools can be asked
status_of() { on $watcher cairn status -o json | python3 -c "
import json, sys
s = json.load(sys.stdin)
print($1)"; }
holds() { [ "$(status_of "$1")" = True ]; }
is_whole() { holds 's["health"] == "HEALTH_OK"'; }
join() { on "$1" cairn join "${@:2}" > "$work/$1.out" 2>&1; }
init() { on n1 cairn cluster init --replicas 2 | tee "$work/n1.out"; }
check "the first server" init
line=$(line_of "$work/n1.out")
check "the second one, with an address" join n2 "$line" --address 10.0.0.12
check "the third one, with two disks" join n3 "$line" --disk /mnt/d1 --disk /mnt/d2
join n4 "$line" & fourth=$!
join n5 - <<< "$line" & fifth=$!
check "the fourth one" wait $fourth
check "the fifth one reads the line" wait $fifth
check "five servers, and all is well" wait_for 30 holds 'len(s["servers"]) == 5 and s["health"] == "HEALTH_OK"'
check "they are services, which start at each boot" on n3 systemctl is-enabled --quiet cairn-metaserver cairn-chunkserver
check "and write to the journal" on n1 sh -c 'journalctl -u cairn-metaserver | grep -q raft.role'

on web2 sh -c 'printf "# a line without an end" > /etc/fstab'
for host in web1 web2; do
    on n3 cairn client add "$host" > "$work/$host.line" 2>&1
    check "$host joins as a client" on "$host" cairn join "$(line_of "$work/$host.line")" /mnt/cairn
done
check "its files are there" on web1 mountpoint -q /mnt/cairn
pull_plug web2
boot web2
check "and again after a boot" wait_for 30 on web2 mountpoint -q /mnt/cairn

directory_of_it() { on web1 sh -c 'mkdir /mnt/cairn/proj /mnt/proj && echo "/etc/cairn:/proj /mnt/proj cairn _netdev,nofail" >> /etc/fstab &&
    mount -a && mount -a && touch /mnt/proj/x && test -e /mnt/cairn/proj/x && umount /mnt/proj && ! mountpoint /mnt/proj'; }
check "a directory of it by /etc/fstab" directory_of_it

# ---- the work goes on all the time ----
touch "$work/manifest"
python3 "$lib/manifest_writer.py" "$(seen web1)" "$work/manifest" 45 > "$work/writer.out" 2>&1 &
writer=$!
goes_on() { # other files are written now, and all that there were until now are read by the other client
    local count; count=$(wc -l < "$work/manifest")
    has_more() { kill -0 $writer && [ "$(wc -l < "$work/manifest")" -gt $((count + 20)) ]; }
    wait_for 60 has_more && timeout 120 python3 "$lib/manifest_check.py" "$(seen web2)" "$work/manifest"
}
check "files are written and read" goes_on

nsenter --net="/run/netns/$(net switch)" python3 - > "$work/wire.out" << 'P' &
# All frames of the switch, until 20 MB have passed.
import socket
wire, size, seen = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3)), 0, 0
while size < 20_000_000:
    frame = wire.recv(65536)
    size += len(frame)
    seen += b'secret-name' in frame or b'secret content' in frame
print('frames with a secret:', seen)
P
wire=$!
hide() { yes 'secret content' | head -c 1000000 > "$(seen web1)/secret-name" && sync "$(seen web1)/secret-name" && cmp "$(seen web1)/secret-name" "$(seen web2)/secret-name"; }
check "a file goes over the wire" hide
wait $wire
check "and cannot be read there" grep -qx 'frames with a secret: 0' "$work/wire.out"

leader=n$(status_of 'next(m["address"] for m in s["metaservers"] if m["id"] == s["meta"]["leader"])[8]')
check "a chunkserver is killed" on n4 systemctl kill --signal KILL cairn-chunkserver
check "the work goes on" goes_on
check "systemd has started it again" wait_for 30 on n4 systemctl is-active --quiet cairn-chunkserver
pull_plug "$leader"
check "the machine of the leader loses its power: the work goes on" goes_on
check "it is up again" boot "$leader"
check "all copies are there" wait_for 120 is_whole

watcher=n1
page_is_served() {
    local url; url=$(on n4 cairn web --print-url) && nsenter --net="/run/netns/$(net n4)" curl -sf --noproxy '*' "${url}metrics" | grep -x 'cairn_up 1'
}
check "the service of the page starts" on n4 systemctl enable --now cairn-web
check "and serves with the printed token" wait_for 30 page_is_served
check "its key may only watch" on n4 sh -c 'env $(cat /etc/cairn/web.env) cairn ls cairn:/ 2>&1 | grep "for monitoring only"'
check "the timer of the backup is set" on n4 systemctl is-active --quiet cairn-backup.timer
cp "$work/manifest" "$work/manifest.saved"
on web1 sh -c 'echo short-lived > /mnt/cairn/removed && sync /mnt/cairn/removed'
check "its service makes a backup" on n4 systemctl start cairn-backup
on web1 rm /mnt/cairn/removed
check "a client purges what it has removed" on web1 cairn trash purge /mnt/cairn/removed --yes
check "a sixth server joins" join n6 "$line"
check "a server is drained" on n1 timeout 200 cairn server drain n5 --wait --yes
pull_plug n5
check "it is switched off, and taken away" on n1 cairn server remove n5
check "the work goes on" goes_on

move() { # HOST NUMBER: it is switched off in order, and comes back with another address
    on "$1" systemctl poweroff
    wait_for 60 has_ended "$1" || return
    ip -n "$(net "$1")" addr del "$(address "$1")/24" dev card
    number[$1]=$2
    ip -n "$(net "$1")" addr add "$(address "$1")/24" dev card && boot "$1"
}
is_at() { holds "len(s['servers']) == 5 and ['$2'] == [t['address'].split(':')[0] for t in s['servers'] if t['id'] == '$1' and t['condition'] == 'active']"; }
check "a machine gets another address" move n4 54
check "it is the same server, without a word from anybody" wait_for 60 is_at n4 10.0.0.54
check "one with metadata does, too" move n3 53
check "its disks are served again" wait_for 60 is_at n3 10.0.0.53
check "the work goes on" goes_on
check "its metaserver has no address, and keeps trying" wait_for 60 eval '[ "$(on n3 systemctl show -P NRestarts cairn-metaserver)" -gt 1 ]'
check "the join command brings it back" join n3 "$line"
votes() { on n1 cairn meta ls -o json | python3 -c 'import json, sys; sys.exit(sum(m["up"] and m["voter"] for m in json.load(sys.stdin)["members"]) != 3)'; }
check "three metaservers vote" wait_for 60 votes
check "all is well" wait_for 120 is_whole
check "the key is changed" on n2 cairn key change --yes
count=$(wc -l < "$work/manifest")
check "files are written with the new one" wait_for 60 has_more
check "the clients have written down where it is" wait_for 20 on web2 grep -q 10.0.0.53:7001 /etc/cairn/metaservers

kill $writer; wait $writer 2> /dev/null
check "no write has failed" test ! -s "$work/writer.out"
unset "machine[n5]"
for host in "${!machine[@]}"; do pull_plug "$host"; done
switch_on web2
for host in n1 n2 n3 n4 n6; do switch_on "$host"; done
check "all lose their power at once: a client that is up first waits for the servers" wait_for 90 is_up web2
check "it has mounted" on web2 mountpoint -q /mnt/cairn
check "all that was written is there" python3 "$lib/manifest_check.py" "$(seen web2)" "$work/manifest"
for host in n1 n2 n3 n4 n6; do is_up "$host" > /dev/null; done
check "the timer of the check runs" on n1 systemctl is-active --quiet cairn-check.timer
check "no file is damaged" wait_for 120 on n1 cairn damage ls
check "all is well again" wait_for 120 is_whole

# ---- docs/guide/disasters.md, "Restoring the metadata": on a server that had no metaserver ----
broken=${broken/other_history|/}
for host in n1 n2 n3; do on $host sh -c 'systemctl disable --now --quiet cairn-metaserver && rm -r /var/lib/cairn/m[0-9]*'; done
restore() { on n4 sh -c 'cairn meta restore /var/lib/cairn/backups/*' > "$work/restore.out" 2>&1; }
check "all metaservers are wiped, and the backup is restored" wait_for 60 restore
sed 's/join .*/join .../; s/^/# /' "$work/restore.out"
for host in n4 n1 n2 n3 n6; do
    on $host systemctl stop cairn-chunkserver
    check "$host joins again" join $host "$(line_of "$work/restore.out")"
done
check "three metaservers vote again" wait_for 60 votes
check "all 16,384 shards serve" wait_for 120 holds 's["replicas"]["unavailable"] == 0 and s["replicas"]["shards"] == 16384'
check "the client mounts again by itself" wait_for 60 on web2 test -e /mnt/cairn/removed
check "each file of the backup is equal" python3 "$lib/manifest_check.py" "$(seen web2)" "$work/manifest.saved"
check "the one that was removed since is listed" test "$(on n1 cairn damage ls -0 | tr '\0' ' ')" = "/removed "
on web2 sh -c 'rm /mnt/cairn/removed && cairn trash purge /mnt/cairn/removed --yes' > /dev/null
check "then none is" on n1 cairn damage ls
check "the restore is finished" on n1 cairn meta restore --finish
check "and all is well" wait_for 120 is_whole
echo "# $(wc -l < "$work/manifest") files"
