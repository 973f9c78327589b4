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

# jobs_within_memory MB COUNT: how many jobs of that size fit into the memory that is available, from 1 to COUNT. Docker
# Desktop, for one, gives its machine all processors but little memory.
jobs_within_memory() {
    awk -v size="$1" -v most="$2" '$1 == "MemAvailable:" {
        jobs = int($2 / 1024 / size)
        print (jobs < 1 ? 1 : jobs > most ? most : jobs)
    }' /proc/meminfo
}

# The time of the sources, in seconds. The files of a source archive have the time of its commit.
source_time() { echo "${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || stat --format=%Y Cargo.lock)}"; }
