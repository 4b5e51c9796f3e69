#!/bin/sh
# Usage: sync-count.sh raise PGHACTL SECONDS PREVIOUS NEW
#        sync-count.sh restore
# Changes synchronous_node_count for a while. A transient timer, which is armed first, sets the previous value again.
set -eu
unit=pgha-drill-restore
if [ "$1" = raise ]; then
    systemd-run --quiet --collect --unit="$unit" --on-active="$3" --timer-property=AccuracySec=1s \
        --property=Type=oneshot --property=Restart=on-failure --property=RestartSec=3 \
        "$2" config set "synchronous_node_count=$4"
    "$2" config set "synchronous_node_count=$5"
elif systemctl is-active --quiet "$unit.timer"; then
    systemctl start "$unit.service"
    # If the timer has elapsed meanwhile, it is gone.
    systemctl stop "$unit.timer" 2>/dev/null || true
fi
