#!/bin/bash
# A bare Debian 12 installs Cairn over HTTP from the repository of build-repository.sh, as docs/internals/releasing.md describes.
# apt refuses the repository if it has another key or none, or if the signed list, the index or a package was changed.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0203-repository
. "$lib/debian.sh"
export GNUPGHOME=$work/gnupg
good=$work/good served=$work/served server=
trap 'kill $server 2> /dev/null; gpgconf --kill all; finish' EXIT
make_keys() {
    mkdir -m 700 "$GNUPGHOME" || return
    for owner in release stranger; do gpg --batch --passphrase '' --quick-generate-key "$owner@cairn.example" ed25519 sign || return; done
}
build_repository=(sh "$top/packaging/build-repository.sh")
check "the packages" build_packages
check "a bare Debian 12" make_tree
check "two keys" make_keys
leave_tree
[ $failed_steps -eq 0 ] || exit 1

refuse "no repository without a secret key" 1 'exactly one secret key' "${build_repository[@]}" none@cairn.example bookworm "$packages" "$good"
refuse "no repository without packages" 1 'no .deb files' "${build_repository[@]}" release@cairn.example bookworm "$M" "$good"
mkdir "$good" && echo sources > "$good/cairn.tar.xz"
for suite in bookworm trixie; do check "a repository with $suite" "${build_repository[@]}" release@cairn.example $suite "$packages" "$good"; done
verify='cd "$0" && gpgv --keyring ./cairn-archive-keyring.gpg SHA256SUMS.asc SHA256SUMS && sha256sum --check SHA256SUMS'
check "the checksums are signed and right" sh -c "$verify" "$good"
check "they cover packages and other downloads" test "$(grep -cE ' (cairn.tar.xz|pool/bookworm/cairn-tools_.*)$' "$good/SHA256SUMS")" = 2

python3 -u -m http.server --bind 127.0.0.1 --directory "$served" 0 > "$work/server.out" 2>&1 &
server=$!
wait_for 60 grep -q ' port ' "$work/server.out"
url=$(grep -om1 'http://[0-9.:]*' "$work/server.out")
cp "$good/cairn-archive-keyring.gpg" "$tree/etc/apt/keyrings/"
echo "deb [signed-by=/etc/apt/keyrings/cairn-archive-keyring.gpg] $url bookworm main" > "$tree/etc/apt/sources.list.d/cairn.list"
echo 'Acquire::http::Proxy::127.0.0.1 "DIRECT";' > "$tree/etc/apt/apt.conf.d/99direct"

serve_again() { rm -rf "$served" "$tree"/var/lib/apt/lists/127.0.0.1* "$tree"/var/lib/apt/lists/partial/* && cp -r "$good" "$served"; }
apt_install() {
    in_tree apt-get update -q -o Dir::Etc::SourceList=/dev/null -o APT::Get::List-Cleanup=0 && # make_tree has fetched Debian's lists
        in_tree env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends cairn-server cairn-client cairn-tools
}
is_refused() { # PATTERN
    apt_install > "$work/apt.out" 2>&1
    local status=$?
    cat "$work/apt.out"
    [ $status -ne 0 ] && grep -qE "$1" "$work/apt.out" && [ ! -e "$tree/usr/bin/cairn" ]
}
lists=$served/dists/bookworm

serve_again && "${build_repository[@]}" stranger@cairn.example bookworm "$packages" "$served" > /dev/null
check "apt refuses another key" is_refused NO_PUBKEY
serve_again && gpg --batch --quiet --output "$lists/Release" --decrypt "$lists/InRelease" 2> /dev/null && rm "$lists/InRelease"
check "apt refuses an unsigned repository" is_refused 'is not signed'
serve_again && sed -i 's/^Label: Cairn/Label: Other/' "$lists/InRelease"
check "apt refuses a changed InRelease" is_refused BADSIG
serve_again && sed -i 's/^Priority: optional/Priority: required/' "$lists"/main/*/Packages && gzip -9nkf "$lists"/main/*/Packages
check "apt refuses a changed index" is_refused 'Hash Sum mismatch|unexpected size'
serve_again && printf tampered | dd of="$(echo "$served"/pool/bookworm/cairn-tools_*.deb)" bs=1 seek=5000 conv=notrunc status=none
check "apt refuses a changed package" is_refused 'Hash Sum mismatch'
refuse "so do the checksums" 1 'cairn-tools.*FAILED' sh -c "$verify" "$served"
(cd "$served" && sha256sum pool/bookworm/* > SHA256SUMS)
refuse "changed checksums have a bad signature" 1 'BAD signature' sh -c "$verify" "$served"

serve_again
check "apt installs from the intact repository" apt_install
check "the programs run" in_tree sh -ec 'for program in cairn cairn-metaserver cairn-chunkserver cairn-mount; do $program --version; done'
