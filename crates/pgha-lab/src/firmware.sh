#!/bin/sh
# Runs a container, and starts it again after each reboot: with --keep-unit, systemd-nspawn leaves that to its caller.
#
# Usage: firmware.sh NETNS KEPT_TABLE CGROUP_DIRECTORIES COMMAND...
set -u
netns=$1 kept=$2 cgroups=$3
shift 3
rebooted=133

boot=0
while :; do
    # A new cgroup for each boot: one that has delegated controllers to the previous systemd accepts no process.
    boot=$((boot + 1))
    (
        for cgroup in $cgroups; do
            mkdir "$cgroup/boot$boot" && echo 0 >"$cgroup/boot$boot/cgroup.procs" || exit
        done
        exec "$@"
    )
    status=$?
    [ "$status" = "$rebooted" ] || exit "$status"

    # The network namespace survives, but the host's firewall must not. The lab's own rules stand for the network, and stay.
    nsenter --net="$netns" /usr/sbin/nft list tables | while read -r _ family name; do
        [ "$family $name" = "$kept" ] || nsenter --net="$netns" /usr/sbin/nft delete table "$family" "$name"
    done
done
