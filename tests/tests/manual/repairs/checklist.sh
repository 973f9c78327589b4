# shellcheck shell=bash
# Prints the id in the first row of a table of `hyperbytedb influx`.
first_id() {
    hyperbytedb influx "$@" --hide-headers | awk 'NR == 1 { print $1 }'
}

export_both() {
    hyperbytedb export --parquet --db home --to "$ROOT/srv/parquet"
    hyperbytedb export --iceberg --db home --to "$ROOT/srv/tables"
}

request_node_export() {
    curl --silent --show-error --fail-with-body -X POST "$HYPERBYTEDB_URL/api/v1/iceberg"
}

# A node with a mirror, exports, users, a stream and an alert gets another day after its backup.
start_s3
use_s3
configure "[notifications]
allowed_origins = ['http://10.0.0.1:8086']
[iceberg]
location = '$ROOT/srv/current'
interval = '0s'"
start_with_days 30
hyperbytedb query "CREATE USER admin WITH PASSWORD 'secret' WITH ALL PRIVILEGES;
    CREATE USER alice WITH PASSWORD 'secret'; CREATE USER bob WITH PASSWORD 'secret'"
token=$(first_id auth create --user bob --read-buckets)
remote=$(first_id remote create --name central --remote-url http://10.0.0.1:8086 --remote-api-token token)
bucket=$(first_id bucket list --name home/autogen)
stream=$(first_id replication create --name sensors --remote-id "$remote" --local-bucket-id "$bucket" --remote-bucket home)
task=$(first_id task create 'import "array"
import "http"
option task = {name: "Freezer", every: 1d}
array.from(rows: [{n: 1}]) |> map(fn: (r) => ({r with status: http.post(url: "http://10.0.0.1:8086/ping")}))')
hyperbytedb backup --to "$BACKUPS"
systemctl stop hyperbytedb
cp -a "$STATE" snapshot
systemctl start hyperbytedb
write_days 31
flush
wait_for_mirror 2

# The node is reverted to its snapshot, and is refused its mirror until the owner is deleted.
systemctl stop hyperbytedb
rm -r "$STATE"
mv snapshot "$STATE"
systemctl start hyperbytedb
eventually fails 'has seen a later state' hyperbytedb health
fails 'has seen a later state' on_terminal 'hyperbytedb health'
step delete-owner
eventually says 'ready for queries and writes' hyperbytedb health
wait_for_mirror 1

# The node is restored after it has exported the newer day.
write_days 31
export_both
request_node_export
systemctl stop hyperbytedb
hyperbytedb restore --force --from "$BACKUPS" --config "$CONFIG"
systemctl start hyperbytedb

says alice step list-credentials
step revoke-credentials "--id ID=--id $token"
credentials=$(step list-credentials)
contains "$credentials" admin
fails alice contains "$credentials" alice
fails "$token" contains "$credentials" "$token"

fails 'belongs to another node' export_both
step export-to-new-location
test -d srv/parquet-2/db=home/rp=autogen/measurement=weather/date=2026-01-30
test -n "$(find srv/parquet -path '*2026-01-31/*.parquet')"
step take-exports-over
test -z "$(find srv/parquet -path '*2026-01-31/*.parquet')"
export_both
fails 'belongs to another node' request_node_export
step take-node-export-over
request_node_export

says inactive step list-senders
step resume-senders "replication update --id ID=replication update --id $stream" "--id ID=--id $task"
wait_for_mirror 1
result=$(step check-result)
contains "$result" '"ready for queries and writes"'
contains "$result" '0 of them corrupt or missing'
fails paused contains "$result" paused
fails inactive contains "$result" inactive
has_days 30
