#!/bin/bash
# The audit log through the kernel: a follower keeps its listings true and does not fetch them again, and an NFS server is not root.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0245-audit-log
export CAIRN_CLUSTER=$D CAIRN_DEV=$D
few_shards 32 --meta 1 --chunk 2
cluster_up

mkdir "$M/top" "$M/top/big" && (cd "$M/top/big" && seq -f '%0100g' 2000 | xargs touch && touch a b c d && ln d e) && sync "$M"
check "the audit log is turned on" "$cairn" config set audit_size 1M
"$cairn" audit --follow > "$work/followed" 2> "$work/followed.errors" &
follower=$!
followed() { sync "$M"; wait_for 30 grep -qF -- "$1" "$work/followed"; }
fetched() { ss -OHtnip | grep "pid=$follower," | grep -o 'bytes_received:[0-9]*' | awk -F : '{ n += $2 } END { print n + 0 }'; }

chmod 600 "$M/top/big/a"
check "a follower finds a path" followed "chmod  /top/big/a"
before=$(fetched)
check "by a listing" [ "$before" -gt 200000 ]
mv "$M/top/big/b" "$M/top/big/new" && mv "$M/top/big" "$M/moved"
check "it sees renames" followed "/top/big -> /moved"
chmod 600 "$M/moved/new"
check "and applies them to its listings" followed "chmod  /moved/new"
check "which it has not fetched again" [ $(($(fetched) - before)) -lt 50000 ]
rm "$M/moved/d"
check "it sees the removal of a hard link" followed "remove  /moved/d"
chmod 600 "$M/moved/e"
check "and finds the other name" followed "chmod  /moved/e"
"$cairn" config set audit_size 0 --yes > /dev/null && mv "$M/moved/c" "$M/moved/unseen" && sync "$M" && "$cairn" config set audit_size 1M > /dev/null
chmod 600 "$M/moved/unseen"
check "a rename while the log was off does not mislead it" followed "chmod  /moved/unseen"
kill $follower
refuse "a query that overlaps that period says so" 6 "was off for a period" "$cairn" audit cairn:/moved/c --since 1h
check "an earlier one does not" "$cairn" audit --until 1h
check "nor a later one" wait_for 30 "$cairn" audit --since 1s

touch "$M/report" && sync "$M"
check "a program with the name of the NFS server changes a file" python3 -c "
import os
open('/proc/self/comm', 'w').write('ganesha.nfsd')
os.chmod('$M/report', 0o666); os.link('$M/report', '$M/copy')
file = os.open('$M/report', os.O_WRONLY); os.write(file, b'text'); os.fsync(file)"
chmod 600 "$M/report" && sync "$M"
users() { "$cairn" audit cairn:/report --action chmod,link,write | sed -E 's/^[^ ]+ [^ ]+  (.*) on .*  ([a-z]+)  .*/\2 by \1/' | paste -sd ,; }
check "only root's own change names root" [ "$(users)" = "chmod by an NFS user,link by an NFS user,write by an NFS user,chmod by root" ]
ln -s moved "$M/link" && sync "$M"
for path in link/a top/../moved/a moved/./a; do refuse "cairn:/$path is refused" 2 "plain paths" "$cairn" audit "cairn:/$path"; done
check "a path in a mount is resolved" eval '(cd "$M/link" && "$cairn" audit .; :) | grep "chmod  /moved/e"'
for word in done off; do
    check "offsite $word is an event" eval '"$cairn" offsite $word && ("$cairn" audit --action admin; :) | grep "done: .*cairn offsite $word"'
done
check "the metadata is sound" "$cairn" fsck
