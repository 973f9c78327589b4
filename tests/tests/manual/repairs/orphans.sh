# shellcheck shell=bash
# A new installation gets the data files of an old one.
start_with_days 31
write <<<"power watts=7 ${JANUARY}000000000"
systemctl stop hyperbytedb
mv "$STATE" old-disk
mkdir "$STATE"
start_with_days 30
systemctl stop hyperbytedb
cp -an old-disk/files/. "$STATE/files"
touch -d '1 day ago' "$STATE"/files/home/autogen/*/*/*
systemctl start hyperbytedb
says orphan step health

says 'kept for good: 2' step list-orphans
fails 'would return' step merge-orphans
has_days 30
step merge-orphans '--merge=--merge --apply'
step remove-orphans
says 'kept for good: 0' step list-orphans
eventually says '"ready for queries and writes"' hyperbytedb health
step check-repair
has_days 30 31
says ,7 hyperbytedb query --db home 'SELECT * FROM power'
