# An operator with sudo, who types the commands of a page of the guide. Sourced after machines.sh.
declare -A hosts_of=([servers]="n1 n2 n3" [gateways]="g1 g2") # the prompts that are not the name of a host
declare -A bookmarks                                         # the descriptor of each page's remaining steps
open_page() { # NAME
    page=$top/docs/guide/$1
    python3 "$here/guide.py" steps "$page" > "$work/steps.$1" && exec {steps}< "$work/steps.$1" || exit 1
    bookmarks[$1]=$steps
}
return_to_page() { page=$top/docs/guide/$1 steps=${bookmarks[$1]}; } # NAME: where the operator has left it
block() { python3 "$here/guide.py" steps "$page" | grep -P "^\d+\tblock\t$1"; } # BEGINNING
as_operator() { on "$1" timeout $((120 * slowness)) setpriv --reuid lab --regid lab --init-groups env HOME=/home/lab EDITOR=/usr/local/bin/fill bash -o pipefail -c "cd && $2"; }
shows() { python3 "$here/guide.py" shows "$page" "$1" < "$2" || ! cat "$2"; } # LINE-NUMBER FILE
join_line= snapshot= directory=
type_at() { # PLACE COMMAND. A failure ends the test, because the next commands build on this one
    local command=${2//LINE/$join_line} places=${hosts_of[$1]:-$1} host pid pids=() code=0
    command=${command//DIRECTORY/$directory}
    for host in $places; do
        as_operator "$host" "${command//NAME/$snapshot}" <&0 > "$work/said.$host" 2>&1 &
        pids+=($!)
    done
    for pid in "${pids[@]}"; do wait "$pid" || code=$?; done
    for host in $places; do cat "$work/said.$host"; done > "$work/said"
    [ $code = 0 ] || { tail -20 "$work/said" | sed 's/^/# /'; not_ok "$1\$ $2 (exit $code)"; exit 1; }
    join_line=$(line_of "$work/said" | grep . || echo "$join_line")
    snapshot=$(grep -oP -m1 '(/\.snap/|as in its snapshot )\K[^/]+' "$work/said" || echo "$snapshot")
}
type_until() { # [PATTERN]: up to the next command that ends so; without one, the rest of the page
    local at place text
    while IFS=$'\t' read -r -u "$steps" at place text; do
        case $place:$text in
        block:RESTIC_* | block:Subject:*) ;; # `fill` and `has_mail` take these
        "block:["*"]" | block:*" = "*) ;; # `fill` takes these lines of smb.conf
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
skip_until() { # PATTERN: up to the next command that ends so
    local text
    while IFS=$'\t' read -r -u "$steps" _ _ text; do [[ $text != *$1 ]] || return 0; done
    not_ok "${page##*/} has a command that ends with: $1"
    exit 1
}
add_operator() { # to $tree, which has sudo
    chroot "$tree" useradd -m lab && echo 'lab ALL=(ALL) NOPASSWD: ALL' > "$tree/etc/sudoers.d/lab"
}
