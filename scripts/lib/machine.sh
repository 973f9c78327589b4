# What machine is built for. Sourced.
#
#   ARCH=arm64   programs for such a machine on another one; amd64 as well
#   PGO=1        programs that are optimized by a profile of their work

case ${ARCH:-$(uname -m)} in
x86_64 | amd64) MACHINE=x86_64 DEBIAN=amd64 ;;
aarch64 | arm64) MACHINE=aarch64 DEBIAN=arm64 ;;
*)
    echo "nothing is made for ${ARCH:-$(uname -m)}: the engine library is there for amd64 and arm64" >&2
    exit 1
    ;;
esac

# What compilers for another machine are called, where its programs go, and what runs them here.
CROSS='' DIST=dist EMULATOR=()
if [ "$MACHINE" != "$(uname -m)" ]; then
    CROSS=$MACHINE-linux-gnu DIST=dist/$DEBIAN
    EMULATOR=("qemu-$MACHINE" -L "/usr/$CROSS")
fi

case ${PGO:-} in
1) ;;
0 | '') PGO= ;;
*)
    echo "PGO must be 1 or 0, not $PGO" >&2
    exit 1
    ;;
esac

# memory_limits [ROOT]: prints the memory that is available, and the limits of this process's cgroup and of those above it,
# in bytes. In a container, /proc/meminfo describes the host. Tests name the ROOT of a /proc and a /sys of their own.
memory_limits() {
    local root=${1:-} controllers group
    awk '$1 == "MemAvailable:" { printf "%.0f\n", $2 * 1024 }' "$root/proc/meminfo"
    [ -f "$root/proc/self/cgroup" ] || return 0
    while IFS=: read -r _ controllers group; do
        # Version 2 of cgroups names no controllers.
        [[ $controllers =~ ^(memory)?$ ]] || continue
        while :; do
            grep -hsx '[0-9]\+' "$root/sys/fs/cgroup/$controllers$group"/memory.{max,high,limit_in_bytes} || true
            [ -n "$group" ] || break
            group=${group%/*}
        done
    done <"$root/proc/self/cgroup"
}

# jobs_within_memory MB COUNT [ROOT]: how many jobs of that size fit into the memory that is available, from 1 to COUNT.
# Docker Desktop, for one, gives its machine all processors but little memory.
jobs_within_memory() {
    memory_limits "${3:-}" | awk -v size="$1" -v jobs="$2" '
        { fitting = int($1 / 1048576 / size); if (fitting < jobs) jobs = fitting }
        END { print (jobs < 1 ? 1 : jobs) }'
}

# How many compilers may run at once. The largest take 1.5 GB each.
compiler_jobs() {
    if [[ ${CARGO_BUILD_JOBS:-} =~ ^[1-9][0-9]*$ ]]; then
        echo "$CARGO_BUILD_JOBS"
    else
        jobs_within_memory 1500 "$(nproc)"
    fi
}

# The time of the sources, in seconds. The files of a source archive have the time of its commit.
source_time() { echo "${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || stat --format=%Y Cargo.lock)}"; }
