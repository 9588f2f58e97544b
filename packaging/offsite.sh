#!/bin/bash
# The work of cairn-offsite.service: one snapshot of restic with three directories.
#   cairn      all files, from a snapshot of Cairn
#   exports    the exports, which that leaves out, each from a snapshot of its own
#   cluster    the key, a backup of the metadata, the settings as a script and as text, and the names of files that were left out
# Only a run that has read all files tags its snapshot "complete", tells health, and removes old snapshots.
# With the word "clean" it only removes its snapshots of Cairn. The service runs that at each end.
set -euf -o pipefail
PATH=@bindir@:@sbindir@:$PATH
fail() { echo "offsite: $*" >&2; exit 1; }
[ -n "${CACHE_DIRECTORY:-}" ] || fail "run it as a service: systemctl start cairn-offsite"
for program in restic cairn cairn-mount; do command -v $program > /dev/null || fail "$program is missing; install it"; done
export LC_ALL=C CAIRN_CLUSTER=/etc/cairn RESTIC_CACHE_DIR=$CACHE_DIRECTORY/restic
cd "$CACHE_DIRECTORY"

name=offsite-${HOSTNAME:0:56}
remove_snapshots() {
    local list line path code=0
    # The list below shortens long paths.
    [ ! -e exports.list ] || xargs -0 -I{} cairn snapshot remove --yes cairn:/{} "$name" < exports.list 2> /dev/null || true
    list=$(cairn snapshot ls) || return
    while IFS= read -r line; do
        case $line in
        /*) # a heading: the path, and up to three remarks
            line=${line%   held: none expires}
            line=${line%   of the mirror: keeps * monthly}
            printf -v path %b "${line%   keeps * monthly}" ;;
        *"B  $name") cairn snapshot remove --yes "cairn:$path" "$name" || code=1 ;;
        esac
    done <<< "$list"
    return $code
}
if [ "${1:-}" = clean ]; then
    remove_snapshots || fail "a snapshot named $name may not have been removed; see: cairn snapshot ls"
    exit
fi
remove_snapshots || true # those of a run that has lost power

is_standby='"role": ?"(standby|promoting|demoting)"' # its files are in the middle of a round, perhaps
[[ ! $(cairn mirror status -o json 2> /dev/null) =~ $is_standby ]] || fail "this cluster is a standby; run the backup at the primary"

# The words of BACKUP_OPTIONS. Quotes count around a whole word, or a whole value after "=". A backslash belongs to restic's pattern.
words=() rest="${BACKUP_OPTIONS:-} "
next_word='^[[:space:]]*(-[^=[:space:]]*=)?("([^"]*)"|'"'([^']*)'|([^\"'[:space:]][^[:space:]]*))[[:space:]]"
option='^--?[[:alnum:]][[:alnum:]-]*$' takes_value=false
while [[ $rest =~ $next_word ]]; do
    word=${BASH_REMATCH[1]}${BASH_REMATCH[3]}${BASH_REMATCH[4]}${BASH_REMATCH[5]} size=${#BASH_REMATCH[0]}
    case ${BASH_REMATCH[5]} in *\'*\' | *\"*\" | *\\) break ;; esac # a path that was quoted in part
    # A word that is no value, no option and no absolute path is the rest of a path with blanks. restic would only warn of it.
    $takes_value || [[ $word = -?* || $word = /* ]] || break
    if [[ $word =~ $option ]]; then takes_value=true; else takes_value=false; fi
    words+=("$word")
    rest=${rest:size}
done
[[ $rest != *[![:space:]]* ]] || fail "BACKUP_OPTIONS in offsite.env: put quotes around the whole of a path with blanks"

# systemd reads offsite.env for this service, and a shell reads it for `restic init` and for a restore. Both must find the same values.
# The shell is restricted and finds no programs, because it may take a part of a password for a command.
value_in_shell() { { echo "trap 'printf %s \"\$$1\"' EXIT"; cat /etc/cairn/offsite.env; } | env -i PATH=/nonexistent "$BASH" -r 2> /dev/null; }
unclear=
while read -r variable; do
    case $variable in BACKUP_OPTIONS | KEEP | PATH | LC_ALL | CAIRN_CLUSTER | RESTIC_CACHE_DIR) continue ;; esac # no restore needs them, or they are set above
    [ "$(value_in_shell "$variable")" = "$(printenv "$variable")" ] || unclear+=" $variable"
done < <(grep -soP '^\s*\K[A-Za-z_]\w*(?=\s*=)' /etc/cairn/offsite.env | sort -u)
[ -z "$unclear" ] || echo "offsite: a shell and systemd read different values from offsite.env for:$unclear" >&2

holes_max=$(numfmt --from=iec "${HOLES_MAX:-256G}") || fail "HOLES_MAX in offsite.env must be a size, such as 256G"
# A local repository in a mount of this cluster would be lost with it.
repository=${RESTIC_REPOSITORY:-} && repository=${repository#local:}
if [[ $repository = /* && $(findmnt -no FSTYPE -T "$repository" || true) = *fuse.cairn ]]; then
    mounted=$(cd "$repository" && env -u CAIRN_CLUSTER cairn status -o json | grep -m1 -oE '"cluster": ?"[^"]*"' || true)
    [ -z "$mounted" ] || ! grep -qF "$mounted" <<< "$(cairn status -o json)" || fail "RESTIC_REPOSITORY is in the cluster itself, and would be lost with it"
fi
restic unlock # only stale locks, as of a run that was killed
rm -rf cluster exports
mkdir -p live cairn cluster exports
backup=$(cairn meta backup cluster)
cp -L /etc/cairn/key /etc/cairn/metaservers cluster
# 6: it lacks a directory whose path is too long. Any user can make one, and must not stop the copy by that.
cairn config script > cluster/settings.sh || [ $? = 6 ]
cairn config ls > cluster/config.txt
cairn quota ls > cluster/quotas.txt
cairn client ls > cluster/clients.txt
# The cluster's id is the snapshots' host. So a new, empty cluster never pushes out those of a lost one.
host=$(grep -oE 'cairn-[0-9a-f]{8}' <<< "$backup")

# Soft: while the cluster is down, the run must fail and say so.
cairn-mount /etc/cairn "$PWD/live" -o ro,soft,live_inodes,name=offsite
bound=()
trap 'for place in "${bound[@]}"; do umount -il "$place" || true; done; umount -l live' EXIT
is_live=false
bind_at() { mkdir -p "$2"; mount --bind "$1" "$2"; bound+=("$2"); }
# These two take PATH and PLACE. restic finds unchanged files by their paths, so the place is always the same.
show_live() {
    echo "offsite: there is no snapshot of /$1, so its backup is not point-in-time consistent" >&2
    is_live=true
    bind_at "live/$1" "$2"
}
show() {
    if cairn snapshot create "cairn:/$1" "$name" 2> said; then bind_at "live/$1/.snap/$name" "$2"; else cat said >&2; show_live "$@"; fi
}
# Prints the paths of the exports that `cairn snapshot create` has named. For a path that is long or hard to find it gives the
# inode. Only the low 48 bits of that are sure to be in st_ino.
find_exports() {
    local line path numbers=()
    while IFS= read -r line; do
        line=${line#cairn: the export } line=${line% is left out; *}
        if [[ $line =~ ^\ \(inode\ ([0-9]+)\)$ ]]; then
            numbers+=(-o -inum "${BASH_REMATCH[1]}" -o -inum $((BASH_REMATCH[1] % 2 ** 48)))
        else # these messages have control characters as \xHH, and a backslash as it is
            printf -v path %b "$(sed -E 's/\\/&&/g; s/\\(\\x([0189][0-9a-f]|7f|c2))/\1/g' <<< "$line")"
            [ ! -d "live$path" ] || printf '%s\0' "${path#/}"
        fi
    done < <(grep '^cairn: the export ' said)
    [ ${#numbers[@]} = 0 ] || find live -ignore_readdir_race -type d \( "${numbers[@]:1}" \) -prune -printf '%P\0'
}
show "" cairn
lacks=
if ! $is_live; then # else they are in it
    find_exports > exports.list || true # the count tells
    mapfile -d '' exports < exports.list
    [ "$(grep -cE '^cairn: (the export|exports) ' said)" = ${#exports[@]} ] || { cat said >&2; lacks="not all of these exports were found; run the backup again"; }
    for path in "${exports[@]}"; do show "$path" "exports/cairn/$path"; done
fi

# Prints "DENSITY SIZE BLOCKS PATH/" for each file with holes, the densest first. The slash guards white space at the end.
# It passes over what BACKUP_OPTIONS exclude by a plain path. Wildcards would match more in find than in restic.
find_sparse() {
    local word previous='' excluded=()
    for word in "${words[@]}"; do
        [[ $previous != --exclude || $word = *[*?[\\]* ]] || excluded+=(-path "${word%/}" -prune -o)
        previous=$word
    done
    # restic meets the errors of find, too, and judges them.
    { find cairn exports -ignore_readdir_race "${excluded[@]}" -type f -size +0 -printf '%S %s %b %p/\0' || true; } |
        sed -zn '/^0\|^[0-9.]*e-/p' | sort -z -k1,1gr -k2,2n
}
# restic reads each hole as zeros, and holes cost a user nothing. So all files share one limit, which many files cannot evade.
# The densest get it first: only real data can push out a real image. Prints the paths of the others, and names them on descriptor 3.
choose_left_out() {
    local size blocks path holes room=$holes_max
    while read -r -d '' _ size blocks path; do
        holes=$((size - 512 * blocks))
        if ((holes <= room)); then room=$((room - holes)); continue; fi
        printf '%q\n' "${path%/}" >&3
        # restic cannot open a path beyond PATH_MAX, and a much longer pattern would end it.
        ((${#path} > 4096)) || printf '%s\0' "$PWD/$path"
    done
}
# A line of --exclude-file has wildcards and variables. It cannot have a newline, so that becomes "no other character".
as_patterns() { sed -z 's/[[*?\\]/\\&/g; s/\$/[$]/g; s/\n/[^\x01-\x09\x0b-\xf4\x8f\xbf\xbf]/g' | tr '\0' '\n'; }
find_sparse | choose_left_out 3> cluster/left-out.txt | as_patterns > patterns
if [ -s cluster/left-out.txt ]; then
    tail -n 20 cluster/left-out.txt | sed 's/^/offsite: skipped sparse file: /' >&2
    lacks="the holes in sparse files exceed HOLES_MAX in offsite.env; files skipped: $(wc -l < cluster/left-out.txt); see $PWD/cluster/left-out.txt"
fi

# restic matches a relative pattern at any depth, so cairn/tmp would also drop cairn/home/bob/cairn/tmp. So such a path is anchored.
# It also covers the exports at and below it.
options=() previous=
top=$(printf %s "$PWD" | sed 's/[[*?\\]/\\&/g')
for word in "${words[@]}"; do
    case "$previous $word" in
    "--exclude cairn/"*) options+=("$top/$word" --exclude "$top/exports/$word") ;;
    "--exclude exports/cairn/"*) options+=("$top/$word") ;;
    *) options+=("$word") ;;
    esac
    previous=$word
done

list_snapshots() { restic snapshots --host "$host" --json | tr , '\n' | sed -n 's/^"id":"\([0-9a-f]*\)".*/\1/p' | sort; }
list_snapshots > earlier
exec 3< cairn
code=0
{ restic backup --host "$host" --exclude-file patterns "${options[@]}" cairn cluster exports 2>&1 >&4 | tee errors >&2; } 4>&1 || code=$?
[ cairn -ef /dev/fd/3 ] || fail "the mount stopped during the backup, so files may be missing; run the backup again"
# 3: restic could not read some files. Those that users have removed meanwhile are no loss.
if [ $code = 3 ] && $is_live && ! grep -qvE 'no such file or directory$|^Warning: at least one source file|^$' errors; then code=0; fi
[ $code = 0 ] || fail "the backup is incomplete: restic exited with status $code; see the lines above"
[ -z "$lacks" ] || fail "the backup is incomplete: $lacks"

# "latest" could be the snapshot of an earlier, incomplete run.
made=$(list_snapshots | comm -13 earlier -)
[[ $made =~ ^[0-9a-f]+$ ]] || fail "restic has not saved exactly one new snapshot; check BACKUP_OPTIONS in offsite.env, for example for --dry-run"
restic tag --add complete "$made"
# `cairn protection` must know what BACKUP_OPTIONS leave out. "*" stands for any filter that is more than a plain path.
except=() previous=
inode_of() { local number; number=$(stat -c %i "$1" 2> /dev/null) && echo $((number & (2 ** 48 - 1))) || echo none; }
# Takes PLACE and PATH. The cluster follows PATH from now on, so it must still name what the backup has left out.
add_exception() {
    local omitted now
    omitted=$(inode_of "$1") now=$(inode_of "live$2")
    if [[ $2 = *[*?[\\]* ]] || [[ $omitted != none && $omitted != "$now" ]]; then except+=(--except '*'); fi
    if [ "$now" != none ] || $is_live; then except+=(--except "$2"); fi
}
for word in "${words[@]}"; do
    case "$previous $word" in
    "--exclude cairn/"*) add_exception "$word" "${word#cairn}" ;;
    "--exclude exports/cairn/"*) add_exception "$word" "${word#exports/cairn}" ;;
    *" --exclude") ;;
    "--exclude "* | *" --exclude"* | *" --iexclude"* | *" -e"* | *" -x" | *" --one-file-system") except+=(--except '*') ;;
    esac
    previous=$word
done
# The command takes only so many exceptions.
cairn offsite done "${except[@]}" || cairn offsite done --except '*'
# By tags: an incomplete snapshot must not take the place of a complete one.
# shellcheck disable=SC2086
[ -z "${KEEP:-}" ] || restic forget --host "$host" --group-by tags --prune $KEEP
[ -z "$unclear" ] || fail "the backup is complete, but the commands for a restore may fail. In offsite.env, write the values that this \
backup has used in single quotes. To see them, run: systemd-run -qP -p EnvironmentFile=/etc/cairn/offsite.env printenv$unclear"
