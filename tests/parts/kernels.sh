# Tests on Debian's stock kernels, in virtual machines (docs/internals/kernels.md). Sourced by check.sh.
#
# Emulation is up to 20 times slower, so each kernel gets the tests of what differs on it. A script of tests/integration/kernels boots
# its own virtual machine. Any other test runs wholly inside one.
on_kernel() { # "VERSION..." NUMBER [SETTING...]
    local version script name command
    script=$(ls tests/integration/*/"$2"*.sh) name=$(basename "$script" .sh)
    for version in $1; do
        if [[ $script = */kernels/* ]]; then command=(tests/lib/own_network.sh env); else command=(tests/lib/vm.sh "$out/linux-$version" env); fi
        job "kernels/$version/$name" emulates 900 "build/release-tests build/linux-$version" "$(inputs_of "$release" "$script") quickstart.sh" \
            env PATH=/usr/sbin:/usr/bin "CAIRN_BUILD=$release" "CAIRN_KERNEL=$out/linux-$version" CAIRN_ENCRYPT=no "VM_SEES=$release" "${command[@]}" "${@:3}" bash "$script"
    done
}
unit_on_kernel() { # "VERSION..." PROGRAM WORD...
    local version
    for version in $1; do
        job "kernels/$version/${2##*/}" emulates 900 "build/release-tests build/linux-$version" "$release/$2 tests/lib/vm.sh" \
            env "VM_SEES=$release" tests/lib/vm.sh "$out/linux-$version" "$release/$2" "${@:3}"
    done
}
all="5.10 6.1 6.12"

if [ "$check" = soak ]; then # what does not fit into the 15 minutes of `kernels`
    on_kernel 6.1 t0054 CYCLES=100 LEADERS=1 TRANSACTIONS=15 CAIRN_SLOWNESS=2
    on_kernel "5.10 6.12" t0235
    on_kernel 6.1 t0063
    on_kernel 6.1 t0233 ROUNDS=2
    on_kernel 6.1 t0234
    on_kernel 5.10 t0238
    on_kernel 6.1 t0240
    return
fi
# All of share.py but the cases that mostly load the mount.
light=$(PYTHONPATH=tests/lib python3 -B tests/integration/sharing/share.py |
    grep -vxE '(synced_|long_)?appends|one_page|followers|many_files|busy_(readers|mappers)|scattered' | xargs)

on_kernel 6.1 t0051
on_kernel "5.10 6.12" t0051 "CASES=$light"
on_kernel "$all" t0001 SIZE_MIB=70 NAMES=500
on_kernel 6.1 t0235
on_kernel "$all" t0230
on_kernel 6.1 t0073 "CASES=a_handover_keeps_data_locks_and_orphans no_old_page_stays a_crash_tells_what_it_has_lost a_crash_fences_holders_of_locks"
on_kernel "$all" t0034
on_kernel "$all" t0035
on_kernel 6.1 t0231
on_kernel 6.1 t0232
on_kernel "$all" t0004 ROUNDS=1
on_kernel "$all" t0064
on_kernel 6.1 t0061
on_kernel 6.1 t0060
unit_on_kernel "$all" tests/unit/fuse/test-fuse
unit_on_kernel "$all" tests/unit/chunkserver/store/test-chunkserver-store store/kernel
