#!/bin/sh
# Usage: delete-data.sh DIRECTORY...
# Deletes each directory with its content. A mount point is only emptied.
for path; do
    if [ -d "$path" ]; then
        find -H "$path" -xdev -mindepth 1 -delete
        rmdir "$path" 2>/dev/null || true
    fi
done
