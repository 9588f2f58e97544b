#!/bin/sh
# What an install needs besides its files. `make install`, the binary tarball and the rpm run it as root. It can be run again.
#   setup add       the user, the timers, and links to the helpers of mount(8), which looks only in /sbin
#   setup restart   after an upgrade: running daemons and mounts change to the installed programs
#   setup remove    stops the services, and removes the links. Data, configuration and the user stay
set -eu
PATH=$PATH:/usr/sbin:/sbin
helpers="mount.cairn mount.fuse.cairn umount.fuse.cairn"
daemons="cairn-metaserver.service cairn-chunkserver.service cairn-web.service cairn-alert.service cairn-mirror.service"
[ ! -e "@sbindir@/cairn-csi" ] || daemons="$daemons cairn-csi.service"
timers="cairn-backup.timer cairn-check.timer" # their services do nothing before the machine has joined a cluster
has() { command -v "$1" > /dev/null; }
runs_systemd() { [ -d /run/systemd/system ]; }

add_user() {
    if has systemd-sysusers; then
        systemd-sysusers "@sysusersdir@/cairn.conf"
    elif has useradd; then
        useradd --system --user-group --home-dir /var/lib/cairn --shell /bin/false cairn
    else
        addgroup -S cairn && adduser -S -H -h /var/lib/cairn -G cairn cairn # BusyBox
    fi
}

link_helper() {
    if [ "$(readlink -f "/sbin/$1")" = "$(readlink -f "@sbindir@/$1")" ]; then
        return
    elif [ -e "/sbin/$1" ]; then
        echo "/sbin/$1 belongs to another installation of Cairn; remove that installation, then run: $0 add" >&2
        exit 1
    fi
    ln -sf "@sbindir@/$1" "/sbin/$1"
}

# A running server whose configuration the installed program refuses would not start again, so it is left alone.
restart_daemons() {
    for daemon in $daemons; do
        role=${daemon#cairn-} && role=${role%.service}
        case $role in metaserver | chunkserver)
            if systemctl --quiet is-active "$daemon" && [ -e "/etc/cairn/$role.conf" ] &&
                ! "@sbindir@/cairn-$role" --config "/etc/cairn/$role.conf" --check-config; then
                echo "cairn-$role still runs the old release. Correct /etc/cairn/$role.conf, then run: $0 restart" >&2
                continue
            fi ;;
        esac
        set -- "$@" "$daemon"
    done
    systemctl try-restart "$@"
}

# shellcheck disable=SC2086
case ${1:-} in
add)
    id cairn > /dev/null 2>&1 || add_user
    for helper in $helpers; do link_helper "$helper"; done
    if runs_systemd; then systemctl daemon-reload; fi
    for timer in $timers; do
        has systemctl && [ "$(systemctl is-enabled $timer)" = disabled ] || continue # the operator may have masked it
        systemctl --quiet enable $timer
        if runs_systemd; then systemctl start $timer; fi
    done
    ;;
restart)
    if runs_systemd; then restart_daemons; else echo "systemd is not running, so restart the Cairn daemons manually."; fi
    # A mount that the cluster refuses may never answer.
    timeout 120 "@sbindir@/cairn-mount" --replace || true
    ;;
remove)
    timers="$timers cairn-offsite.timer" daemons="cairn-gateway.service $daemons"
    if runs_systemd; then systemctl stop $daemons $timers; fi
    if has systemctl; then systemctl --quiet disable $daemons $timers; fi
    for helper in $helpers; do
        [ "$(readlink "/sbin/$helper")" != "@sbindir@/$helper" ] || rm "/sbin/$helper"
    done
    ;;
*) echo "usage: $0 add|restart|remove" >&2; exit 2 ;;
esac
