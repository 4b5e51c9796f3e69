#!/bin/sh
# Cleans up after a test process that was killed: waits until standard input is closed, then kills what that process has started.
#
# usage: sh -c "$(cat reaper.sh)" reaper MARK DIRECTORY
# MARK is an entry in the environment of those processes. PostgreSQL's children overwrite their environment with their title, so
# they are found by their user and their working directory.
trap '' HUP INT TERM
read -r _
# An agent can start a process before it is killed, so repeat until none is left.
for _ in $(seq 100); do
    pids=$({
        grep --files-with-matches --null-data --line-regexp --fixed-strings "$1" /proc/[0-9]*/environ
        find /proc/[0-9]*/cwd -maxdepth 0 -user postgres -lname "$2/*"
    } | cut -d / -f 3)
    [ -n "$pids" ] || break
    echo "$pids" | xargs kill -KILL
    sleep 0.1
done
rm -rf --one-file-system "$2"
