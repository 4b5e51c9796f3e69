#!/bin/sh
# Usage: open-ports.sh ADDRESS PORT...
# Prints the ports that accept a connection.
address=$1
shift
for port; do
    # shellcheck disable=SC2016 # bash expands them
    timeout 3 bash --norc -c 'exec 3<>"/dev/tcp/$0/$1" && echo "$1"' "$address" "$port" 2>/dev/null </dev/null &
done
wait
