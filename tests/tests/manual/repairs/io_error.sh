# shellcheck shell=bash
limit_file_size() {
    prlimit --pid "$(<hyperbytedb.pid)" "--fsize=$1:"
}

break_disks() {
    limit_file_size 0
    fails 503 write <<<'refused v=1 1'
}

# The WAL's own disk fails while a day is only in memory. A tmpfs stands for each disk.
mkdir "$STATE/wal"
mount -t tmpfs old "$STATE/wal"
start_with_days 28
write_days 29
break_disks

step replace-wal-disk '/dev/NEW=-t tmpfs new'
limit_file_size unlimited
eventually says 'restarting to recover' step read-log
eventually hyperbytedb health
step check-repair
has_days 28 29

# All disks fail, and the WAL does not survive their repair.
write_days 30
break_disks
step export-latest
systemctl kill hyperbytedb
find "$STATE/wal" -mindepth 1 -delete
systemctl start hyperbytedb
has_days 28 29

step import-latest
step accept-missing-wal
step check-repair
has_days 28 29 30
