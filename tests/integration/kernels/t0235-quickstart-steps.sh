#!/bin/bash
# The README's first command on another kernel, with programs that were built outside: emulation would compile them for an hour.
. "$(dirname "$0")/../../lib/integration.sh"
. "$lib/in_vm.sh"

runs_quickstart() {
    local copy=/var/tmp/cairn
    mkdir -p $copy/{build/release,packaging,bin} && cp "$top/quickstart.sh" $copy && : > $copy/packaging/install-packages.sh &&
        ln -s /bin/true $copy/configure && ln -s /bin/true $copy/bin/make && ln -s "$build/tools" $copy/build/release || return
    unset CAIRN_ENCRYPT CAIRN_DEV_WEB
    check "./quickstart.sh" eval 'PATH=$copy/bin:$PATH $copy/quickstart.sh > /run/quickstart.out 2>&1 || ! cat /run/quickstart.out'
    check "what it has copied is equal" grep -x "All files match." /run/quickstart.out
    check "and the cluster is healthy again" wait_for 60 cairn health --cluster ~/cairn-dev
}

vm_begin t0235-quickstart-steps
VM_TAP='' vm_run runs_quickstart
