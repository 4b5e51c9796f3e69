# Prints the facts that dpkg and apt have. It follows host/scripts/facts.sh, whose variables and functions it uses.
# shellcheck shell=sh disable=SC2086,SC2154 # those variables are lists of words
zgrep -oE 'CVE-[0-9]+-[0-9]+' /usr/share/doc/pgbouncer/changelog.Debian.gz 2>/dev/null </dev/null |
    while read -r name; do say pooler_cve "$name"; done
for conffile in $conffiles; do
    dpkg-query -W -f='${Conffiles}\n' "${conffile%%:*}" 2>/dev/null | while read -r name sum _; do
        [ "$name" = "${conffile#*:}" ] && [ -f "$name" ] &&
            [ "$(md5sum <"$name")" = "$sum  -" ] && say pristine "$name"
    done
done
# One question for all: each takes its time.
known=$([ -n "$packages" ] && dpkg-query -W -f='${Package} ${db:Status-Status} ${Version}\n' $packages 2>/dev/null | grep ' installed ')
printf '%s\n' "$known" | while read -r name _ version; do [ -n "$name" ] && say package "$name" "$version"; done
missing=
for package in $packages; do
    case "
$known" in *"
$package installed "*) ;; *) missing="$missing $package" ;; esac
done
[ -n "$data" ] && [ ! -e /usr/share/zoneinfo/US/Eastern ] && missing="$missing tzdata-legacy"
for package in $missing; do say missing "$package"; done
[ -n "$missing" ] && apt-cache policy $missing 2>/dev/null |
    while read -r key version; do
        case $key/$version in *:/) name=${key%:} ;; Candidate:/[0-9]*) say candidate "$name" "$version" ;; esac
    done
