# Builds all that a release publishes, and keeps it as the artifact "publish": the site, and below download/ the apt repository, the source
# archive, the binary tarball and the signed checksums. It uploads nothing to a web server. See docs/internals/releasing.md.
# Not tested: this workflow has never run on a forge.
name: release
on:
  push:
    tags: ['v*']
  workflow_dispatch:
permissions:
  contents: read
jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: debian:12
      options: --privileged --init # for debootstrap, which the packages for Debian 13 need
    steps:
      - name: Check that the signing key is set
        env:
          HAS_KEY: ${{ secrets.CAIRN_SIGNING_KEY != '' }}
        run: |
          [ "$HAS_KEY" = true ] && exit
          echo "::error::The secret CAIRN_SIGNING_KEY is not set, so nothing can be signed. See docs/internals/releasing.md."
          exit 1
      - run: apt-get update -q && apt-get install -y -q --no-install-recommends bzip2 ca-certificates git
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory "$PWD"
      - name: Check that the tag names this version
        if: github.ref_type == 'tag'
        run: |
          grep -qF "AC_INIT([cairn], [${GITHUB_REF_NAME#v}])" configure.ac && exit
          echo "::error::The tag $GITHUB_REF_NAME does not match the version in configure.ac."
          exit 1
      - uses: mamba-org/setup-micromamba@v2 # Debian 12 and 13 have no GCC 16
        with:
          init-shell: none
      - run: sh packaging/install-gcc.sh
      - run: sh packaging/install-packages.sh release
      - name: Build the site
        run: docs/site/build.py build/publish
      - name: Build the source archive and the binary tarball
        run: |
          ./autogen.sh
          mkdir -p build/release build/publish/download
          cd build/release
          ../../configure
          make -j"$(nproc)"
          make dist binary-tarball
          cp cairn-*.tar.xz ../publish/download
      - name: Build the packages
        run: |
          sh packaging/build-deb.sh build/bookworm
          sh packaging/build-deb.sh build/trixie trixie
      - name: Make and sign the repository and the checksums
        env:
          SIGNING_KEY: ${{ secrets.CAIRN_SIGNING_KEY }}
        run: |
          export GNUPGHOME="$(mktemp -d)"
          trap 'gpgconf --kill all; rm -rf "$GNUPGHOME"' EXIT
          printenv SIGNING_KEY | gpg --batch --import
          key=$(gpg --with-colons --list-secret-keys | awk -F: '$1 == "fpr" { print $10; exit }')
          for suite in bookworm trixie; do
            sh packaging/build-repository.sh "$key" $suite build/$suite build/publish/download
          done
      - uses: actions/upload-artifact@v4
        with:
          name: publish
          path: build/publish
          if-no-files-found: error
