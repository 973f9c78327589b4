# shellcheck shell=bash
# What would stop a build only after many minutes, found out before it begins. Sourced by scripts/setup, after cache.sh
# and packages.sh.

# RocksDB is written in C++20.
MIN_GCC=11
MIN_CLANG=10

# What a first build leaves in the build directory, and in the cache.
BUILD_MB=2500
CACHE_MB=1000
# The same after the first `make test`, with the test programs and their tools.
TESTS_BUILD_MB=3500
TESTS_CACHE_MB=2500
# What the incremental caches of FAST=1 add to a build, and again for the test programs.
INCREMENTAL_MB=3000

compiler() { if [ -n "$CROSS" ]; then echo "$CROSS-g++"; else echo c++; fi; }

check_compiler() {
    local package=build-essential macros clang gcc
    [ -z "$CROSS" ] || package=g++-${CROSS//_/-}
    macros=$("$(compiler)" -E -P -x c++ - <<<'__clang_major__ __GNUC__') ||
        die "$(compiler) is missing or cannot read C++: please install a C++ compiler, which Debian calls $package"
    read -r clang gcc <<<"${macros##*$'\n'}"

    # Clang also poses as an old GCC.
    if [[ $clang =~ ^[0-9]+$ ]]; then
        [ "$clang" -ge $MIN_CLANG ] || die "$(compiler) is Clang $clang: please put version $MIN_CLANG or newer on the PATH"
    elif [[ $gcc =~ ^[0-9]+$ ]]; then
        [ "$gcc" -ge $MIN_GCC ] || die "$(compiler) is GCC $gcc: please put version $MIN_GCC or newer on the PATH"
    fi
}

check_libclang() {
    has_libclang >/dev/null 2>&1 ||
        die "there is no libclang: please install what Debian calls libclang-dev, or set LIBCLANG_PATH"

    # Other programs bring the library without its headers. They may be elsewhere, so this refuses nothing.
    have clang || compgen -G '/usr/lib*/clang/*/include/stdbool.h' >/dev/null ||
        say "libclang's own headers seem to be missing; if the build lacks stdbool.h, install what Debian calls libclang-dev"
}

# disk_column COLUMN PATH: a column of df, in MB, for the file system in which the path is or will be.
disk_column() {
    local path=$2
    until [ -e "$path" ]; do path=$(dirname "$path"); done
    df --block-size=1M --output="$1" "$path" 2>/dev/null | tail -n 1
}

# still_needed_mb MB DIRECTORY: what is left of that size after an interrupted build.
still_needed_mb() {
    local used
    used=$(du --summarize --block-size=1M "$2/" 2>/dev/null | cut -f 1) || true
    echo $(($1 > ${used:-0} ? $1 - ${used:-0} : 0))
}

# require_free_mb MB DIRECTORY: passes if df cannot tell.
require_free_mb() {
    local free
    read -r free < <(disk_column avail "$2") || true
    [[ $free =~ ^[0-9]+$ ]] || return 0
    [ "$free" -ge "$1" ] ||
        die "this build needs $1 MB on the disk of $2, which has $free MB free." \
            "Free some, set CARGO_TARGET_DIR or HYPERBYTEDB_CACHE, or try it anyway with SKIP_DISK_CHECK=1"
}

# check_disk_space WHAT, which is the argument of scripts/setup. Only before the first build, and before the first run of
# the tests: later ones mostly replace files, and a node that is built must start on a tight disk too.
check_disk_space() {
    local target=${CARGO_TARGET_DIR:-$PWD/target}
    local build_mb=$BUILD_MB cache_mb=$CACHE_MB earlier_result=$target/release/hyperbytedb
    local incremental_mb=0
    [ "${CARGO_INCREMENTAL:-}" != 1 ] || incremental_mb=$INCREMENTAL_MB
    build_mb=$((build_mb + incremental_mb))
    if [[ $1 == *tests ]]; then
        build_mb=$((TESTS_BUILD_MB + 2 * incremental_mb))
        cache_mb=$TESTS_CACHE_MB
        # scripts/test writes it.
        earlier_result=target/nextest/has-run-with-tools
    fi
    if [ "${SKIP_DISK_CHECK:-}" = 1 ] || [ -e "$earlier_result" ]; then
        return
    fi

    build_mb=$(still_needed_mb "$build_mb" "$target")
    cache_mb=$(still_needed_mb "$cache_mb" "$CACHE")
    if [ "$(disk_column target "$target")" = "$(disk_column target "$CACHE")" ]; then
        require_free_mb $((build_mb + cache_mb)) "$target"
    else
        require_free_mb "$build_mb" "$target"
        require_free_mb "$cache_mb" "$CACHE"
    fi
}
