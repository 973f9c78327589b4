# shellcheck shell=bash
corrupt_files() {
    corrupt "$STATE"/files/home/autogen/weather/2026-01-31/*.parquet 20
    corrupt "$STATE"/files/home/autogen/power/2026-01-01/*.parquet 20
}

read_table() {
    curl --silent "$HYPERBYTEDB_URL/query?db=home" --data-urlencode "q=SELECT * FROM $1"
}

come_across_damage() {
    eventually says 'has lost a file' read_table weather
    eventually says 'has lost a file' read_table power
}

go_back() {
    step go-back "old-data-NAME=$(basename "$STATE"/old-data-*)"
}

# All members lose the same two files, of which a backup has one.
start_cluster_with_days 30 31
hyperbytedb backup --to "$BACKUPS"
write <<<"power watts=7 ${JANUARY}000000000"
wait_until_equal
on_all stop_member
on_all corrupt_files
on_all start_member
on_all come_across_damage
eventually says 'has lost a file with' step cluster-status

file=$(grep 'file quarantined' hyperbytedb.log | grep -o 'home/autogen/weather/[-0-9/]*\.parquet' | tail -n 1)
step find-in-backup "home/autogen/weather/2026-01-31/1798895306747.parquet=$file" >found
found=$(<found)
folder=${found%"/$file"}
step put-file-back "/ID/=/${folder##*/}/"
on_all eventually has_days 30 31

step accept-loss '--db NAME=--db home' '--measurement NAME=--measurement power'
on_all eventually hyperbytedb query --db home 'SELECT * FROM power'
wait_until_equal

# The WAL of db1 cannot be read, and has a day that no peer has got.
systemctl kill hyperbytedb-replicator
write_days 29
systemctl kill hyperbytedb
corrupt_wal_manifest
fails '' systemctl start hyperbytedb
says 'cannot be read' step read-log

step replace-member-wal
on_all has_days 30 31
fails 'added 24' hyperbytedb restore --merge --apply --from "$OLD" --config "$CONFIG"
wait_until_equal
on_all has_days 29 30 31

# All members are emptied, and go back to their old data.
on_all step move-aside
test ! -e "$STATE/meta"
on_all go_back
on_all start_member
wait_until_equal
on_all has_days 29 30 31

# One member is emptied directory by directory, and copies its peers.
on db3
stop_member
for directory in files wal meta replicator; do
    step move-contents-aside "/mnt/fast/wal=/var/lib/hyperbytedb/$directory"
    test -z "$(ls "$STATE/$directory")"
done
start_member
wait_until_equal
has_days 29 30 31
step delete-old-data
test -z "$(find "$STATE" -name 'old-data-*')"
has_days 29 30 31
