#!/bin/sh
# Usage: each-database.sh PSQL PORT [DATABASE] <STATEMENTS
# Runs the statements as the superuser in one database, or in each that accepts connections.
set -eu
psql=$1 port=$2 only=${3:-}
statements=$(cat)

# The options override what the owner of a database may have set for it.
run() {
    runuser -u postgres -- env PGDATABASE="$1" \
        PGOPTIONS='-c search_path=pg_catalog,pg_temp -c default_transaction_read_only=off -c statement_timeout=0 -c role=none' \
        "$psql" -XqAt -v ON_ERROR_STOP=1 -h /var/run/postgresql -p "$port"
}

cd /
# A connection limit of -2 marks a database whose DROP was interrupted.
query="select datname from pg_database where datallowconn and datconnlimit <> -2 and datname !~ '[[:cntrl:]]'"
databases=${only:-$(echo "$query" | run postgres)}
printf '%s\n' "$databases" | while IFS= read -r database; do
    printf '%s\n' "$statements" | run "$database" || {
        echo "in database $database" >&2
        exit 1
    }
done
