#!/bin/sh
# Usage: source-sql.sh DATA_DIR DATABASE <STATEMENTS
# Runs the statements as postgres in the server that runs on DATA_DIR, and never in another one on the same port.
set -eu
cd -- "$1"
pid=$(head -n 1 postmaster.pid 2>/dev/null) || pid=
if ! runuser -u postgres -- test "/proc/${pid:-0}/cwd" -ef .; then
    echo "no PostgreSQL of the user postgres runs on $1" >&2
    exit 1
fi
sockets=$(sed -n 5p postmaster.pid)
case $sockets in
/* | @*) ;;
*) sockets=$PWD/$sockets ;;
esac
# The options override what is set for the database or the role, and keep password verifiers out of the log.
options='-c search_path=pg_catalog,pg_temp -c default_transaction_read_only=off -c statement_timeout=0 -c role=none
-c standard_conforming_strings=on -c log_statement=none -c log_min_duration_statement=-1 -c log_min_error_statement=panic'
exec runuser -u postgres -- env PGDATABASE="$2" PGOPTIONS="$options" PGCLIENTENCODING=UTF8 PGCONNECT_TIMEOUT=10 \
    PGAPPNAME=pgha-install "/usr/lib/postgresql/$(cat PG_VERSION)/bin/psql" -XqAtw -v ON_ERROR_STOP=1 -v VERBOSITY=terse \
    -U postgres -h "$sockets" -p "$(sed -n 4p postmaster.pid)"
