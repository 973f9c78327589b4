# shellcheck shell=bash
# Imitates machines with the packages, so that the steps of the repair pages run without root, systemd or AWS.
#
# Each machine is a directory, which `step` puts in front of the packages' paths. The machine `local` has the address
# 127.0.0.1, and db1 to db4 have 10.0.0.1 to 10.0.0.4, all in the test's own network namespace.

set -o pipefail -o errtrace
shopt -s inherit_errexit

TOP=$PWD
BUCKET=$TOP/s3/metrics
# The time of 2026-01-01T00:00:00Z, in seconds.
JANUARY=1767225600
TIMEOUT_SECS=90
MEMBERS=(db1 db2 db3)

show_failure() {
    echo "failed: $BASH_COMMAND, in ${BASH_SOURCE[*]##*/} at the lines ${BASH_LINENO[*]}"
    if ((BASH_SUBSHELL == 0)); then
        tail -n 15 "$TOP"/*/*.log
    fi
}
trap show_failure ERR

# A namespace may have only one user, so the packages' user is another name for root.
printf '%s:x:0:0::/:/bin/sh\n' root hyperbytedb >passwd
mount --bind passwd /etc/passwd

echo '127.0.0.1 localhost' >hosts
for id in 1 2 3 4; do
    ip address add "10.0.0.$id/32" dev lo
    echo "10.0.0.$id db$id node$id.example.com" >>hosts
done
mount --bind hosts /etc/hosts

# Moves to a machine. It gets the packages' directories and settings at the first visit.
on() {
    ROOT=$TOP/$1
    STATE=$ROOT/var/lib/hyperbytedb
    CONFIG=$ROOT/etc/hyperbytedb/node.toml
    BACKUPS=$ROOT/var/backups/hyperbytedb
    local address=${1/db/10.0.0.}
    address=${address/local/127.0.0.1}
    export HOME=$ROOT HYPERBYTEDB_URL=http://$address:8086

    if [ ! -d "$ROOT" ]; then
        mkdir -p "$STATE" "$BACKUPS" "${CONFIG%/*}" "$ROOT/srv"
        ln -s "$CONFIG" "$ROOT/node.toml"
        configure "[server]
bind_address = '$address'
[storage]
data_dir = '$STATE/files'
wal_dir = '$STATE/wal'
meta_dir = '$STATE/meta'
[cluster]
socket_dir = '$ROOT/run'
replicator_dir = '$STATE/replicator'"
        if [ "$1" != local ]; then
            configure $'[auth]\nenabled = false'
        fi
    fi
    cd "$ROOT" || exit
}

# Merges lines of TOML into this machine's configuration, which has them as dotted keys.
configure() {
    local section line
    touch "$CONFIG"
    while read -r line; do
        if [[ $line == \[* ]]; then
            section=${line//[][]/}
        elif [ -n "$line" ]; then
            sed -i "/^$section\.${line%% *} /d" "$CONFIG"
            echo "$section.$line" >>"$CONFIG"
        fi
    done <<<"$1"
}

# Prints the block with the given name. Each further argument, OLD=NEW, replaces a placeholder as a reader would.
step_text() {
    local text replacement
    text=$(<"$TOP/steps/$1")
    for replacement in "${@:2}"; do
        contains "$text" "${replacement%%=*}"
        text=${text//"${replacement%%=*}"/"${replacement#*=}"}
    done
    sed -E "s#/(var|etc|srv|mnt)/#$ROOT&#g" <<<"$text"
}

# Runs a block, with the arguments of `step_text`.
step() {
    local commands
    commands=$(step_text "$@")
    eval "$commands"
}

# Stand-ins for the programs of a real machine. The functions that end in `_unit` are the verbs of `systemctl`.

sudo() {
    if [ "$1" = -u ]; then
        shift 2
    fi
    "$@"
}

journalctl() {
    # The unit may be a pattern.
    # shellcheck disable=SC2086
    cat "$ROOT"/$2.log
}

systemctl() {
    local unit
    for unit in "${@:2}"; do
        "$1_unit" "$unit" || return
    done
}

is_running() {
    [ -f "$ROOT/$1.pid" ] && kill -0 "$(<"$ROOT/$1.pid")" 2>/dev/null
}

has_started_or_exited() {
    ! is_running hyperbytedb || curl --silent --fail "$HYPERBYTEDB_URL/ping"
}

start_unit() {
    local command=("$1")
    if [ "$1" = hyperbytedb ]; then
        command+=(serve)
    fi

    # A write beyond a limit on the size of files then fails, as on a broken disk. The log is a pipe, which has no such limit.
    (trap '' XFSZ && exec "${command[@]}" --config "$CONFIG") > >(cat >>"$ROOT/$1.log") 2>&1 &
    echo $! >"$ROOT/$1.pid"
    eventually has_started_or_exited
    is_running "$1"
}

has_exited() {
    ! is_running "$1"
}

stop_unit() {
    if is_running "$1"; then
        kill "-${2:-TERM}" "$(<"$ROOT/$1.pid")"
        eventually has_exited "$1"
    fi
}

kill_unit() {
    stop_unit "$1" KILL
}

# Supports `aws s3 sync` and `aws s3 rm`, on the directory in which s3s-fs keeps the objects as files.
aws() {
    local arguments=("${@/#s3:\/\/metrics/$BUCKET}")
    case $2 in
    sync)
        mkdir -p "${arguments[3]}"
        cp -r "${arguments[2]}." "${arguments[3]}"
        ;;
    rm) rm "${arguments[@]:2}" ;;
    *) return 1 ;;
    esac
}

# Checks.

contains() {
    if [[ $1 != *"$2"* ]]; then
        echo "expected \"$2\" in: $1" >&2
        return 1
    fi
}

# The examples show what `health` prints on a terminal.
on_terminal() {
    SHELL=/bin/bash TERM=dumb script --quiet --return --command "$1" /dev/null </dev/null
}

# Runs a command, which must succeed and print the given text.
says() {
    local file=$TOP/output-$BASHPID
    # The command is not part of a condition, in which the shell would go on after a failure in the middle of a step.
    "${@:2}" 2>&1 | tee "$file"
    ((PIPESTATUS[0] == 0)) && contains "$(<"$file")" "$1"
}

# Runs a command, which must fail and print the given text.
fails() {
    local output
    if output=$("${@:2}" 2>&1); then
        echo "expected a failure: $output"
        return 1
    fi
    echo "$output"
    contains "$output" "$1"
}

# Repeats a command until it succeeds, and prints its last output.
eventually() {
    local output deadline=$((SECONDS + TIMEOUT_SECS))
    until output=$("$@" 2>&1); do
        if ((SECONDS > deadline)); then
            echo "$output"
            return 1
        fi
        sleep 0.2
    done
    echo -n "${output:+$output$'\n'}"
}

# The points: those of the measurement `weather` in the database `home`, one for each hour of some days of January 2026.

points_of_days() {
    local day hour
    for day in "$@"; do
        for hour in {0..23}; do
            echo "weather temperature=$day$hour.5 $((JANUARY + (day - 1) * 86400 + hour * 3600))000000000"
        done
    done
}

write() {
    curl --silent --show-error --fail "$HYPERBYTEDB_URL/write?db=home" --data-binary @-
}

write_days() {
    points_of_days "$@" | write
}

stored_points() {
    hyperbytedb export --db home --measurement weather | grep '^weather' | sort
}

# Checks that the node has exactly the points of these days.
has_days() {
    diff <(points_of_days "$@" | sort) <(stored_points)
}

flush() {
    curl --silent --show-error --fail --output /dev/null "$HYPERBYTEDB_URL/api/v1/compact" \
        --data-binary '{"measurement": "no such measurement", "wait_secs": 60}'
}

# Starts a new node, and puts these days into data files.
start_with_days() {
    systemctl start hyperbytedb
    hyperbytedb query 'CREATE DATABASE home'
    write_days "$@"
    flush
}

# Overwrites some bytes of a file, at the given offset.
corrupt() {
    printf 'corrupt!' | dd of="$1" bs=1 seek="$2" conv=notrunc status=none
}

# Corrupts the WAL's own list of its files.
corrupt_wal_manifest() {
    corrupt "$STATE/wal/$(<"$STATE/wal/CURRENT")" 20
}

# S3.

start_s3() {
    mkdir -p "$BUCKET"
    s3s-fs --host 127.0.0.1 --port 9000 --access-key key --secret-key secret-key "$TOP/s3" >"$TOP/s3s.txt" 2>&1 &
    eventually curl --silent --output /dev/null http://127.0.0.1:9000
}

use_s3() {
    configure "[storage]
backend = 's3'
[storage.s3]
bucket = 'metrics'
prefix = '${1:-hyperbytedb}'
endpoint = 'http://127.0.0.1:9000'
access_key_id = 'key'
secret_access_key = 'secret-key'"
}

# Waits until the mirror's manifest lists this number of files.
wait_for_mirror() {
    eventually says " in $1 file" hyperbytedb inspect bucket --config "$CONFIG"
}

# Clusters.

# Chooses the machines of the cluster, in place of db1 to db3.
set_members() {
    MEMBERS=("$@")
}

# Runs a command on each machine in MEMBERS, and then moves to db1.
on_all() {
    local machine
    for machine in "${MEMBERS[@]}"; do
        on "$machine"
        "$@"
    done
    on db1
}

# Gives this machine the manual's smallest configuration of a member.
configure_member() {
    local id=${ROOT##*db} peers
    peers=$(printf '10.0.0.%s:8086,' "${MEMBERS[@]#db}")
    configure "$(step_text smallest-config)"
    configure "[cluster]
node_id = $id
cluster_addr = '10.0.0.$id:8086'
anti_entropy_interval_secs = 3
peers = '${peers%,}'"
}

start_member() {
    systemctl start hyperbytedb hyperbytedb-replicator
}

stop_member() {
    systemctl stop hyperbytedb hyperbytedb-replicator
}

wait_until_equal() {
    hyperbytedb cluster status --wait-equal "$TIMEOUT_SECS"
}

# Starts a new cluster of MEMBERS, and puts these days into data files.
start_cluster_with_days() {
    on_all configure_member
    on_all start_member
    wait_until_equal
    hyperbytedb query 'CREATE DATABASE home'
    write_days "$@"
    wait_until_equal
    on_all flush
}

on local
