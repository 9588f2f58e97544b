#!/bin/bash
# All commands take the same spellings, show times with their zone, refuse options without effect, and exit with 4 if access is denied.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0243-spellings
export CAIRN_CLUSTER=$D TZ=JST-9
exec < /dev/null
cluster_up --meta 1 --chunk 2
mkdir "$M/d" "$work/tree" && echo data > "$work/tree/f" && echo data > "$M/d/old" && sync "$M"
says() { "$cairn" "${@:2}" | grep -E "$1"; } # PATTERN WORDS...

check "a size with a fraction" eval '"$cairn" quota set cairn:/d --size 1.5t --files 1.5k && says "1.5 TiB.* 1,?500" quota list'
check "off removes a limit" eval '"$cairn" quota set cairn:/d --size off && ! says "1.5 TiB" quota ls'
check "and stops a feature" eval 'says "= forever" config set pack_after off && says "^pack_after +forever" config ls'
check "cp -a, and --only with cairn:" eval '"$cairn" cp -a "$work/tree" cairn:/a && "$cairn" client add nas --only cairn:/nas && "$cairn" ls cairn:/a/f cairn:/nas'

"$cairn" snapshot create cairn:/d s > /dev/null && rm "$M/d/old" && sync "$M"
taken=$("$cairn" snapshot ls | awk '$NF == "s" { print $1, $2 }')
check "a time shows its zone" grep '+09:00$' <<< "$taken"
check "and can be typed again" says /d/old trash ls cairn:/d --names --since "$taken"
check "a later one finds nothing" eval '"$cairn" trash ls cairn:/d --names --since 2200-01-01 > "$work/later" && ! grep /d/old "$work/later"'
check "snapshot diff has JSON" says '"change": ?"removed".*"path": ?"/d/old"' snapshot diff cairn:/d s -o json
check "so has gateway ls" says '"gateways": \[' gateway ls -o json

refuse "a second value" 2 "given twice" "$cairn" client add two --only /a --only /b
refuse "an option without effect" 2 "force has no effect with --off" "$cairn" server maintenance c1 --off --force
refuse "the Ansible role of 0.9.0 says --end" 10 "not in maintenance" "$cairn" server maintenance c1 --end

chmod 755 "$work" && cp "$cairn" "$work/cairn"
user=(setpriv --reuid 1502 --regid 1502 --clear-groups "$work/cairn")
for words in health "meta ls" "damage ls" top fsck "ls cairn:/" "web --print-url" "key change" "mirror status"; do
    refuse "no key: $words" 4 "with sudo" "${user[@]}" $words
done
refuse "a user is sent to .snap" 4 "below .snap" "${user[@]}" snapshot restore "$M/d" s
plain=(env -u CAIRN_CLUSTER "CAIRN_KEY=$("$cairn" client add plain --print-key 2> /dev/null)" "$cairn")
for words in "quota set cairn:/d --size 1G" "config set sends_max 3" "server drain c1 --yes --accept-degraded" "server maintenance c1" \
    "server remove c1" "client remove nas" "meta checkpoint" "meta dump" fsck scrub "offsite done" \
    "snapshot schedule cairn:/d --daily 1" "storage set cairn:/d --cold off"; do
    refuse "no right: $words" 4 "key|server" "${plain[@]}" $words
done
