# shellcheck shell=bash
# A sector in the middle of the WAL cannot be read. Each request has many series, so that the WAL has several blocks.
start_with_days 1
for day in {2..9}; do
    { points_of_days "$day" && seq -f 'power,meter=%g watts=1 1' 1000; } | write
done
systemctl kill hyperbytedb
file=$(find "$STATE/wal" -name '*.log' -size +0 | sort | tail -n 1)
cp "$file" intact.log

LD_PRELOAD=$TOP/bad-sector.so says 'Input/output error' step copy-around-sector "000123.log=${file##*/}"
dd if=/dev/zero of=intact.log bs=4096 seek=1 count=1 conv=notrunc status=none
cmp intact.log "$file"

# The WAL is now corrupt. The node has the last day, which lies behind the damage, and the source still has all days.
systemctl start hyperbytedb
fails .damaged step health
says entries= step find-lost-writes
fails 'temperature=20.5' has_days {1..9}
contains "$(stored_points)" "$(points_of_days 9 | sed -n 1p)"

write_days {2..9}
step remove-corrupt-wal
eventually hyperbytedb health
step check-repair
has_days {1..9}
flush

# The WAL has lost its list of files, and is rebuilt.
write_days 10
systemctl kill hyperbytedb
corrupt_wal_manifest
fails '' systemctl start hyperbytedb
says 'cannot be read' step read-log

step rebuild
systemctl start hyperbytedb
step check-repair
has_days {1..10}

# The same happens again, and the node gets an empty WAL instead.
write_days 11
systemctl kill hyperbytedb
corrupt_wal_manifest
fails '' systemctl start hyperbytedb

step move-refused-wal
fails 'would return' step merge-refused-wal
has_days {1..10}
# The merge cannot rule out that a corrupt WAL had further entries, and says so with its exit status.
fails 'added 24' step merge-refused-wal '--merge=--merge --apply'
fails 'WAL was missing' step health
says after_ms= step find-missing-writes
step accept-missing-wal
step check-repair
has_days {1..11}
