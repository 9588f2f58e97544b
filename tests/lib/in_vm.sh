# Lets a script run some of its functions in a virtual machine with another kernel, while its servers run outside at full speed.
# Source it after integration.sh, in a network of the script's own. The script runs on both sides, so it has this order:
#
#   its functions
#   vm_begin NAME       in place of `begin`. In the virtual machine it runs the function that `vm_run` has named, and exits
#   its steps outside:  cluster_up, vm_run FUNCTION, ...
#
# Both sides have the same $work, $D and $M, and only $work is shared. The virtual machine is 10.77.0.2, this machine is 10.77.0.1,
# and the 127.0.0.1 of the virtual machine is this machine's. CAIRN_KERNEL is a directory of vm_kernel.sh.
kernel=${CAIRN_KERNEL:-$top/build/linux-6.1}
export CAIRN_ENCRYPT=no # emulated AES is slow
PATH=$build/tools:$build/fuse:$PATH:/usr/sbin

vm_begin() { # NAME
    if [ -z "${vm_function:-}" ]; then
        begin "$1"
        chmod 755 "$work"
        return
    fi
    D=$work/cluster M=$work/mnt
    if [ "$VM_TAP" = vm0 ]; then
        sysctl -qw net.ipv4.conf.eth0.route_localnet=1
        ip -batch - <<< "address del 127.0.0.1/8 dev lo
            address add 127.0.0.2/32 dev lo
            address add 10.77.0.2/24 dev eth0
            link set eth0 up
            route add 127.0.0.1 via 10.77.0.1 src 10.77.0.2"
    fi
    step_output=/run/step.out
    sysctl -qw 'kernel.core_pattern=|/usr/bin/touch /run/crashed.%e'
    $vm_function
    ! compgen -G '/run/crashed.cairn*' || not_ok "no program of Cairn crashes"
    exit $((failed_steps > 0))
}

# vm_start FUNCTION [WORD...]: it runs in the background until vm_wait. The settings of vm.sh apply. With an empty VM_TAP, the virtual
# machine has no network. With another device, it is for FUNCTION to set up eth0.
vm_start() {
    local tap=${VM_TAP-vm0}
    if [ "$tap" = vm0 ] && ! ip link show vm0 > /dev/null 2>&1; then
        [ "$(ip -o link | grep -c ',UP')" -le 1 ] || { not_ok "it has a network of its own (tests/lib/own_network.sh)"; exit 1; }
        ip tuntap add vm0 mode tap && ip address add 10.77.0.1/24 dev vm0 && ip link set vm0 up && sysctl -qw net.ipv4.conf.vm0.route_localnet=1
    fi
    vm_function="$*" work=$work test_name=$test_name VM_TAP=$tap VM_SHARE=$work VM_SEES="$top ${VM_SEES:-}" \
        VM_KEEP="vm_function work test_name VM_TAP ${VM_KEEP:-}" "$lib/vm.sh" "$kernel" bash "$here/${0##*/}" &
    vm=$!
}
# Its steps have printed their own lines.
vm_wait() {
    wait $vm
    case $? in
    0) ;;
    1) failed_steps=$((failed_steps + 1)) ;;
    *) not_ok "the virtual machine runs to its end" ;;
    esac
}
vm_run() { vm_start "$@"; vm_wait; }
vm_cut_power() { kill -9 "$(cat "$work/qemu.pid")"; wait $vm 2> /dev/null; }

# The two sides signal to each other.
tell() { : > "$work/told-$1"; } # WORD
hear() { # WORD: outside, it fails if the virtual machine ends first
    until [ -e "$work/told-$1" ]; do
        [ -n "${vm_function:-}" ] || kill -0 $vm 2> /dev/null || return
        sleep 0.2
    done
    rm "$work/told-$1"
}

# In the virtual machine: what the package and `cairn join` would install.
vm_install_client() {
    mkdir -p /etc/cairn /mnt/cairn && cp "$D"/{key,metaservers} /etc/cairn &&
        cp "$top"/fuse/{mount.cairn,umount.fuse.cairn} "$build/fuse/cairn-mount" /usr/sbin
}
