# shellcheck shell=bash
restore() {
    systemctl stop hyperbytedb
    hyperbytedb restore --force --from "$BACKUPS" --config "$CONFIG"
}

# The mirror has a day that the backup lacks.
start_s3
on db1
use_s3
start_with_days 30
hyperbytedb backup --to "$BACKUPS"
write_days 31
flush
wait_for_mirror 2

# "The mirror was replaced by mistake"
restore
systemctl start hyperbytedb
wait_for_mirror 1
systemctl stop hyperbytedb

step download-mirror
systemctl start hyperbytedb
fails 'would return' step merge-mirror
has_days 30
step merge-mirror '--merge=--merge --apply'
has_days 30 31
rm -r old-mirror
flush
wait_for_mirror 2

# "Get the newest points back from S3"
restore
step undo-restore
systemctl start hyperbytedb
has_days 30 31

# "Keep both", with a test node that reads a copy of the old mirror.
restore
configure "$(step_text new-prefix)"
step copy-to-new-prefix
systemctl start hyperbytedb
eventually says 'ready for queries and writes' hyperbytedb health
has_days 30

on local
aws s3 sync s3://metrics/hyperbytedb/node-1/ s3://metrics/drill/node-1/
use_s3 drill
hyperbytedb recover --from s3 --config "$CONFIG"
systemctl start hyperbytedb
step import-from-test-node 2027-01-02T03:00:00Z=2026-01-31T00:00:00Z
systemctl stop hyperbytedb
on db1
has_days 30 31

# The old mirror's data files also bring back a measurement that the node lacks.
hyperbytedb query --db home 'DROP MEASUREMENT weather'
step merge-dropped-measurement '--merge=--merge --apply'
has_days 30 31
