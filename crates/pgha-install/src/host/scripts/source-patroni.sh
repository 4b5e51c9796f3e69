#!/bin/sh
# Usage: source-patroni.sh PROGRAM DATA_DIR
# Runs PROGRAM (source-patroni.py) as postgres, in the Python of the Patroni that manages DATA_DIR.
# Exits with 3 if no such Patroni runs.
program=$1
shift
cd /
# shellcheck disable=SC2013 # these paths have no spaces
for file in $(grep -lszxE '(.*/)?patroni(\.py)?' /proc/[0-9]*/cmdline); do
    process=${file%/cmdline}
    # Any user can start a process of that name.
    [ "$(stat -c %U "$process" 2>/dev/null)" = postgres ] || continue
    python=$(head -z -n 1 "$file" | tr -d '\0')
    case ${python##*/} in python*) ;; *) continue ;; esac
    runuser -u postgres -- "$python" -B -c "$program" "$process" "$@"
    status=$?
    [ "$status" = 3 ] || exit "$status"
done
echo "no Patroni of the user postgres manages $1" >&2
exit 3
