#!/bin/bash
# Usage: relay.sh PORT
# Connects standard input and output to a port on the loopback interface, until either side closes. Prints "ready" first.
# Exits with 7 if nothing listens, and with 28 after 2 s without a connection: the backlog of a hung agent fills up.
# This works where sshd forbids TCP forwarding, and needs only essential packages.
trap 'exit 28' ALRM
{ sleep 2; kill -ALRM $$; } </dev/null >/dev/null 2>&1 &
timer=$!
{ exec 3<>"/dev/tcp/127.0.0.1/$1"; } 2>/dev/null || { kill "$timer" 2>/dev/null; exit 7; }
trap '' ALRM
kill "$timer" 2>/dev/null
wait "$timer" 2>/dev/null
echo ready
cat <&3 &
responses=$!
# Without the explicit redirection, a background job would read /dev/null.
cat <&0 >&3 &
requests=$!
wait -n
kill "$responses" "$requests" 2>/dev/null
exit 0
