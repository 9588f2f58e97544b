#!/bin/sh
# Makes a signed apt repository and signed checksums:  build-repository.sh KEY SUITE PACKAGES DIRECTORY
# KEY names one secret key of GnuPG (GNUPGHOME). PACKAGES is a directory of .deb files that were built for SUITE, such as bookworm.
# They replace that suite in DIRECTORY; other suites stay. SHA256SUMS also covers other files that are there, such as the source archive.
set -eu
fail() { echo "$1" >&2; exit 1; }
[ $# -eq 4 ] || { echo "usage: build-repository.sh KEY SUITE PACKAGES DIRECTORY" >&2; exit 2; }
key=$1 suite=$2 packages=$3 directory=$4
for tool in gpg apt-ftparchive; do
    command -v $tool > /dev/null || fail "$tool is missing; install it: sh $(dirname "$0")/install-packages.sh release"
done
case $suite in '' | *[!a-z]*) fail "\"$suite\" is not the code name of a Debian release, such as bookworm" ;; esac
ls "$packages"/*.deb > /dev/null 2>&1 || fail "$packages has no .deb files; packaging/build-deb.sh builds them"
[ "$(gpg --batch --with-colons --list-secret-keys -- "$key" 2> /dev/null | grep -c '^sec')" = 1 ] ||
    fail "\"$key\" does not name exactly one secret key; gpg --list-secret-keys shows the fingerprints"
sign() { gpg --batch --local-user "$key" --digest-algo SHA512 "$@"; }
echo | sign --clearsign > /dev/null || fail "cannot sign with the key $key; $directory is unchanged"

umask 022
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
mkdir -p "$stage/pool/$suite" "$directory/pool" "$directory/dists"
directory=$(cd "$directory" && pwd)
cp "$packages"/*.deb "$stage/pool/$suite"
cd "$stage"
# apt-ftparchive --arch goes by the name of a file, and would silently leave out a renamed one.
dpkg-name pool/"$suite"/*.deb > /dev/null 2>&1 || fail "$packages has a .deb file that is damaged, or one package twice"
architectures=$(for deb in pool/"$suite"/*.deb; do dpkg-deb --field "$deb" Architecture; done | sort -u | xargs)
for architecture in $architectures; do
    index=dists/$suite/main/binary-$architecture
    mkdir -p "$index"
    apt-ftparchive --arch "$architecture" packages "pool/$suite" > "$index/Packages"
    gzip -9nk "$index/Packages"
done
field=APT::FTPArchive::Release
apt-ftparchive -o $field::Origin=Cairn -o $field::Label=Cairn -o "$field::Suite=$suite" -o "$field::Codename=$suite" \
    -o $field::Components=main -o "$field::Architectures=$architectures" release "dists/$suite" > Release
sign --clearsign < Release > "dists/$suite/InRelease"
for part in pool dists; do rm -rf "${directory:?}/$part/$suite"; mv "$part/$suite" "$directory/$part/"; done

cd "$directory"
gpg --batch --export-options export-minimal --export -- "$key" > cairn-archive-keyring.gpg
find . -type f ! -path './dists/*' ! -name 'SHA256SUMS*' -printf '%P\0' | LC_ALL=C sort -z | xargs -0 sha256sum > "$stage/sums"
cp "$stage/sums" SHA256SUMS
sign --armor --detach-sign < SHA256SUMS > SHA256SUMS.asc
echo "$directory"
