# Prints what is true of this host, one fact per line, fields parted by tabs. Changes nothing. The installer puts
# `files`, `shown`, `units`, `packages`, `users`, `parameters`, `port`, `bin`, `data`, `lookup`, `conffiles`, `disks`, `certificates` and
# `peer_certificates` in front, and `stanza`, `virtual_ip`, `ipv6_peer`, `peer_names`, `client_ports`, `servers` and `find_programs`.
# The facts of packages follow it.
# shellcheck shell=sh disable=SC1091,SC2086,SC2154 # those variables are lists of words
export LC_ALL=C TZ=UTC PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
tab=$(printf '\t')
say() { first=$1; shift; printf '%s' "$first"; for field; do printf '\t%s' "$field"; done; printf '\n'; }

say clock "$(date +%s%N)"
# Waits for a move of ZooKeeper's leader and prevents a new one: a read-only run would take that restart for drift.
step_down=/usr/local/lib/pgha/zookeeper-step-down # until the host is upgraded from 1.0.0
[ -r $step_down ] || step_down=/etc/systemd/system/pgha-zookeeper-step-down.service
if [ -r $step_down ]; then
    exec 8<$step_down
    flock --shared --wait 15 8
fi
say uid "$(id -u)"
( . /etc/os-release && say os "${ID:-}" "${VERSION_ID:-}" "${PRETTY_NAME:-}" && say codename "${VERSION_CODENAME:-}" )
say machine "$(uname -m)" "$(uname -n)" "$(cat /etc/machine-id 2>/dev/null)"
say container "$(systemd-detect-virt -c 2>/dev/null)"
[ -d /run/systemd/system ] && say systemd yes
while read -r key value _; do [ "$key" = MemTotal: ] && say memory "$value"; done </proc/meminfo
for limit in /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes; do
    [ -r "$limit" ] && say memory_limit "$(cat "$limit")"
done
for place in /var $disks; do
    [ -d "$place" ] && df -kP "$place" | { read -r _; read -r _ _ _ free _ target; say disk "$place" "$free" "$target"; }
done
if [ -n "$stanza" ]; then
    find -H $stanza -maxdepth 2 -name backup.manifest -printf 'backup\t%TFT%.8TTZ\n' \
        -o -type d -name '????????????????' ! -name '*-*' -printf 'archived\t%TFT%.8TTZ\n' 2>/dev/null
    timeout 5 du -Hskc $stanza 2>/dev/null | sed -n 's/\(.*\)\ttotal$/repository\t\1/p'
fi
if [ -n "$data" ]; then
    real=$(readlink -f -- "$data") owner=
    [ -n "$real" ] || real=$data
    mountpoint -q -- "$real" && owner=$(stat -c %U -- "$real")
    if [ -n "$owner" ] || [ -L "$data" ]; then
        if [ -e "$real/data/PG_VERSION" ] || [ ! -e "$real/PG_VERSION" ]; then real=$real/data; fi
    fi
    say data "$real" "$owner"
fi
configured=
[ -r /etc/pgha/virtual-ip.env ] && configured=$(sed -n 's/^ADDRESS=//p' /etc/pgha/virtual-ip.env)
say virtual_ip "$configured"
# In IPv6, `primary` leaves out the temporary addresses, which change daily.
{ ip -o -4 address show; ip -o -6 address show primary; } 2>/dev/null |
    while read -r _ name _ address _; do say interface "$name" "$address"; done
[ -n "$ipv6_peer" ] && ip -o route get "$ipv6_peer" 2>/dev/null | sed -n "s/.* src \([^ ]*\).*/ipv6_source$tab\1/p"
# All at once, because a name server may be down.
(
    for name in $peer_names; do
        timeout 2 getent ahosts "$name" | head -n 1 | grep -q '^[^ ]*:' && say ipv6_name "$name" &
    done
    wait
)
# Likewise, because the firewalls' tools start slowly. A line is a single write, so the outputs do not mix.
firewall() {
    label=$1
    shift
    timeout "$@" 2>/dev/null </dev/null | while IFS= read -r line; do printf 'firewall\t%s\t%s\n' "$label" "$line"; done &
}
(
    if systemctl is-active --quiet firewalld.service 2>/dev/null; then
        say firewall firewalld active
        firewall runtime 30 firewall-cmd --list-all-zones
        firewall permanent 30 firewall-cmd --permanent --list-all-zones
        firewall default-zone 30 firewall-cmd --get-default-zone
    elif ! command -v ufw >/dev/null; then
        exit
    fi
    firewall ufw 30 ufw status
    firewall ufw-added 30 ufw show added
    for name in $source_names; do firewall "name:$name" 2 getent ahostsv4 "$name"; done
    wait
)
# A datagram to the discard port makes the kernel send an ARP request or a neighbor solicitation, which a machine answers despite its firewall.
if [ -n "$virtual_ip" ] && [ "$virtual_ip" != "$configured" ]; then
    ip neighbor flush to "$virtual_ip"
    bash --norc -c 'echo >"/dev/udp/$0/9"' "$virtual_ip" </dev/null
    sleep 0.2
    ip neighbor show to "$virtual_ip" | sed -n "s/.* lladdr \([^ ]*\).*/neighbor$tab\1/p"
fi 2>/dev/null
say glibc "$(getconf GNU_LIBC_VERSION 2>/dev/null)"
if command -v pgbackrest >/dev/null; then
    server=$(systemctl show -P MainPID pgha-pgbackrest.service 2>/dev/null)
    say pgbackrest "$(pgbackrest version 2>/dev/null </dev/null)" \
        "$(runuser -u postgres -- "/proc/${server:-0}/exe" version 2>/dev/null </dev/null)"
fi
find /proc/[0-9]*/exe -lname '*bin/pgbouncer* (deleted)' -printf 'pooler_replaced\t%h\n' 2>/dev/null
locale -a 2>/dev/null | while read -r name; do say locale "$name"; done
for name in $parameters; do
    "$bin/postgres" -C "$name" -D / --config-file=/dev/null 2>&1 </dev/null |
        while IFS= read -r line; do say parameter "$name" "$line"; done
done
# Only looked at from outside: whoever opens a watchdog arms it.
for device in /dev/watchdog*; do [ -c "$device" ] && say watchdog "$device" "$(stat -c %G "$device")"; done
for device in /sys/class/watchdog/*; do
    [ -r "$device/nowayout" ] && read -r value <"$device/nowayout" && [ "$value" = 1 ] && say nowayout "/dev/${device##*/}"
done
find /proc/[0-9]*/fd -lname '/dev/watchdog*' -printf '%h %l\n' 2>/dev/null | while read -r fds device; do
    { read -r name <"${fds%/fd}/comm"; } 2>/dev/null && say holder "$device" "$name"
done
systemctl show -p RuntimeWatchdogUSec -p WatchdogDevice 2>/dev/null | {
    every=0 device=
    while IFS='=' read -r key value; do
        case $key in RuntimeWatchdogUSec) every=$value ;; WatchdogDevice) device=$value ;; esac
    done
    # Without WatchdogDevice= it is the first (systemd-system.conf(5)).
    [ "$every" = infinity ] && every=default
    [ "${every:-0}" != 0 ] && say fed "${device:-/dev/watchdog0}" "$every"
}
modinfo -n softdog >/dev/null 2>&1 && say softdog yes
for name in $users; do getent passwd "$name" >/dev/null && say user "$name"; done

# Units come before files: a unit that finishes in between is then seen running, or its result is.
[ -n "$units" ] && systemctl show --no-pager -p Id -p LoadState -p ActiveState -p SubState -p UnitFileState \
    -p NeedDaemonReload -- $units 2>/dev/null |
    while IFS= read -r line; do say unit "$line"; done

set --
for file in $files; do
    if [ -L "$file" ]; then say link "$file" "$(readlink "$file")"; fi
    if [ -e "$file" ] || [ -L "$file" ]; then set -- "$@" "$file"; fi
done
form="file${tab}%n${tab}%F${tab}%a${tab}%U${tab}%G"
[ $# -gt 0 ] && stat -c "$form" -- "$@"
# Of a link to a directory, that counts.
for file in $files; do if [ -L "$file" ] && [ -d "$file" ]; then stat -L -c "$form" -- "$file"; fi; done
set --
for file in $files; do if [ -f "$file" ]; then set -- "$@" "$file"; fi; done
# openssl uses the CPU's SHA instructions, which makes it several times faster on the binaries. It prints `*` before a name.
[ $# -gt 0 ] && { openssl dgst -sha256 -r "$@" 2>/dev/null || sha256sum -- "$@"; } |
    while read -r sum name; do say sum "${name#\*}" "$sum"; done
for file in $shown; do
    if [ -f "$file" ]; then printf 'text\t%s\t' "$file"; base64 -w0 "$file"; printf '\n'; fi
done

systemctl list-units --plain --no-legend --state=active "$servers" 2>/dev/null |
    while read -r unit _; do say cluster "$unit"; done

ss -Hltnp 2>/dev/null | while read -r _ _ _ local _ process; do
    pid=${process#*pid=}; pid=${pid%%,*}; unit=
    if [ -r "/proc/$pid/cgroup" ]; then
        while IFS= read -r line; do
            line=${line%/server} # see grant-freezer
            case ${line##*/} in *.service) unit=${line##*/} ;; esac
        done <"/proc/$pid/cgroup"
    fi
    name=${process#*\"}
    say listen "$local" "${name%%\"*}" "$unit"
done
for number in $client_ports; do
    ss -Htn state established "sport = :$number" 2>/dev/null | while read -r _ _ _ peer; do say client "$number" "$peer"; done
done

# It listens only where it runs: others refuse at once. A last line has no end of its own.
# A ZooKeeper on a host without the unit is not pgha's.
ask() { [ -e /etc/systemd/system/pgha-zookeeper.service ] && echo "$1" | zookeeper 2; echo; }
ask mntr | while read -r key value; do
    [ "$key" = zk_synced_followers ] && say followers "${value%.*}"
done
ask conf | while IFS= read -r line; do
    case $line in server.*|version=*) say ensemble "$line" ;; esac
done
stored=/var/lib/pgha-zookeeper/conf
list=$(sed -n 's|^dynamicConfigFile=.*/\(zoo\.cfg\.dynamic\.[0-9a-f]*\)$|\1|p' "$stored/zoo.cfg" 2>/dev/null)
[ -n "$list" ] && grep -s '^server\.' "$stored/$list" | while IFS= read -r line; do say stored_server "$line"; done

# Prints when a certificate expires, and fails if it has. Loading the system's CAs would take openssl longer than all the rest.
expiry() {
    dates=$(SSL_CERT_FILE=/dev/null openssl x509 -noout -enddate -dateopt iso_8601 -checkend 0 -in "$1" 2>/dev/null)
    valid=$?
    printf '%s\n' "$dates" | { IFS='=' read -r _ end; say until "$end"; }
    return $valid
}
if command -v openssl >/dev/null; then
    for file in $peer_certificates; do [ ! -s "$file" ] || expiry "$file" || say ended "$file"; done
    for file in $certificates; do [ -s "$file" ] && expiry "$file"; done
fi

# A frozen server accepts connections and answers none.
export PGCONNECT_TIMEOUT=10
# Before a major upgrade, the inventory's version may not be installed yet.
[ -x "$bin/psql" ] || find_programs
[ -n "$port" ] && runuser -u postgres -- "$bin/psql" -XAtq -h /var/run/postgresql -p "$port" -d postgres \
    -c "select 'role', rolname from pg_roles where rolname !~ '[[:cntrl:]]'
        union all select 'database', datname from pg_database where datname !~ '[[:cntrl:]]'
        union all select 'password_role', translate(rolname, E'\t\n\r', '???')::name from pg_authid
            where rolcanlogin and not rolsuper and rolpassword is not null
        union all select 'ssl', current_setting('ssl')::name" \
    -F "$tab" 2>/dev/null
query() {
    runuser -u postgres -- env PGDATABASE="$1" \
        PGOPTIONS='-c search_path=pg_catalog,pg_temp -c role=none -c pg_stat_statements.track=none' \
        "$bin/psql" -XAtq -h /var/run/postgresql -p "$port" -c "$2" 2>/dev/null </dev/null
}
[ -n "$port" ] && [ -n "$lookup" ] &&
    query postgres "select datname from pg_database where datallowconn and datconnlimit <> -2 and datname !~ '[[:cntrl:]]'" |
    while IFS= read -r name; do say pooler_lookup "$name" "$(query "$name" "$lookup")"; done
