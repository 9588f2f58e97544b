# ./check.sh for each change, `soak` each night, and `ports` each week.
# They need Debian 12, root, /dev/fuse and namespaces: hence a privileged container.
name: check
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 1 * * *'
    - cron: '17 9 * * 0'
  workflow_dispatch:
    inputs:
      check:
        type: choice
        options: [full, release, ports, soak]
permissions:
  contents: read
env:
  CHECK: ${{ inputs.check || (github.event.schedule == '17 1 * * *' && 'soak') || (github.event.schedule && 'ports') || '' }}
jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ (github.event_name == 'push' || github.event_name == 'pull_request') && 30 || 360 }}
    container:
      image: debian:12
      # The clusters need a real file system, not the container's overlay.
      options: --privileged --init --volume /var/tmp
    steps:
      - run: apt-get update -q && apt-get install -y -q --no-install-recommends bzip2 ca-certificates git
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
      - run: git config --global --add safe.directory "$PWD"
      # ThreadSanitizer does not support more random bits in addresses.
      - run: echo 28 > /proc/sys/vm/mmap_rnd_bits
      # Debian 12 has no GCC 16. Also, three linters, the rclone of t0146 and the Kubernetes of t0237 come from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: sh packaging/install-gcc.sh
      # `release` needs the record of a recent `soak`. And one night is too short for all jobs of `soak`: the record lets the next night
      # begin with those that have waited longest.
      - if: env.CHECK == 'soak' || env.CHECK == 'release'
        uses: actions/cache/restore@v4
        with:
          path: build/soak-record.json
          key: soak-${{ github.run_id }}
          restore-keys: soak-
      - if: env.CHECK != 'soak'
        run: ./check.sh $CHECK
      - if: github.event_name == 'pull_request'
        run: BASE=${{ github.event.pull_request.base.sha }} ./check.sh commits

      # Each night has new seeds, also without a new commit. Status 3: nothing has failed, but some jobs have not begun.
      - if: env.CHECK == 'soak'
        run: MINUTES=240 FIRST_SEED=$((GITHUB_RUN_NUMBER * 1000)) ./check.sh soak || [ $? = 3 ]
      - if: always() && env.CHECK == 'soak'
        uses: actions/cache/save@v4
        with:
          path: build/soak-record.json
          key: soak-${{ github.run_id }}

      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: |
            build/check.log
            build/failures
            /var/tmp/cairn-*/**/*log
