#!/bin/sh
# Usage: check-source.sh PSQL CONNINFO
# Logs in to the primary of an external source. Reads the password, and then any CA certificates, from standard input.
# Prints lines of a key and a value. Fails only if a replication connection does.
set -eu
psql=$1 conninfo=$2
IFS= read -r PGPASSWORD
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
export LC_ALL=C PGPASSWORD PGCONNECT_TIMEOUT=10 PGTARGETSESSIONATTRS=primary PGSSLROOTCERT="$directory/ca.crt"
cat >"$PGSSLROOTCERT"
[ -s "$PGSSLROOTCERT" ] || rm "$PGSSLROOTCERT"

query() {
    "$psql" -XAtqw -d "$conninfo $1" -c "$2"
}

version=$(query replication=true 'SHOW server_version_num')
echo "version $version"
# Before libpq 16, only the refusal of channel binding shows which authentication the server has requested.
case $(query 'replication=true channel_binding=require' 'SHOW server_version_num' 2>&1) in
*"not supported by server's authentication request"*) echo 'scram f' ;;
*'authenticated client without channel binding'*) ;;
*) echo 'scram t' ;;
esac
query dbname=postgres "SELECT pg_catalog.concat('superuser ', EXISTS (
    SELECT FROM pg_catalog.pg_roles WHERE rolname = 'postgres' AND rolsuper AND rolcanlogin))" || true
