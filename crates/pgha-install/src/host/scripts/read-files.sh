#!/bin/sh
# Usage: read-files.sh PATH...
# Prints a line for each file that exists: its path, a tab, and its content in Base64.
set -eu
for path; do
    [ -f "$path" ] || continue
    printf '%s\t' "$path"
    base64 -w0 "$path"
    echo
done
