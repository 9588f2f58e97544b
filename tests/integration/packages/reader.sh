# An operator with sudo, who types the commands of a page of the guide. Sourced after machines.sh.
open_page() { page=$top/docs/guide/$1 && python3 "$here/guide.py" steps "$page" > "$work/steps" && exec {steps}< "$work/steps" || exit 1; }
as_operator() { on "$1" timeout 120 setpriv --reuid lab --regid lab --init-groups env HOME=/home/lab EDITOR=/usr/local/bin/fill bash -o pipefail -c "cd && $2"; }
shows() { python3 "$here/guide.py" shows "$page" "$1" < "$2" || ! cat "$2"; } # LINE-NUMBER FILE
join_line= snapshot=
type_at() { # PLACE COMMAND. A failure ends the test, because the next commands build on this one
    local command=${2//LINE/$join_line} host pid pids=() code=0
    for host in ${1/servers/n1 n2 n3}; do
        as_operator "$host" "${command//NAME/$snapshot}" > "$work/said.$host" 2>&1 &
        pids+=($!)
    done
    for pid in "${pids[@]}"; do wait "$pid" || code=$?; done
    for host in ${1/servers/n1 n2 n3}; do cat "$work/said.$host"; done > "$work/said"
    [ $code = 0 ] || { tail -20 "$work/said" | sed 's/^/# /'; not_ok "$1\$ $2 (exit $code)"; exit 1; }
    join_line=$(line_of "$work/said" | grep . || echo "$join_line")
    snapshot=$(grep -oP -m1 '(/\.snap/|as in its snapshot )\K[^/]+' "$work/said" || echo "$snapshot")
}
type_until() { # [PATTERN]: up to the next command that ends so; without one, the rest of the page
    local at place text
    while IFS=$'\t' read -r -u "$steps" at place text; do
        case $place:$text in
        block:RESTIC_* | block:Subject:*) ;; # `fill` and `has_mail` take these
        "prose:ssh -L "* | "prose:rsync -aHAXS") ;; # NOT run: one needs a desktop, the other is only a part of a command
        "prose:sudo install -d "*) ;; # NOT run: it is for LDAP, in place of useradd
        "prose:sudo apt remove "*) type_at n3 "echo y | $text" && ok "n3\$ $text" ;;
        block:* | prose:*) not_ok "the test knows what to do with line $at: $text" ;;
        *) type_at "$place" "$text"; check "$place\$ $text" shows "$at" "$work/said" ;;
        esac
        [[ $# = 0 || $text != *$1 ]] || return 0
    done
    [ $# = 0 ] || { not_ok "${page##*/} has a command that ends with: $1"; exit 1; }
}
add_operator() { # to $tree, which has sudo
    chroot "$tree" useradd -m lab && echo 'lab ALL=(ALL) NOPASSWD: ALL' > "$tree/etc/sudoers.d/lab"
}
