#!/bin/sh
# Installs the packages that are missing, by apt, dnf or pacman. Only that needs root or sudo.
#   install-packages.sh build|deb|site|release|check|kernels|mutants|full|ports
# deb: also what builds the packages; site: only what builds the documentation site; release: all that makes the files of a release;
# check, kernels, mutants, full, ports: what the checks run. The last seven need Debian 12.
# Except for the site, it then fails if the compiler, $CC or gcc, is too old. With CC=clang-22, apt installs that one.
set -eu
purpose=${1:-build}
has() { command -v "$1" > /dev/null; }
as_root() { if [ "$(id -u)" -eq 0 ]; then "$@"; else sudo "$@"; fi; }

if has apt-get; then
    wanted="gcc make pkg-config libc6-dev libfuse3-dev fuse3 libevent-dev liblmdb-dev libjansson-dev libinih-dev libisal-dev libssl-dev zlib1g-dev"
    [ "${CC:-}" != clang-22 ] || wanted="$wanted clang-22"
    is_installed() { dpkg-query -W -f='${db:Status-Status}' "$1" | grep '^installed'; }
    install() { as_root apt-get update -q && as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends "$@"; }
elif [ "$purpose" != build ]; then
    case $purpose in
    deb) echo "building the packages needs Debian; see docs/guide/install.md for other ways to install" ;;
    site | release) echo "building the site and the release files needs Debian 12" ;;
    *) echo "the checks need Debian 12; on this system run: make check" ;;
    esac >&2
    exit 1
elif has dnf; then
    wanted="gcc make diffutils gawk pkgconf-pkg-config fuse3-devel fuse3 libevent-devel lmdb-devel jansson-devel inih-devel isa-l-devel openssl-devel zlib-devel"
    is_installed() { rpm -q --whatprovides "$1"; }
    install() { as_root dnf install -y "$@"; }
elif has pacman; then
    wanted="gcc make diffutils pkgconf fuse3 libevent lmdb jansson libinih isa-l openssl zlib"
    is_installed() { pacman -T "$1"; }
    install() { as_root pacman -S --needed --noconfirm "$@"; }
else
    echo "This system has no apt, dnf or pacman, so nothing was installed. configure will report which of these are missing:"
    echo "  GCC 16 or clang 22, make, pkg-config; in a clone also autoconf and automake"
    echo "  with their headers: libfuse 3.13, OpenSSL 3, libevent 2.1, LMDB, Jansson, inih, ISA-L, zlib"
    exit 0
fi

csi="libnghttp2-dev libprotobuf-c-dev protobuf-c-compiler"
check="$csi autoconf automake libcunit1-dev acl attr libcap2-bin ccache clang-format-14 clang-tidy-22 e2fsprogs git iproute2 nftables python3
    strace procps xfsprogs btrfs-progs"
kernels="autofs busybox-static cpio cryptsetup-bin debian-archive-keyring kmod qemu-system-x86 systemd udev"
site="mandoc mkdocs mkdocs-material python3-markdown-it"
repository="apt-utils dpkg-dev gnupg"
case $purpose in
build) [ -e "$(dirname "$0")/../MANIFEST" ] || wanted="$wanted autoconf automake" ;; # the archive has its configure
deb) wanted="$wanted $csi autoconf automake build-essential debhelper dpkg-dev"; [ ! -e "$(dirname "$0")/../.git" ] || wanted="$wanted git" ;;
site) wanted=$site ;;
release) wanted="$wanted $csi $site $repository autoconf automake build-essential debhelper debootstrap git patchelf xz-utils" ;;
check) wanted="$wanted $check" ;;
kernels) wanted="$wanted $check $kernels" ;;
mutants) wanted="$wanted $check bubblewrap rsync" ;;
full | ports) wanted="$wanted $check $kernels $site $repository bc clang-22 libclang-rt-22-dev debhelper debootstrap patchelf rpm rsync sqlite3 openssl
    ansible-core openssh-client python3-grpcio
    mariadb-server postgresql chromium chromium-driver curl openapi-specification prometheus python3-jsonschema python3-selenium" ;;
*) echo "usage: install-packages.sh build|deb|site|release|check|kernels|mutants|full|ports" >&2; exit 2 ;;
esac
[ "$purpose" != ports ] || wanted="$wanted samba smbclient" # only here, because Debian starts smbd on all addresses
missing=
for package in $wanted; do
    is_installed "$package" > /dev/null 2>&1 || missing="$missing $package"
done
if [ -n "$missing" ]; then
    echo "installing:$missing"
    # shellcheck disable=SC2086
    install $missing > /dev/null || { echo "cannot install the packages; install them as root, then run this script again" >&2; exit 1; }
fi

[ "$purpose" != site ] || exit 0
compiler=${CC:-gcc}
# The same versions as in m4/compiler.m4.
printf '#if defined __clang__ ? __clang_major__ < 22 : __GNUC__ < 16\n#error\n#endif\n' | $compiler -E - > /dev/null 2>&1 && exit 0
cat >&2 << END
Cairn needs GCC 16 or later, or clang 22 or later, but $compiler is: $($compiler --version 2>&1 | sed 1q)
If you have one, name it, for example: export CC=gcc-16
On Debian 12 and 13, do one of these, and then try again:
  sudo env PATH="\$PATH" sh $(dirname "$0")/install-gcc.sh    # GCC 16; requires micromamba
  export CC=clang-22    # this script then installs Debian's package
See "Getting a compiler" in docs/guide/install.md.
END
exit 1
