#!/bin/sh
# Usage: lock.sh RUN_LOCK STEP_LOCK OWNER
# Takes the installer's lock, prints "held", and keeps the lock until standard input ends.
# Exits with 75 if another run has the lock, and with 76 if a step of an interrupted run is still running.
lock=$1 step=$2 owner=$3
exec 9<>"$lock"
if ! flock -n 9; then
    read -r pid since holder <"$lock"
    echo "another run is in progress: $holder has held $lock for $(($(date +%s) - since)) s (process $pid)" >&2
    exit 75
fi
if ! flock -n "$step" true; then
    case $(cat "$step") in
    "moving ZooKeeper's leader") echo "the agent is moving ZooKeeper's leader to another host" >&2 ;;
    *) echo "a step of an interrupted run is still running: $(cat "$step")" >&2 ;;
    esac
    exit 76
fi
echo "$$ $(date +%s) $owner" >"$lock"
echo held
exec cat >/dev/null
