#!/bin/sh
# Usage: prepare-copy.sh WORKER_UNIT STOPPED_UNIT COMMAND...
# Runs the command that requests a restored copy, starts the unit that does the work, and prints the command's answer.
# STOPPED_UNIT, unless it is empty, is stopped first, and started again if the request is refused.
# The answer is printed last, so that a lost connection cannot end the script halfway.
worker=$1 stopped=$2
shift 2
if [ -n "$stopped" ]; then
    systemctl stop "$stopped" || exit
fi
if answer=$("$@"); then
    systemctl start "$worker" || exit
elif [ -n "$stopped" ]; then
    systemctl start "$stopped"
fi
printf '%s\n' "$answer"
