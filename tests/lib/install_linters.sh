#!/bin/sh
# Installs the linters that Debian 12 lacks, or has in old releases, from conda-forge:  install_linters.sh DIRECTORY
# A new release of a linter has new rules, so the releases are named.
set -eu
wanted="ruff=0.16 shellcheck=0.11 mypy=2.3"
if ! grep -qsxF "$wanted" "$1/wanted"; then
    command -v micromamba > /dev/null || { echo "ok build/linters # skipped: micromamba is not in PATH"; exit 0; }
    rm -rf "$1"
    # shellcheck disable=SC2086 # several packages
    micromamba create -q -y -p "$1" --override-channels -c conda-forge $wanted
    echo "$wanted" > "$1/wanted"
fi
echo "ok build/linters: $wanted"
