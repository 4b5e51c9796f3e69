#!/bin/sh
# Writes postgresql-15.tsv: what pg_settings of a fresh PostgreSQL 15 with its own extensions says. Run it as any user but root.
set -eu
bin=${1:-/usr/lib/postgresql/15/bin}
here=$(cd "$(dirname "$0")" && pwd)
dir=$(mktemp -d)
trap '"$bin/pg_ctl" -D "$dir/data" -m immediate stop >/dev/null 2>&1 || true; rm -rf "$dir"' EXIT
"$bin/initdb" -D "$dir/data" -A trust --no-sync >/dev/null
libraries=auth_delay,auto_explain,basebackup_to_shell,basic_archive,passwordcheck,pg_prewarm,pg_stat_statements,pg_trgm,plpgsql,postgres_fdw
"$bin/pg_ctl" -D "$dir/data" -l "$dir/log" -w start >/dev/null \
  -o "-c listen_addresses= -c unix_socket_directories=$dir -c shared_preload_libraries=$libraries"
{
  printf '# name, type, unit, context, least, greatest, words; written by postgresql-15.sh\n'
  "$bin/psql" -h "$dir" -d postgres -XAt -F "$(printf '\t')" -c "
    SELECT name, vartype, coalesce(unit, ''), context, coalesce(min_val, ''), coalesce(max_val, ''),
           coalesce(array_to_string(enumvals, ','), '')
      FROM pg_settings ORDER BY lower(name) COLLATE \"C\""
} > "$dir/tsv"
cat "$dir/tsv" > "${2:-$here/postgresql-15.tsv}"
