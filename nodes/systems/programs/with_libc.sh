#!/bin/sh
# Usage: with_libc.sh FOLDER PROGRAM [ARGUMENT...]
#
# Runs a program of a release with the C library in the release's folder, if that has one. The packages of a new suite of
# Debian need a newer one than many machines have.
folder=$1
program=$2
shift 2

for loader in "$folder"/usr/lib/*/ld-linux-*.so.?; do
    if [ -n "$folder" ] && [ -x "$loader" ]; then
        exec "$loader" --library-path "${loader%/*}" "$(command -v "$program")" "$@"
    fi
done

exec "$program" "$@"
