# ./check.sh for each change. It needs Debian 12, root, /dev/fuse and namespaces: hence a privileged container.
name: check
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container:
      image: debian:12
      # The clusters need a real file system, not the container's overlay.
      options: --privileged --init --volume /var/tmp
    steps:
      - run: apt-get update -q && apt-get install -y -q --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory "$PWD"
      # The sanitizers of gcc 12 crash with more random bits in addresses.
      - run: echo 28 > /proc/sys/vm/mmap_rnd_bits
      - run: ./check.sh
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: check.log
          path: build/check.log
