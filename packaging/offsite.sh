#!/bin/bash
# The work of cairn-offsite.service: one snapshot of restic with two directories.
#   cairn      all files, from a read-only mount
#   cluster    the key, a backup of the metadata, and the settings as text
# Only a run that has read all files tags its snapshot "complete", tells health, and removes old snapshots.
set -euf -o pipefail
PATH=@bindir@:@sbindir@:$PATH
fail() { echo "offsite: $*" >&2; exit 1; }
[ -n "${CACHE_DIRECTORY:-}" ] || fail "run it as a service: systemctl start cairn-offsite"
for program in restic cairn cairn-mount; do command -v $program > /dev/null || fail "$program is missing; install it"; done
export CAIRN_CLUSTER=/etc/cairn RESTIC_CACHE_DIR=$CACHE_DIRECTORY/restic
cd "$CACHE_DIRECTORY"

restic unlock # only stale locks, as of a run that was killed
rm -rf cluster
mkdir -p cairn cluster
backup=$(cairn meta backup cluster)
cp -L /etc/cairn/key /etc/cairn/metaservers cluster
cairn config show > cluster/config.txt
cairn quota ls > cluster/quotas.txt
cairn client ls > cluster/clients.txt
# The cluster's id is the snapshots' host. So a new, empty cluster never pushes out those of a lost one.
host=$(grep -oE 'cairn-[0-9a-f]{8}' <<< "$backup")

cairn-mount /etc/cairn "$PWD/cairn" -o ro,name=offsite
trap 'umount -l cairn' EXIT
exec 3< cairn
code=0
# shellcheck disable=SC2086
{ restic backup --host "$host" ${BACKUP_OPTIONS:-} cairn cluster 2>&1 >&4 | tee errors >&2; } 4>&1 || code=$?
[ cairn -ef /dev/fd/3 ] || fail "the mount has ended meanwhile, so files may be missing; run it again"
# 3: restic could not read some files. Those that users have removed meanwhile are no loss.
if [ $code = 3 ] && ! grep -qvE 'no such file or directory$|^Warning: at least one source file|^$' errors; then code=0; fi
[ $code = 0 ] || fail "there is no complete copy: restic has ended with $code; see the lines above"

restic tag --host "$host" --add complete latest
cairn offsite done
# By tags: an incomplete snapshot must not take the place of a complete one.
# shellcheck disable=SC2086
[ -z "${KEEP:-}" ] || restic forget --host "$host" --group-by tags --prune $KEEP
