#!/bin/sh
# Usage: isolate.sh begin SECONDS SSH_PORT PEER...
#        isolate.sh end
# Drops all TCP traffic between this host and the peers, except SSH. The peers are elements of an nftables set with a
# timeout, so the kernel ends the isolation by itself, and a reboot does too. The empty table that remains matches nothing.
set -eu
table='inet pgha_drill'
if [ "$1" = end ]; then
    command -v nft >/dev/null || exit 0
    printf 'table %s {}\ndelete table %s\n' "$table" "$table" | nft --file -
    exit 0
fi
seconds=$2 ssh_port=$3
shift 3
addresses=
for peer; do
    found=$(getent ahostsv4 "$peer") || { echo "cannot resolve $peer" >&2; exit 1; }
    addresses="$addresses$(echo "$found" | cut -d ' ' -f 1)
"
done
elements=$(printf %s "$addresses" | sort -u | sed "s/\$/ timeout ${seconds}s/" | paste -s -d ,)
# One transaction: there is no moment at which the rules exist without their timeout.
nft --file - <<RULES
table $table {}
delete table $table
table $table {
    set peers { type ipv4_addr; flags timeout; elements = { $elements }; }
    chain input {
        type filter hook input priority -300;
        iif lo accept
        tcp dport $ssh_port accept
        ip saddr @peers meta l4proto tcp drop
    }
    chain output {
        type filter hook output priority -300;
        oif lo accept
        tcp sport $ssh_port accept
        ip daddr @peers meta l4proto tcp drop
    }
}
RULES
