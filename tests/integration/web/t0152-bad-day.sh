#!/bin/bash
# The page with a dead machine, a drain and a full quota, and with long addresses. One cause is one warning, the worst is first, the
# parts of the capacity add up, and nothing leaves its card. PICTURES=DIRECTORY keeps screenshots. Then the dead machine is retired,
# and the only disk of a server is replaced.
. "$(dirname "$0")/../../lib/small_machines.sh"
begin_machines t0152-bad-day
check "five servers" servers_up n1 n2 n3 n4 n5
new_disk /mnt/second-disk
check "one has two disks" on n4 cairn disk add /mnt/second-disk
on n1 cairn web 2> "$work/web.log" &
mkdir "$work/ann" && for n in $(seq 100); do head -c 1M /dev/zero | tr '\0' x > "$work/ann/$n"; done
check "a full quota" on n1 sh -c "cairn mkdir cairn:/home && cairn cp -r '$work/ann' cairn:/home/ann && cairn quota set cairn:/home/ann --size 100M --yes"
chunks_of() { find "/mnt/$1" -path '*/cairn/[0-9]*-*/*' -type f | wc -l; } # with few, the drain would end before the page is read
check "n3 and n5 have data" wait_for 90 eval 'has_chunks n3 && [ "$(chunks_of n5)" -ge 8 ]'
check "a drain" on n1 cairn server drain n5 --bwlimit 100K
power_off n3
check "the page" /usr/bin/python3 "$here/bad_day.py" "$(on n1 cairn web --print-url)" "${PICTURES:-}"
on n1 cairn health | sed 's/^/# /'
check "the drain is cancelled" on n1 cairn job cancel 1
check "the dead machine is retired" on n4 timeout 120 cairn server retire n3
check "all copies exist" wait_for 60 says 'degraded 0 ' status
power_off n5
check "the only disk of a server is lost" wait_for 30 eval 'says SERVER_DOWN health && umount /mnt/n5 && new_disk /mnt/n5'
refuse "its successor is not simply added" 7 "disk replace n5 /mnt/n5" on n5 cairn disk add /mnt/n5
check "it is replaced" on n5 timeout 120 cairn disk replace n5 /mnt/n5
only_quota() { [ "$(on n1 cairn health | cut -d' ' -f1 | xargs)" = "HEALTH_OK QUOTA" ]; }
check "only the quota is left" wait_for 60 only_quota
