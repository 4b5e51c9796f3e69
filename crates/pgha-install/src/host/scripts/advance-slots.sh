#!/bin/sh
# Usage: advance-slots STATE_DIR BIN_DIR DATA_DIR
# Runs as postgres on a source's server while it follows pgha, so that its slots stay usable and retain little WAL.
set -eu
state=$1 psql=$2/psql data=$3
port=$(sed -n 4p "$data/postmaster.pid") socket=$(sed -n 5p "$data/postmaster.pid")
case $socket in /* | @* | '') ;; *) socket=$data/$socket ;; esac
export PGDATABASE=postgres PGOPTIONS='-c search_path=pg_catalog,pg_temp -c statement_timeout=0'

# Fails unless the cluster has a primary.
positions=$("$psql" -XqAtw -d "$(cat "$state/conninfo")" -c "
    SELECT coalesce(json_object_agg(slot_name, confirmed_flush_lsn), '{}') FROM pg_replication_slots
    WHERE slot_type = 'logical' AND wal_status IS DISTINCT FROM 'lost'")

sql() {
    "$psql" -XqAtw -h "${socket:-localhost}" -p "$port" -v "positions=$positions" \
        -v 'idle=pg_replication_slots WHERE pg_is_in_recovery() AND NOT active' "$@"
}

# Advancing a logical slot that the cluster lacks would skip changes in silence. A physical one is recreated to clear its xmin.
sql >/dev/null <<'SQL'
SELECT pg_drop_replication_slot(slot_name) FROM :idle AND slot_type = 'logical' AND NOT :'positions'::jsonb ? slot_name;
SELECT pg_drop_replication_slot(slot_name), pg_create_physical_replication_slot(slot_name, true)
FROM :idle AND slot_type = 'physical' AND pg_last_wal_replay_lsn() - restart_lsn > 1073741824;
SQL
# The way back replaces the former primary's invalidated slots. The other servers then get new copies from it.
if [ ! -e "$state/head" ]; then
    echo "SELECT pg_drop_replication_slot(slot_name) FROM :idle AND slot_type = 'logical' AND wal_status = 'lost'" | sql >/dev/null
fi
# A copy whose WAL is missing (58P01) can never advance.
valid="SELECT slot_name, database FROM :idle AND slot_type = 'logical' AND wal_status IS DISTINCT FROM 'lost'"
echo "$valid" | sql | while IFS='|' read -r slot PGDATABASE; do
    sql -v "slot=$slot" >/dev/null <<'SQL'
SELECT pg_replication_slot_advance(slot_name, value::pg_lsn)
FROM json_each_text(:'positions'), :idle AND slot_name = :'slot' AND key = slot_name
    AND value::pg_lsn > confirmed_flush_lsn AND pg_last_wal_replay_lsn() > confirmed_flush_lsn;
SELECT pg_drop_replication_slot(:'slot') WHERE :'SQLSTATE' = '58P01';
SQL
done
