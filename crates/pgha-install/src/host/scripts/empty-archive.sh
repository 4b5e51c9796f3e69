#!/bin/sh
# Usage: empty-archive.sh DIRECTORY
# Fails if the directory has WAL or history files. It is read as postgres if an NFS server squashes root.
set -eu
cd /
[ -e "$1" ] || exit 0
names=$(ls -- "$1/" 2>/dev/null || runuser -u postgres -- ls -- "$1/")
if printf '%s\n' "$names" | grep -Eq '^[0-9A-F]{8}'; then
    echo "$1 already has WAL, but an adoption needs an archive of its own: choose another archive.path" >&2
    exit 1
fi
