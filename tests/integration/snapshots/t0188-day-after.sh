#!/bin/bash
# P10: root on a client encrypts all files, keeps their dates, and renames the tree. The operator follows "After ransomware" in the
# guide. Then what a user meets: versions of a file, set-id programs, small inode numbers, and keys with --as and --space.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0188-day-after
. "$here/snapshots.sh"
chmod 755 "$work"
start --chunk 3

mount_host() { # DIRECTORY, and the words of client add
    key=$("$cairn" client add "${@:2}" --print-key) && CAIRN_KEY=$key mount_at "$1" "${key%%/*}"
}
plant() (
    mkdir -p "$1"/{ann/deep/er,bob,empty} && cd "$1" && for i in $(seq 150); do echo "text $i" > "ann/$i"; done &&
        head -c 3M /dev/urandom > bob/big && truncate -s 70G bob/sparse && echo end >> bob/sparse && ln bob/big ann/deep/twin &&
        ln -s ../bob/big ann/link && mkfifo bob/pipe && echo odd > $'ann/deep/er/a\nb' && setfattr -n user.a -v 1 ann/1 &&
        setfacl -m u:1002:r ann/2 && setfacl -dm u:1002:rx ann/deep && chown -R 1001:1001 ann && chmod 700 bob
)
encrypt() (
    cd "$1" && for file in ann/[0-9]* bob/big; do
        touch -r "$file" "$work/date" && printf X | dd of="$file" conv=notrunc status=none && touch -r "$work/date" "$file" || exit
    done && rm -r ann/deep/er bob/sparse empty && rm ann/deep/twin && cp bob/big ann/deep/twin && echo pay > empty && mv ann/deep ann/locked &&
        chmod 777 bob && setfacl -b ann/2 && ln -f ann/3 ann/4 && cd .. && mv "$1" "$1.locked" && mkdir "$1" && sync .
)

mkdir "$M/home" && "$cairn" replicas set 3 "$M/home" > /dev/null
check "a tree with all kinds of files" plant "$M/home"
"$cairn" quota set cairn:/home/ann/deep/er --size 1M --yes > /dev/null
check "has a schedule" eval '"$cairn" snapshot schedule cairn:/home --daily 7 && wait_for 60 eval "ls $M/home/.snap | grep auto" && take home flushed'
good=$(basename "$M"/home/.snap/auto-*)
mount_host "$work/web1" web1 --admin
check "a client encrypts it" encrypt "$work/web1/home"
refuse "it cannot remove a snapshot" 4 "only a server" env -u CAIRN_CLUSTER "CAIRN_KEY=$key" "$cairn" snapshot rm cairn:/home.locked "$good" --yes
refuse "nor end the schedule" 4 "only a server" env -u CAIRN_CLUSTER "CAIRN_KEY=$key" "$cairn" snapshot schedule cairn:/home.locked --off

check "1. health names the new path" says "SCHEDULE_MOVED.*/home.locked"
check "the snapshots are held" eval '"$cairn" snapshot hold cairn:/home.locked && says SNAPSHOTS_HELD'
"$cairn" umount "$work/web1" > /dev/null
check "2. the host is shut out" "$cairn" client rm web1 --yes
refuse "a restore names that path, too" 3 "/home.locked has one" "$cairn" snapshot restore cairn:/home "$good"
check "3. the tree is moved back" eval '"$cairn" mv cairn:/home cairn:/home.new && "$cairn" mv cairn:/home.locked cairn:/home'
check "4. diff lists each file" eval '"$cairn" snapshot diff cairn:/home "$good" > "$work/diff" && equal "$(grep -c "^changed /home/ann/[0-9]" "$work/diff")" 150'
before=$(chunks)
check "the restore does the same" eval '"$cairn" snapshot restore cairn:/home "$good" -v > "$work/said" && diff "$work/diff" <(grep -v "^/home\|^to undo" "$work/said")'
check "and makes no chunk" equal "$(comm -13 <(echo "$before") <(chunks))" ""
check "rsync finds no difference" equal "$(rsync -naHAXS --checksum --delete -i --exclude sparse "$M/home/.snap/$good/" "$M/home/" 2>&1)" ""
check "the sparse file is back" equal "$(tail -c 4 "$M/home/bob/sparse") $(stat -c %s "$M/home/bob/sparse")" "end 75161927684"
check "so are quota and replicas" eval '"$cairn" quota ls | grep /home/ann/deep/er && equal "$(getfattr --only-values -n user.cairn.replicas "$M/home/empty" 2> /dev/null)" 3'
check "diff finds nothing now" equal "$("$cairn" snapshot diff cairn:/home "$good")" ""
check "5. health is well" eval '"$cairn" snapshot hold cairn:/home --off && ! says "SCHEDULE|SNAPSHOT"'
undo=$(grep -o 'before-restore.*' "$work/said")
check "one file's restore is undone" eval '"$cairn" snapshot restore "$M/home/ann/7" "$undo" && grep -x "Xext 7" "$M/home/ann/7"'
check "a doubled slash changes no path" equal "$("$cairn" snapshot diff cairn:/home//ann/./ "$good")" "changed /home/ann/7"
mkdir "$M/home/a b;c" && take home odd > /dev/null && rmdir "$M/home/a b;c"
undo=$("$cairn" snapshot restore "cairn:/home/a b;c" odd | grep -oP 'days: cairn \K.*')
check "the printed line undoes a return" eval 'test -d "$M/home/a b;c" && "$cairn" '"$undo"' && test ! -e "$M/home/a b;c"'

# ---- users
ann=(setpriv --reuid 1001 --regid 1001 --clear-groups env -u CAIRN_CLUSTER -u CAIRN_DEV)
cp "$cairn" "$work/cairn"
check "a user lists each version" equal "$(cd "$M/home/ann" && "${ann[@]}" "$work/cairn" snapshot ls 7 | grep -c /ann/.snap/)" 4
check "inode numbers are below 2^53" test "$(stat -c %i "$M/home/ann/.snap/$good/7")" -lt $((1 << 53))
check "a working directory keeps its path" eval '(cd "$M/home/ann/.snap/$good" && ls "$M/home/.snap/$good/ann" && equal "$(/bin/pwd -P)" "$PWD")'
mount_at "$second" "$D" -o suid
install -m 4755 /usr/bin/id "$M/home/id" && take home tools > /dev/null
check "a set-uid program runs" equal "$("${ann[@]}" "$second/home/id" -u)" 0
check "but not from a snapshot" eval '! "${ann[@]}" "$second/home/.snap/tools/id" -u && test -u "$second/home/.snap/tools/id"'
check "a user reads .snap" "${ann[@]}" cat "$second/home/ann/.snap/$good/7"
check "until root closes it on another host" eval 'chmod 700 "$M/home/.snap" && ! "${ann[@]}" cat "$second/home/ann/.snap/$good/7"'

# ---- a workstation
mount_host "$work/pc" pc --only /pc --as 1001:1001 --space 16M
chown 1001:1001 "$M/pc"
check "its root acts as the one user" eval 'echo x > "$work/pc/file" && equal "$(stat -c %u:%g "$M/pc/file")" 1001:1001'
check "and gives no file away, nor any privilege" eval '! chown 1002 "$work/pc/file" && ! chmod u+s "$work/pc/file" && ! mknod "$work/pc/disk" b 8 0'
install -m 4777 /dev/null "$M/pc/program"
check "its write takes a set-uid bit away" eval 'echo x >> "$work/pc/program" && test ! -u "$M/pc/program"'
refuse "it cannot pass its space" 1 "No space" dd if=/dev/urandom of="$work/pc/big" bs=1M count=40 oflag=sync status=none
check "health names it" wait_for 10 says "EXPORT_FULL.* pc "
check "others still write" put "$work/diff" "$M/home/other"
check "the limit can be raised" eval '"$cairn" client add pc --only /pc --space 1G > /dev/null && wait_for 10 put "$work/diff" "$work/pc/more"'
check "the metadata is sound" "$cairn" fsck
