#!/bin/bash
# What the host's own tools see of a mount: df and updatedb take it for remote, its options are chosen, shown and never ignored,
# and commands take paths in the mount of a subdirectory. Then a client measures its links, and a rebuild shows its progress.
[ -n "${CAIRN_OWN_MOUNTS:-}" ] || [ "$(id -u)" != 0 ] || CAIRN_OWN_MOUNTS=1 exec unshare --mount bash "$0" "$@"
. "$(dirname "$0")/../../lib/integration.sh"
begin t0246-good-citizen
cluster_up --meta 1 --chunk 3 --replicas 2
admin() { "$cairn" "$@" --cluster "$D"; }
says() { local pattern=$1; shift; "$@" | grep -E -- "$pattern"; }
joined=$work/joined part="$work/a part"
mkdir "$work"/{etc,etc-work,sbin} "$part"
cp "$top/fuse/mount.cairn" "$build/fuse/cairn-mount" "$work/sbin"
ln -s mount.cairn "$work/sbin/mount.fuse.cairn"
printf '# PRUNEFS="a"\nPRUNEFS = "NFS fuse.cairn2"\nPRUNEPATHS="/tmp"\n' > "$work/etc/updatedb.conf"
: > "$work/etc/fstab"
mount -t overlay -o "lowerdir=/etc,upperdir=$work/etc,workdir=$work/etc-work" overlay /etc &&
    mount -t overlay -o "lowerdir=$work/sbin:/usr/sbin" overlay /usr/sbin && mkdir -p /etc/cairn && mount -t tmpfs none /etc/cairn ||
    { skip all "no overlay"; exit 0; }
trap 'finish_code=$?; umount -il "$part" "$joined" /etc /usr/sbin 2> /dev/null; chattr -i "$joined" 2> /dev/null; (exit $finish_code); finish' EXIT

check "df lists the mount, but not as local" eval 'df -t fuse.cairn "$M" && ! df -l -t fuse.cairn'
check "its source names the cluster" "$cairn" status --cluster "$(findmnt -no SOURCE "$M")"

line=$(admin client add web | grep "cairn join '" | cut -d"'" -f2)
check "a client joins with options" "$cairn" join "$line" "$joined" -o hard,noatime
check "which are kept for the next boot" says ',hard,noatime$' findmnt --fstab -no OPTIONS "$joined"
check "and listed" wait_for 20 says "joined +web .* hard,noatime$" admin client ls
check "the same command again passes" "$cairn" join "$line" "$joined" -o hard,noatime
refuse "other options do not" 2 "with other options" "$cairn" join "$line" "$joined" -o har
check "updatedb was told once" diff /etc/updatedb.conf <(printf '# PRUNEFS="a"\nPRUNEFS = "fuse.cairn NFS fuse.cairn2"\nPRUNEPATHS="/tmp"\n')
check "mount -a finds it mounted" eval 'mount -a && [ "$(findmnt -n "$joined" | wc -l)" = 1 ]'

for option in soft timeout=5s dirsync sync_metadata write_buffer=16MiB; do
    refuse "a remount refuses $option" 1 "cannot change hard to" mount -o "remount,ro,$option" "$joined"
done
check "and changes nothing" touch "$joined/file"
check "it accepts the options that the mount has" mount -o remount,ro,hard "$joined"
check "and the list follows" wait_for 20 says "joined +web .* hard,ro,noatime$" admin client ls

mkdir -p "$M/my proj/in" && echo text > "$work/text"
check "a subdirectory is mounted" mount -t cairn "$D:/my proj" "$part"
check "cp takes a path in it" eval '"$cairn" cp "$work/text" "$part/in/" && cmp "$work/text" "$M/my proj/in/text"'
check "so does sync" eval '"$cairn" sync "$part/in" "$part/out" && cmp "$work/text" "$M/my proj/out/text"'
refuse "but rm does not remove its mount point" 7 "mount point" "$cairn" rm -r "$part/"
check "whose name a copy gets" eval 'mkdir "$work/to" && "$cairn" cp -r "$part" "$work/to" && test -d "$work/to/${part##*/}/in"'
check "and quota" "$cairn" quota set "$part" --size 1G
check "which is set on that directory" says '"/my proj"' admin quota ls -o json
check "and audit" eval 'admin config set audit_size 16MiB && rm "$part/out/text" && wait_for 20 says "/my proj/out/text" "$cairn" audit "$part/out"'
mv "$M/my proj" "$M/old" && mkdir -p "$M/my proj/in" && touch "$M/my proj/in/text"
"$cairn" rm "$part/in/text" > /dev/null 2>&1
check "a directory that has taken its place is not mistaken for it" admin cat "cairn:/my proj/in/text"

check "a client measures its link to each server" eval '"$cairn" bench --cluster /etc/cairn --time 100ms > "$work/bench" &&
    [ "$(grep -cE "^c[123] +[0-9.]+ .iB/s +[0-9.]+ .iB/s +[0-9.]+ ms" "$work/bench")" = 3 ]'

for n in $(seq 60); do head -c 200000 /dev/urandom > "$M/data$n"; done
sync "$M" && admin config set background_bandwidth 1MiB > /dev/null && admin config set down_out 1s > /dev/null
check "no rebuild is shown before a failure" eval '! says "^rebuild" admin status'
"$cairn" dev kill --dir "$D" c3 > /dev/null
check "status shows the progress of a rebuild" wait_for 60 says "^rebuild +c3 +running +[1-9][0-9]?%" admin status
refuse "a client's bench names the server that is down" 6 "link to c3 was not measured" "$cairn" bench c3 --cluster /etc/cairn --time 50ms
check "job ls shows the rebuild, too" says "^- +rebuild c3 +running +[1-9][0-9]?%" admin job ls
admin config set background_bandwidth 1GiB > /dev/null
check "until it is done" wait_for 60 eval '! says "^rebuild" admin status'
"$cairn" dev kill --dir "$D" m1 > /dev/null
is_stalled() { timeout -s KILL 1 stat "$joined"; [ $? = 137 ]; }
check "a hard mount waits for the cluster" wait_for 60 is_stalled
refuse "but the check of a remount does not" 1 "cannot change hard to" timeout -s KILL 20 "$build/fuse/cairn-mount" /etc/cairn "$joined" -o remount,soft
"$cairn" dev start --dir "$D" m1 > /dev/null
cluster_down
