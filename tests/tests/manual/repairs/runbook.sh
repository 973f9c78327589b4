# shellcheck shell=bash
# Creates a task that runs every second, from its name and its query.
start_task() {
    hyperbytedb influx task create "import \"array\"
import \"http\"
option task = {name: \"$1\", every: 1s}
$2"
}

start_s3
use_s3
configure "[notifications]
allowed_origins = ['http://127.0.0.1:9', 'http://127.0.0.1:9000']"
start_with_days 31
says 3123.5 step query-latest '--db DB=--db home' '"measurement"=weather'

start_task Reader 'from(bucket: "nowhere") |> range(start: -1h)'
eventually says '"lastRunError":"' step list-task-errors
# Nothing listens on the first port, and the S3 service refuses a request without a signature.
start_task Unheard 'array.from(rows: [{n: 1}]) |> map(fn: (r) => ({r with status: http.post(url: "http://127.0.0.1:9/")}))'
eventually says 'cannot reach http://127.0.0.1:9' step list-undelivered
start_task Refused 'array.from(rows: [{n: 1}]) |> map(fn: (r) => ({r with status: http.post(url: "http://127.0.0.1:9000/")}))'
eventually says '"lastUndeliveredError":"' step list-undelivered

step check-config
configure "[storage.s3]
secret_access_key = 'wrong-key'"
fails metrics step check-config

# The clock of a new node leaps ahead by a year, so that all points of a policy seem to have expired.
systemctl kill hyperbytedb
rm -r "$ROOT"
on local
start_with_days 31
hyperbytedb query 'CREATE DATABASE recent WITH DURATION 30d'
curl --silent --show-error --fail "$HYPERBYTEDB_URL/write?db=recent" --data-binary 'm v=1'
systemctl stop hyperbytedb
LD_PRELOAD=$TOP/faketime.so FAKETIME=+365d FAKETIME_DONT_FAKE_MONOTONIC=1 systemctl start hyperbytedb
eventually says clock hyperbytedb health
step confirm-clock
eventually says '"ready for queries and writes"' hyperbytedb health
has_days 31

# The node serves a certificate. `systemctl start` reaches it through `curl`.
systemctl stop hyperbytedb
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 10 -keyout key.pem -out certificate.pem \
    -subj /CN=localhost -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE
configure "[server]
tls_enabled = true
tls_cert_path = '$ROOT/certificate.pem'
tls_key_path = '$ROOT/key.pem'"
CURL_CA_BUNDLE=certificate.pem HYPERBYTEDB_URL=https://127.0.0.1:8086 systemctl start hyperbytedb
says "$(openssl x509 -noout -enddate -in certificate.pem)" step show-certificate
