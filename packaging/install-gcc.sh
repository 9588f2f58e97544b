#!/bin/sh
# Installs GCC 16 from conda-forge, for a system that has no package of it:  install-gcc.sh [ROOT]
# It needs root and micromamba. ROOT is the top directory of another system, such as one that debootstrap has made.
# gcc, cc and gcov in /usr/local/bin then come before the system's own. They use the system's headers and libraries.
set -eu
root=$(realpath "${1:-/}") prefix=/usr/local/lib/gcc-16
tools=$prefix/bin/$(uname -m)-conda-linux-gnu
fail() { echo "install-gcc.sh: $*" >&2; exit 1; }
case $(uname -m) in
x86_64) platform=linux-64 ;;
*) platform=linux-$(uname -m) ;;
esac
command -v micromamba > /dev/null || fail 'micromamba is not in PATH; install it, or see "Getting a compiler" in docs/guide/install.md for other ways'
[ "$(id -u)" -eq 0 ] || fail "this needs root; run: sudo env PATH=\"\$PATH\" sh $0 $*"
for name in gcc cc gcov; do
    file=${root%/}/usr/local/bin/$name
    [ ! -e "$file" ] || grep -qF $prefix "$file" || fail "$file belongs to another compiler; use that one, or remove it"
done

umask 022
downloads=$(mktemp -d)
trap 'rm -rf "$downloads"' EXIT
# The dependencies are named, to leave out the old C library of conda-forge. GCC needs an assembler as new as it is itself.
micromamba create -q -y -r "$downloads" -p "${root%/}$prefix" --relocate-prefix $prefix --override-channels -c conda-forge --no-deps \
    "gcc_impl_$platform=16" "libgcc-devel_$platform=16" libgcc=16 libstdcxx=16 libsanitizer=16 "binutils_impl_$platform" "ld_impl_$platform"
# This file would make each program search the compiler's directory for libraries. Only one with a sanitizer needs that.
rm "${root%/}$prefix"/lib/gcc/*/*/specs

mkdir -p "$root/usr/local/bin"
cd "$root/usr/local/bin"
cat > gcc << END
#!/bin/sh
case "\$*" in *-fsanitize=*) set -- -Wl,-rpath,$prefix/lib "\$@" ;; esac
exec $tools-gcc --sysroot=/ "\$@"
END
printf '#!/bin/sh\nexec %s "$@"\n' "$tools-gcov" > gcov
chmod 755 gcc gcov
ln -sf gcc cc
