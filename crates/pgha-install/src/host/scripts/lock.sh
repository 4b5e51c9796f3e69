#!/bin/sh
# Usage: lock.sh RUN_LOCK STEP_LOCK OWNER RUN_ID
# Takes the installer's lock, prints "held", and keeps the lock until standard input ends.
# Exits with 75 if another run has the lock, and with 76 if a step of an interrupted run is still running.
# RUN_LOCK has a line about its holder, then the IDs of the last runs that took it, newest first.
lock=$1 step=$2 owner=$3 id=$4
# No run reads that line between another's taking the lock and writing it.
exec 8>>"$lock.entry" 9<>"$lock"
flock 8
if ! flock -n 9; then
    read -r pid since holder <"$lock"
    echo "another run is in progress: $holder has held $lock for $(($(date +%s) - since)) s (process $pid)" >&2
    exit 75
fi
# A step takes its lock and then reads the IDs. With the opposite order here, one of the two always sees the other.
earlier=$(sed "1d; /^$id\$/d; 100q" "$lock")
printf '%s\n' "$$ $(date +%s) $owner" "$id" "$earlier" >"$lock"
exec 8>&-
if ! flock -n "$step" true; then
    case $(cat "$step") in
    "moving ZooKeeper's leader") echo "the agent is moving ZooKeeper's leader to another host" >&2 ;;
    *) echo "a step of an interrupted run is still running: $(cat "$step")" >&2 ;;
    esac
    exit 76
fi
echo held
exec cat >/dev/null
