# shellcheck shell=bash
# The node loses its disk.
start_s3
use_s3
start_with_days 30 31
wait_for_mirror 2
systemctl stop hyperbytedb
rm -r "${STATE:?}"/*

step recover-from-s3
systemctl start hyperbytedb
step read-bucket
has_days 30 31

# The S3 bucket loses an object, whose file the node still has.
write_days 29
flush
wait_for_mirror 3
rm "$BUCKET"/hyperbytedb/node-1/data/home/autogen/weather/2026-01-29/*.parquet
fails '1 of them corrupt or missing' step read-bucket

# A start makes the check for which the node would otherwise take up to a day.
systemctl stop hyperbytedb
systemctl start hyperbytedb
eventually step read-bucket
has_days 29 30 31
