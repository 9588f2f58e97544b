#!/bin/bash
# Downloads one of Debian's stock kernels for vm.sh, unless it is there:  vm_kernel.sh 5.10|6.1|6.12 DIRECTORY
# It installs nothing, and leaves the package lists of this machine alone. It needs a mirror of Debian (DEBIAN_MIRROR).
set -eu
PATH=$PATH:/usr/sbin
directory=$(realpath -m "$2")
case $1 in
5.10) suite=bullseye ;;
6.1) suite=bookworm ;;
6.12) suite=trixie ;;
*) echo "vm_kernel.sh: no release of Debian has Linux $1; choose 5.10, 6.1 or 6.12" >&2; exit 2 ;;
esac

if [ ! -d "$directory" ]; then
    mkdir -p "${directory%/*}"
    cd "$(mktemp -d "$directory.XXXXXX")"
    trap 'rm -rf "$PWD"' EXIT
    mkdir -p {lists,cache}/partial
    echo "deb [arch=amd64] ${DEBIAN_MIRROR:-http://deb.debian.org/debian} $suite main" > sources.list
    apt=(-qq -o "Dir::Etc::SourceList=$PWD/sources.list" -o Dir::Etc::SourceParts=- -o "Dir::State::Lists=$PWD/lists"
        -o Dir::State::Status=/dev/null -o "Dir::Cache=$PWD/cache" -o Acquire::Languages=none -o APT::Sandbox::User=root)
    apt-get "${apt[@]}" update
    apt-get "${apt[@]}" download "$(apt-cache "${apt[@]}" show linux-image-amd64:amd64 | sed -n 's/^Depends: \([^ ]*\).*/\1:amd64/p')"
    dpkg -x linux-image-*.deb kernel
    [ -e kernel/lib ] || ln -s usr/lib kernel/lib
    depmod -b kernel "$(ls kernel/lib/modules)"
    mv -T kernel "$directory"
fi
echo "ok build/linux-$1: $(ls "$directory/lib/modules")"
