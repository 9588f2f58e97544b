#!/bin/bash
# S8, S9, S12: who may do what with which key. The table of all messages is compared with tests/golden/who-may.txt: a line that
# differs is a door that was opened or closed. Then the same by the commands that people type.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0045-who-may-what
golden=$top/tests/golden/who-may.txt
cluster_up --meta 3 --chunk 3
chunkserver=127.0.0.1:$(sed -n 's/^chunk_port = //p' "$D/cluster.ini")
timeout 120 "$build/tests/integration/security/who-may" "$D" "$chunkserver" > "$work/table" 2> "$work/table.err"
check "each kind of message was tried with each kind of key" test $? = 0
sed 's/^/# /' "$work/table"
check "as it should be" diff "$golden" "$work/table"
served() { # "REQUEST KEY, KEY" for each request. "foreign" is a client that names another's session
    awk '$1 == "line" { split("- " $0, key) ; next } 1 in key {
        keys = ""; for (i = 2; i <= NF; i++) if ($i == "y" && key[i] != "foreign") keys = keys ", " key[i]
        print $1, keys ? substr(keys, 3) : "none" }' "$work/table"
}
sed -n 's/^| [^|]* | `\([a-z_]*\)` | \([a-z, -]*\) |$/\1 \2/p' "$top/docs/reference/keys.md" > "$work/promised"
check "each example in keys.md is served as it says" eval '! grep -vxFf <(served) "$work/promised"'
check "and each request is in one of its groups" diff <(cut -d' ' -f2- "$work/promised" | sort -u) <(served | cut -d' ' -f2- | sort -u)

echo secret > "$M/secret" && sync "$M/secret"
as=$work/as # NAME WORDS...: a command of Cairn with the key of this client
printf '#!/bin/bash\nexport CAIRN_KEY=$(cat "%s/$1")\nexec "%s" "${@:2}"\n' "$work" "$cairn" > "$as"
chmod 755 "$as"
add() { "$cairn" client add "$1" --print-key --cluster "$D" "${@:2}" > "$work/$1" 2> "$work/$1.err"; }
check "a client" add web
check "one that may only read" add reader --read-only
check "one that may change the cluster" add boss --admin
check "the client reads" "$as" web cat cairn:/secret
check "and writes" "$as" web mkdir cairn:/made
refuse "it does not change the cluster" 4 "has no admin rights" "$as" web config set background_bandwidth 500MiB
refuse "nor adds others" 4 "has no admin rights|only a server can create keys" "$as" web client add friend
check "who may only read does" "$as" reader cat cairn:/secret
refuse "and makes nothing" 4 "[Rr]ead-only" "$as" reader mkdir cairn:/x
mkdir "$work/reader.mnt"
check "its mount is read-only" "$as" reader mount "$(cut -d/ -f1 "$work/reader")" "$work/reader.mnt"
refuse "for every program" 1 "Read-only" touch "$work/reader.mnt/x"
check "an admin changes the cluster" "$as" boss config set background_bandwidth 500MiB
refuse "but makes no keys" 4 "only a server can create keys" "$as" boss client add friend

# S27: one that may only watch.
check "a key that may only watch" add eye --watch
refuse "it has no other rights besides" 2 "cannot be combined" "$cairn" client add eye2 --watch --admin --cluster "$D"
for words in status health "server ls" "disk ls" "meta ls" "job ls" top "client ls" upgrade; do
    check "it may ask: $words" "$as" eye $words
done
check "its visits are noted, though it has no session" eval '"$cairn" client ls --cluster "$D" | grep -E "^eye .* s +[0-9]+\.[0-9]"'
for words in "cat cairn:/secret" "ls cairn:/" "mkdir cairn:/x" "meta dump" "config set background_bandwidth 1MiB" "client rm web --yes" "client evict $M --yes"; do
    refuse "but not: ${words/$M/MOUNT}" 4 "for monitoring only" "$as" eye $words
done

# S20: one whose root is nobody.
mkdir -m 777 "$M/all" && echo private > "$M/private" && chmod 600 "$M/private" && sync "$M/private"
check "a client whose root is nobody" add slip --squash-root
refuse "its root does not read what is another's" 4 "[Pp]ermission denied" "$as" slip cat cairn:/private
refuse "nor changes it" 6 "[Pp]ermission denied" "$as" slip rm cairn:/private
check "it makes files where anybody may" "$as" slip mkdir cairn:/all/made
check "which are nobody's" test "$(stat -c %u:%g "$M/all/made")" = 65534:65534
mounted() { mkdir "$work/$1.mnt" && "$as" "$1" mount "$(cut -d/ -f1 "$work/$1")" "$work/$1.mnt"; }
check "a mount of it" mounted slip
for who in 65534 1000; do # user 1000 gets metadata write-behind (docs/internals/coherence.md)
    (cd "$work/slip.mnt/all" && tar c -C "$top/tests/lib" . | setpriv --reuid ${who/65534/0} --regid ${who/65534/0} --clear-groups tar x --no-same-owner --one-top-level=of$who)
    check "what user $who unpacks there is complete" diff -r "$top/tests/lib" "$M/all/of$who"
    check "and his" test -z "$(find "$M/all/of$who" ! -uid $who)"
done
check "its mount ends" "$cairn" umount "$work/slip.mnt"

# S23: a client with one directory. For it that is the root, and nothing else is there.
mkdir "$M/full" && touch "$M/full/x"
refuse "a directory with files is not closed for one client" 7 "already has files" "$cairn" client add nas --only /full --cluster "$D"
check "one that is missing is made" add nas --only /backup
refuse "its rights do not change" 7 "different rights" "$cairn" client add nas --only /backup --read-only --space 7G --cluster "$D"
check "nor does its space then" eval '! "$cairn" client ls --cluster "$D" | grep "of 7.0 GiB"'
refuse "none is made inside another" 7 "inside the export of another client" "$cairn" client add nas2 --only /backup/in --cluster "$D"
check "the client works in it" "$as" nas mkdir cairn:/inside
check "others see it there" test -d "$M/backup/inside"
check "a mount of it" mounted nas
check "it gets a tree" cp -r "$top/tests/lib" "$work/nas.mnt/tree"
check "which others see at once" diff -r "$top/tests/lib" "$M/backup/tree"
check "its mount ends" "$cairn" umount "$work/nas.mnt"
refuse "it sees nothing outside" 3 "no such file" "$as" nas cat cairn:/secret
refuse "nor above" 3 "no such file" "$as" nas cat cairn:/../secret
check "it can start a job, and wait for it" eval '"$as" nas replicas set 3 -r cairn:/tree --wait | grep "got 3 replicas"'
check "and list it" eval '"$as" nas job ls | grep /tree'
. "$lib/wrong_clock.sh"
mkdir "$work/late.mnt"
check "another host has a wrong clock" skewed -90 mount "$D" "$work/late.mnt" -o name=neighbor
check "which the operator learns" wait_for 20 eval '"$cairn" health --cluster "$D" | grep neighbor'
check "and the client does not" eval '! "$as" nas health | grep neighbor'
check "that mount ends" "$cairn" umount "$work/late.mnt"
check "files are moved into it as between file systems" bash -c "cp '$M/secret' '$M/gift' && mv '$M/gift' '$M/backup/gift' && sync '$M/backup/gift'"
check "and are the client's" "$as" nas cat cairn:/gift
refuse "a second name across its border is refused" 1 "cross-device" ln "$M/secret" "$M/backup/secret"
check "its removal names its rights" eval '"$cairn" client remove nas --yes --cluster "$D" 2>&1 | grep "rights were: files in /backup"'
check "its name alone gets all files, and the command says so" eval 'add nas && grep "can access all files" "$work/nas.err"'

# A client that is taken away, while it has a file open.
exec 7< "$work/reader.mnt/secret"
"$cairn" client rm reader --yes --cluster "$D" > "$work/rm.out"
check "taken away, and all chunkservers know it" grep -q "1 session ended, 3 of 3 disks notified" "$work/rm.out"
echo 3 > /proc/sys/vm/drop_caches
if read -r -t 20 line <&7 2> /dev/null; then not_ok "its open file is closed to it ($line)"; else ok "its open file is closed to it"; fi
exec 7<&-
check "its mount ends" wait_for 20 bash -c "! grep -q ' $work/reader.mnt ' /proc/mounts"
refuse "it is told why" 4 "key of this host was revoked" "$as" reader cat cairn:/secret
refuse "also by its old name in another command" 4 "key of this host was revoked" "$as" reader status
check "the others go on" "$as" web cat cairn:/secret

# New sessions on all chunkservers, through a new leader and a restarted chunkserver.
"$cairn" dev kill --dir "$D" leader > /dev/null
check "after a change of the leader" "$as" web cat cairn:/secret
"$cairn" dev start --dir "$D" all > /dev/null
"$cairn" dev kill --dir "$D" c1 c2 c3 > /dev/null && "$cairn" dev start --dir "$D" all > /dev/null
check "after a restart of all chunkservers" "$as" web cat cairn:/secret
check "the metadata is in order" timeout 60 "$cairn" fsck --cluster "$D"
cluster_down
