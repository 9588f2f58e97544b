#!/bin/bash
# The figures of clients are true: `cairn top` and the leader's totals tell what a known job did, within 2 %. Names with control
# characters stay harmless (S22). `cairn client evict` frees locks. A wrong clock is shown, and health warns of it.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0077-top
cluster_up --meta 3 --chunk 3
export CAIRN_CLUSTER=$D
busy=$work/busy evil=$work/evil ahead=$work/ahead
mkdir "$busy" "$evil" "$ahead"
trap 'code=$?; for m in "$busy" "$evil" "$ahead"; do "$cairn" umount --force "$m"; done > /dev/null 2>&1; (exit $code); finish' EXIT
figures() { timeout 100 python3 "$here/top_figures.py" "$cairn" "$@"; }
says() { "$cairn" "${@:2}" 2>&1 | grep -E "$1"; } # PATTERN WORDS...
logged() { cat "$D"/m*/log | grep -F -- "$1"; }

"$cairn" client add web --print-key > "$work/web"
check "a mount with a client's key" env CAIRN_KEY="$(cat "$work/web")" "$cairn" mount "$(cut -d/ -f1 "$work/web")" "$busy" -o name=hog
check "is listed with its key" says "hog:.*/busy +web " client ls
check "and one with a server's key too" says "/mnt +\(server\) " client ls
check "the leader has logged its name" logged "name=\"hog\" mount=\"$busy\""

chmod 755 "$work" && mkdir -m 777 "$busy/project"
check "top tells what a job did, who did it, and on which file" figures job "$busy"
sed 's/^/# /' "$work/step.out"
check "the totals have all of a tool that ends at once" figures tool "$work"
check "the disks tell their latency" figures disks

check "a mount with a hostile name" "$cairn" mount "$D" "$evil" -o name=$'e\e[2J\n"\xc2\x9b\xff<b>'
check "that name and a file's stay harmless, in tables, on a terminal and in JSON" figures names "$evil"
check "and in the log" logged 'name="e\x1b[2J\x0a\x22\xc2\x9b\xff<b>"'

exec 7> "$busy/project/lock" && flock 7
refuse "a lock is held" 1 "^held" bash -c "flock -n '$M/project/lock' true || ! echo held"
refuse "evict asks first" 7 "nothing was changed" "$cairn" client evict hog < /dev/null
refuse "and names nobody by guess" 3 "no session named ho" "$cairn" client evict ho --yes
check "it ends the session" says "cairn client remove web" client evict hog --yes
check "which frees the lock" wait_for 20 flock -n "$M/project/lock" true
check "the leader has logged that" logged "name=\"hog\" mount=\"$busy\" by=leader"
exec 7>&-
check "the mount goes on in a new session" wait_for 20 touch "$busy/project/after"

check "a new leader's totals do not leap" figures leader "$busy" "$D"
"$cairn" dev start --dir "$D" all > /dev/null

. "$lib/wrong_clock.sh"
check "all is well" wait_for 60 "$cairn" health
check "a mount that is 90 s behind" skewed -90 mount "$D" "$ahead" -o name=late
check "has that in its column" wait_for 20 says "late:.* -1m3[0-9]s " client ls
check "and health names it" says "CLOCK_SKEW .*client late differs by -1m3" health
"$cairn" umount "$ahead" > /dev/null
check "until it is gone" wait_for 20 "$cairn" health
"$cairn" dev kill --dir "$D" c1 > /dev/null && skewed 150 dev start --dir "$D" c1 > /dev/null
check "so it is with a chunkserver" wait_for 20 says "CLOCK_SKEW .*c1 differs by \+2m[23]" health
check "which has a column too" says "^c1 .* \+2m[23][0-9]s " server ls
follower=m$(($(status_value meta.leader) % 3 + 1))
"$cairn" dev kill --dir "$D" "$follower" > /dev/null && skewed -330 dev start --dir "$D" "$follower" > /dev/null
check "and with a metaserver" wait_for 20 says "CLOCK_SKEW .*$follower differs by -5m3" health
check "and its column" says "^$follower .* -5m3[0-9]s" meta ls
