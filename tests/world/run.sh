#!/bin/sh
# Runs a program of the world, or says why its build does not have it:  run.sh BUILD PROGRAM [ARGUMENT...]
if grep -qxF 'S["HAVE_WORLD_TRUE"]="#"' "$1/config.status"; then
    echo "ok ${2##*/} # skipped: the world needs liblmdb.a and libinih.a, and configure has not found them"
    exit 0
fi
program=$1/$2
shift 2
exec "$program" "$@"
