#!/bin/sh
# Writes changes.tsv: how pg_settings of each later major version differs from that of its predecessor.
# Usage, as any user but root: changes.sh BIN_DIR_OF_16 BIN_DIR_OF_17 ... > changes.tsv
set -eu
here=$(cd "$(dirname "$0")" && pwd)
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
# These depend on the build or the minor release. The rows of Debian's PostgreSQL 15 stay.
kept='^(#|(default_toast_compression|extension_destdir|output_plugin_libraries|server_version_num|wal_compression)[[:space:]])'
echo '# version, then a new or changed row as in postgresql-15.tsv, or the name of a removed one; written by changes.sh'
grep -Ev "$kept" "$here/postgresql-15.tsv" > "$dir/old"
for bin in "$@"; do
  major=$("$bin/postgres" --version | sed -E 's/^[^0-9]*([0-9]+).*/\1/')
  sh "$here/postgresql-15.sh" "$bin" "$dir/all"
  # Builds against a current C library, such as Debian's, can also clone files.
  grep -Ev "$kept" "$dir/all" | sed -E '/^file_copy_method[[:space:]]/s/copy$/copy,clone/' > "$dir/new"
  awk -F '\t' -v major="$major" '
    NR == FNR { old[$1] = $0; next }
    { if (old[$1] != $0) print major "\t" $0; delete old[$1] }
    END { for (name in old) print major "\t" name }' "$dir/old" "$dir/new" | LC_ALL=C sort
  mv "$dir/new" "$dir/old"
done
