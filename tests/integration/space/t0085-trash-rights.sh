#!/bin/bash
# T3, T4: users restore their own files through a mount, without a key. None sees or restores what he could not read before, and no
# client of an export or of a bind mount anything outside. A read-only mount changes nothing.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0085-trash-rights
exec < /dev/null
trap 'code=$?; umount -l "$work"/*.mnt 2> /dev/null; (exit $code); finish' EXIT
cluster_up --meta 1 --chunk 1 --replicas 1
chmod 755 "$work" && install -m 755 "$cairn" "$work/cairn"
as=$work/as # UID WORDS...: a command of this user, who is also in group 3000
printf '#!/bin/bash\nexec setpriv --reuid "$1" --regid "$1" --groups 3000 env -i PATH="%s:$PATH" "${@:2}"\n' "$work" > "$as" && chmod 755 "$as"
equal() { [ "$1" = "$2" ] || { echo "'$1' is not '$2'"; return 1; }; }
listed() { "${@:2}" trash ls --names "$1" | awk 'NR > 1 { print $NF }' | sed "s|^$1/*||" | sort | xargs; } # PATH TOOL...
sees() { listed "$M" "$as" "$1" cairn; }
ann=1001 bob=1002

install -d -m 711 "$M/home" && install -d -o $ann -m 700 "$M/home/ann" && install -d -o $bob -m 700 "$M/home/bob"
install -d -g 3000 -m 770 "$M/team"
"$as" $ann sh -c "cd '$M/home/ann' && mkdir d && echo secret > d/diary && umask 77 && echo private > '$M/team/anns'"
"$as" $bob sh -c "echo plan > '$M/team/bobs' && echo gift > '$M/team/gift'"
"$as" $ann sh -c "mv '$M/team/gift' '$M/home/ann/d/moved-secretly' && rm -r '$M/home/ann/d' '$M/team/bobs'"
"$as" $bob rm -f "$M/team/anns"
refuse "a user has no key" 4 "key|[Pp]ermission" "$as" $ann cairn trash ls cairn:/ --cluster "$D"
check "she sees what she removed or owns" equal "$(sees $ann)" "home/?/d/ home/?/d/diary home/?/d/moved-secretly team/anns team/bobs"
check "he not his own file in her directory" equal "$(sees $bob)" "team/anns team/bobs"
check "a third sees nothing" equal "$(sees 1003)" ""
check "root sees all" equal "$(listed "$M/home" "$cairn")" "ann/d/ ann/d/diary ann/d/moved-secretly"
for confined in "setpriv --bounding-set -all" "setpriv --bounding-set -all unshare --user --keep-caps"; do
    # shellcheck disable=SC2086 # words
    refuse "but not without its capabilities: $confined" 4 "permission denied" $confined "$cairn" trash ls "$M"
done
refuse "he does not get into her directory" 4 "permission denied" "$as" $bob cairn trash restore "$M/home/ann/d"
check "nor by guessing rows, nor by other requests" "$as" $bob python3 - "$M" "$("$cairn" trash ls "$M/home" -o json)" "$(stat -c %i "$M/home/bob")" < "$here/trash_forger.py"
check "he restores her file that he removed" "$as" $bob cairn trash restore "$M/team/anns" --to "$M/home/bob"
refuse "and still cannot read it" 1 "Permission denied" "$as" $bob cat "$M/home/bob/anns"
check "he restores his file that she removed" "$as" $bob sh -c "cairn trash restore '$M/team' && grep plan '$M/team/bobs'"
check "he purges all that he sees" "$as" $bob cairn trash purge "$M" --yes
check "she restores her tree" "$as" $ann sh -c "cd '$M/home/ann' && cairn trash restore d && grep secret d/diary"
refuse "only the owner turns the trash off" 4 "owner or root can change" "$as" $bob cairn trash off "$M/team"

# ---- parts of a mount
mkdir "$M/part" "$work/part.mnt" && touch "$M/part/inside" "$M/outside" && rm "$M/part/inside" "$M/outside"
mount --bind -o ro "$M/part" "$work/part.mnt"
check "a bind mount shows its part" equal "$(listed "$work/part.mnt" "$cairn")" inside
for command in "restore" "purge --yes" "off"; do
    # shellcheck disable=SC2086 # words
    refuse "read-only: no $command" 4 "read-only" "$cairn" trash $command "$work/part.mnt"
done
check "root reaches nothing outside it, and changes nothing" python3 "$here/trash_forger.py" "$work/part.mnt" "$("$cairn" trash ls "$M/outside" -o json)" "$(stat -c %i "$M/part")"
check "nor what is in it" python3 "$here/trash_forger.py" "$work/part.mnt" "$("$cairn" trash ls "$M/part" -o json)" "$(stat -c %i "$M/part")"
mount -o remount,bind,rw "$work/part.mnt"
check "writable, it still reaches nothing outside" python3 "$here/trash_forger.py" "$work/part.mnt" "$("$cairn" trash ls "$M/outside" -o json)" "$(stat -c %i "$M/part")"

# ---- clients
mounted() { # NAME OPTIONS...
    "$cairn" client add "$1" --print-key --cluster "$D" "${@:2}" > "$work/$1" && mkdir "$work/$1.mnt" &&
        CAIRN_KEY=$(cat "$work/$1") "$cairn" mount "$(cut -d/ -f1 "$work/$1")" "$work/$1.mnt"
}
mkdir "$M/backup" && touch "$M/backup/before" && rm "$M/backup/before"
check "a client with an export" mounted nas --only /backup
mkdir "$work/nas.mnt/d" && echo saved | tee "$work/nas.mnt/f" > "$work/nas.mnt/d/g" && rm -r "$work"/nas.mnt/{f,d}
check "sees its own trash, and nothing from before" equal "$(listed "$work/nas.mnt" "$cairn")" "d/ d/g f"
check "also with its key" equal "$(listed cairn:/ env CAIRN_KEY="$(cat "$work/nas")" "$cairn")" "d/ d/g f"
check "reaches nothing outside" python3 "$here/trash_forger.py" "$work/nas.mnt" "$("$cairn" trash ls "$M/outside" -o json)" 1
refuse "nothing is restored into it from outside" 6 "export boundary" "$cairn" trash restore "$M/outside" --to "$M/backup"
check "it restores its files" sh -c "'$cairn' trash restore '$work/nas.mnt' && grep saved '$work/nas.mnt/f' '$M/backup/d/g'"
check "a client whose root is nobody" mounted slip --squash-root
check "sees nothing of root's" equal "$(listed "$work/slip.mnt" "$cairn")" ""
"$cairn" client add reader --print-key --read-only --cluster "$D" > "$work/reader"
refuse "a key for reading purges nothing" 4 "read-only" env CAIRN_KEY="$(cat "$work/reader")" "$cairn" trash purge cairn:/ --yes
check "all that was aimed at is still there" equal "$(listed "$M" "$cairn")" "backup/ backup/before outside part/inside"
check "the metadata is sound" "$cairn" fsck --cluster "$D"
