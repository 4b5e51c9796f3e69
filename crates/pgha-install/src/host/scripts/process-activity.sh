#!/bin/sh
# Usage: process-activity.sh NAME=VALUE
# Prints the I/O counters and the CPU ticks of all processes that have this variable in their environment.
grep -lsxzF "$1" /proc/[0-9]*/environ | while read -r file; do
    cat "${file%/*}/io"
    sed 's/.*) //' "${file%/*}/stat" | cut -d ' ' -f 12-15
done 2>/dev/null
