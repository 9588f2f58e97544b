#!/bin/bash
# T14, T15: one restore undoes one command, however that has removed a git repository and a SQLite database that was at work until then.
# A restore elsewhere keeps the paths. One that is not whole says so.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0130-undo
exec < /dev/null
cluster_up --meta 1 --chunk 2
export CAIRN_CLUSTER=$D GIT_AUTHOR_NAME=a GIT_AUTHOR_EMAIL=a@b GIT_COMMITTER_NAME=a GIT_COMMITTER_EMAIL=a@b
trash() { "$cairn" trash "$@"; }
equal() { [ "$1" = "$2" ] || { echo "'$1' is not '$2'"; return 1; }; }
files() { (cd "$1" && find . -type f | sort | xargs); }
mkdir "$work/empty"

# The database's process is the parent of the removal, and lives on. Without a command it removes the tree itself.
commit_and_remove() { # DIRECTORY JOURNAL-MODE COMMAND
    python3 - "$@" "$work/before" << 'P'
import shutil, sqlite3, subprocess, sys
directory, mode, command, names = sys.argv[1:]
db = sqlite3.connect(f'{directory}/db', isolation_level=None)
db.executescript(f'pragma journal_mode={mode}; create table t(n)')
for n in range(20):
    db.execute('insert into t values (?)', (n,))
subprocess.run(f'find {directory} | sort > {names}', shell=True, check=True)
subprocess.run(['bash', '-c', command, directory], check=True) if command else shutil.rmtree(directory)
P
}
rows() { python3 -c "import sqlite3; print(*sqlite3.connect('$1/db').execute('select count(*) from t').fetchone())"; }
undoes() { # JOURNAL-MODE COMMAND
    dir=$(mktemp -d "$M/project.XXXX")
    git init -q --template= "$dir" || return
    for n in 1 2; do echo $n | tee "$dir/kept" > "$dir/$n" && git -C "$dir" add -A && git -C "$dir" commit -qm $n || return; done
    rm "$dir/1" && commit_and_remove "$dir" "$@" && [ ! -e "$dir/db" ] && trash restore "$dir" &&
        find "$dir" | sort | diff "$work/before" - && git -C "$dir" fsck --strict && equal "$(rows "$dir")" 20
}
check "rm -r" undoes delete 'rm -r "$0"'
check "rm -r with an open write-ahead log" undoes wal 'rm -r "$0"'
check "find -delete" undoes delete 'find "$0" -delete'
check "find | xargs rm" undoes delete 'find "$0" -type f | xargs -n 3 rm'
check "find -exec sh" undoes delete 'find "$0" -type f -exec sh -c "rm {}; true" \;'
check "rsync --delete" undoes delete "rsync -a --delete '$work/empty/' \"\$0\""
check "cairn rm -r" undoes delete "'$cairn' rm -r \"\$0\""
check "the database's own process" undoes delete ''
check "not even --all brings a journal back" eval 'trash restore "$dir" --all && [ -e "$dir/1" ] && [ ! -e "$dir/db-journal" ]'

check "rm and rmdir by turns, through a wrapper" undoes delete 'find "$0" -depth -type d -exec rmdir {} \; -o -exec timeout 60 rm {} \;'
rm "$dir/2" && git -C "$dir" commit -qam 3 && python3 - "$dir" << 'P'
import sqlite3, sys
sqlite3.connect(f'{sys.argv[1]}/db').executescript(f"attach '{sys.argv[1]}/x' as x; create table x.u(n); insert into u select * from t")
P
check "programs that work on hide no removal" eval 'trash restore "$dir" && [ -e "$dir/2" ] && ! find "$dir" | grep -E "(journal|lock)$"'

# ---- ls, and a dry run
mkdir -p "$M"/photos/{a,b} && echo old | tee "$M"/photos/{a,b}/{1,2} > /dev/null && rm -r "$M/photos"
all="./a/1 ./a/2 ./b/1 ./b/2"
check "a removal is one line" eval '[ "$(trash ls "$M/photos" | wc -l)" = 2 ] && trash ls "$M/photos" | grep -E "^r.* 4 .* by root with rm on .* ago +$M/photos/$"'
check "a dry run lists it, and changes nothing" eval '[ "$(trash restore -n "$M/photos" | grep -c "^$M/photos")" = 7 ] && [ ! -e "$M/photos" ]'
mkdir -m 777 "$M/photos"
refuse "a new directory that is more open takes nothing" 6 "in use" "$cairn" trash restore "$M/photos"
refuse "as a dry run says" 6 "in use" "$cairn" trash restore -n "$M/photos"
chmod 700 "$M/photos"
check "one that is not takes all" eval 'trash restore "$M/photos" && equal "$(files "$M/photos")" "$all"'

# ---- elsewhere
install -d -o 1001 "$M/one" "$M/two"
sed -i s/old/new/ "$M"/photos/?/?
check "replaced files come back in bulk" eval 'trash restore "$M/photos" --to "$M/one" && equal "$(cat "$M"/one/photos/?/? | xargs)" "old old old old"'
for file in "$M"/photos/?/?; do rm "$file"; done
check "many removals, with a key" eval 'trash restore cairn:/photos --all --to cairn:/two && equal "$(files "$M/two/photos")" "$all"'
check "the directories on the way are the owner's alone" equal "$(stat -c %u:%a "$M"/{one,two}/photos/a | xargs)" "1001:700 1001:700"

# ---- a part
rm -r "$M/two" && trash purge "$M/two/photos/a" --yes > /dev/null
check "one file of it is whole" trash restore "$M/two/photos/b/1"
refuse "the tree is not" 6 "restore is incomplete.* 3 entries" "$cairn" trash restore "$M/two"
check "the rest is back" equal "$(files "$M/two/photos")" "./b/1 ./b/2"
mkdir -m 750 "$M/group" && touch "$M"/group/{old,f} && rm "$M/group/old" && rm -r "$M/group" && install -d -m 750 -g 1002 "$M/group"
refuse "a directory of another group takes nothing" 6 "in use" "$cairn" trash restore "$M/group"
check "each restore goes further back" eval 'chgrp 0 "$M/group" && trash restore "$M/group" && trash restore "$M/group" && ls "$M"/group/{old,f}'
mkdir -p "$M/src/build" && trash off "$M/src/build" > /dev/null && touch "$M/src/build/f" && rm -r "$M/src"
refuse "a directory without a trash is named" 6 "build: incomplete" "$cairn" trash restore "$M/src"
mkdir -p "$M/again/src" && touch "$M/again/src/old" && rm -r "$M/again"
mkdir -p "$M/again/src" && touch "$M/again/src/new" && rm "$M/again/src/new"
check "the entries of a new directory do not hide those of the old one" eval 'trash ls --names "$M/again/src" | grep /src/$ &&
    trash restore --all "$M/again/src" && equal "$(files "$M/again/src")" "./new ./old"'
mkdir "$M/race" && touch "$M"/race/{1..300} && rm -r "$M/race"
race() { { trash restore "$M/race" & trash restore "$M/race"; wait; } 2>&1 | tee "$work/race"; ! grep "still in the trash" "$work/race"; }
check "the loser of two restores does not say that the files are in the trash" race
grep 'restored' "$work/race" | sed 's/^/# /'
check "they are back" equal "$(find "$M/race" -type f | wc -l)" 300
check "the metadata is sound" "$cairn" fsck
