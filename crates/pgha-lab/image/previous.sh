#!/bin/sh
# Fetches Debian 12's PostgreSQL for a Debian 13 root ($1), pinned as in docs/guides/major-upgrade.md. Runs outside the root.
# The environment gives: previous (the directory for the packages).
set -eu
root=$1 previous=${previous:?}
export APT_CONFIG="$MMDEBSTRAP_APT_CONFIG"
list=$root/etc/apt/sources.list.d/bookworm.list

printf 'Package: *\nPin: release n=bookworm*\nPin-Priority: 100\n' > "$root/etc/apt/preferences.d/bookworm"
sed 's/ trixie/ bookworm/' "$root/etc/apt/sources.list" > "$list"
apt-get --quiet=2 --error-on=any update
mkdir "$previous"
for recommended in true false; do
    apt-get --yes --quiet=2 --download-only -o APT::Install-Recommends=$recommended -o Dir::Cache::archives="$previous/" \
        install postgresql-15 postgresql-client-15 postgresql-15-cron postgresql-15-pgaudit
done
rm -rf "$previous/partial" "$previous/lock" "$list"
apt-get --quiet=2 --error-on=any update
