# shellcheck shell=bash
# The catalog is corrupt, and the last day is only in the WAL.
start_with_days 29 30
hyperbytedb query 'ALTER RETENTION POLICY autogen ON home DURATION 36500d'
hyperbytedb query "CREATE USER alice WITH PASSWORD 'secret'"
hyperbytedb backup --to "$BACKUPS"
systemctl stop hyperbytedb
systemctl start hyperbytedb
hyperbytedb query "CREATE USER bob WITH PASSWORD 'secret'"
write_days 31
systemctl kill hyperbytedb
corrupt "$STATE"/meta/*.log 20
fails '' systemctl start hyperbytedb
says 'is corrupt' step read-log

step copy-directories
diff -r "$STATE" "$ROOT"/var/backups/before-repair-*
step rebuild
systemctl start hyperbytedb
step check-repair
has_days 29 30 31

# The catalog is gone. The backup has the user, and the surviving files and WAL have the newer points.
flush
write_days 28
systemctl kill hyperbytedb
rm -r "$STATE/meta"
fails '' systemctl start hyperbytedb
says 'there is no catalog' step read-log

rm -rf "$STATE/meta"
if step move-survivors; then
    echo 'mv has not complained of the directory that is gone'
    exit 1
fi
step restore-backup
step copy-survivors
step rebuild
systemctl start hyperbytedb
step check-repair
has_days 28 29 30 31
says alice hyperbytedb query 'SHOW USERS'
