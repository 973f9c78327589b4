# shellcheck shell=bash
# Lets db3 upload a day that no peer gets, and then empties it.
lose_disk_with_day() {
    on db3
    systemctl kill hyperbytedb-replicator
    write_days "$1"
    systemctl stop hyperbytedb
    rm -r "${STATE:?}"/*
}

start_s3
on_all use_s3
start_cluster_with_days 30
lose_disk_with_day 31
start_member
eventually says 'are saved in' hyperbytedb health
folder=$(ls "$BUCKET/hyperbytedb/node-3/replaced")
has_days 30

on local
step_text saved-config "FOLDER=$folder" https://minio.example=http://127.0.0.1 \
    | sed 's/_id = "…"/_id = "key"/; s/…/secret-key/' >saved.toml
# With job control, the second node and its shell get a process group of their own.
set -m
step serve-saved-files >second-node.log 2>&1 &
set +m
eventually hyperbytedb health
step export-saved-points
kill -- -$!
step import-saved-points
on db1
wait_until_equal
on_all has_days 30 31

step delete-saved-files "FOLDER=$folder"
test ! -e "$BUCKET/hyperbytedb/node-3/replaced/$folder"

# The member cannot save its files, because a file is in the place of their folder.
lose_disk_with_day 29
rm -rf "$BUCKET/hyperbytedb/node-3/replaced"
touch "$BUCKET/hyperbytedb/node-3/replaced"
start_member
wait_until_equal
eventually fails 'files are not being mirrored to S3' hyperbytedb health

step delete-member-owner
eventually hyperbytedb health
has_days 30 31
