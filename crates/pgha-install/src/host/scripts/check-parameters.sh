#!/bin/sh
# Usage: check-parameters.sh POSTGRES_BINARY PARAMETER...
# Fails at the first parameter that this PostgreSQL does not know.
postgres=$1
shift
for name; do
    if ! "$postgres" -C "$name" -D / --config-file=/dev/null >/dev/null 2>&1 </dev/null; then
        echo "postgres.parameters.$name: the PostgreSQL of this host has no such parameter; correct or remove it in the inventory" >&2
        exit 1
    fi
done
