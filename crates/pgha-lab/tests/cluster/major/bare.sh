#!/bin/bash
# Prints the seconds that a plain `pg_upgrade --link` takes on a copy of the local server. Runs as postgres.
set -euo pipefail
old=/usr/lib/postgresql/15/bin new=/usr/lib/postgresql/17/bin
work=$(mktemp --directory --tmpdir=/var/lib/postgresql)
trap 'rm -rf "$work"; sync' EXIT
cd "$work"
{
    # The cluster is idle, so the copy only needs crash recovery.
    psql --command=CHECKPOINT
    cp --archive /var/lib/postgresql/15/pgha old
    cp --archive /srv/cold cold
    ln --symbolic --force --no-dereference "$work/cold" old/pg_tblspc/*
    rm --recursive --force old/postmaster.pid old/pg_replslot/*
    echo "max_locks_per_transaction = 256" | tee old/postgresql.conf > old/postgresql.auto.conf
    echo 'local all all trust' > old/pg_hba.conf
    "$old/pg_ctl" --pgdata=old --log=log --timeout=600 --options="-h '' -k $work" start
    "$old/pg_ctl" --pgdata=old --timeout=600 stop
    "$new/initdb" --pgdata=new --data-checksums --locale=en_US.UTF-8
} >&2
TIMEFORMAT=%R
{ time "$new/pg_upgrade" --link --old-bindir="$old" --old-datadir=old --new-datadir=new >&3 2>&3; } 3>&2 2>&1
