# Where what scripts/setup fetches and builds is kept. Sourced, after machine.sh.

CACHE=${HYPERBYTEDB_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/hyperbytedb}
# Build scripts run in other directories.
[[ $CACHE == /* ]] || CACHE=$PWD/$CACHE

# The library that hyperbytedb-engine links; a node looks for it there, too.
ENGINE=$(sed -n 's/^pub const CHDB_VERSION: &str = "\(.*\)";/\1/p' crates/sql-protocol/src/lib.rs)
ENGINE_DIR=$CACHE/libchdb/$ENGINE-$MACHINE

# What the last scripts/setup in this tree had to do without: on each line a name, a colon, and the remedy.
ABSENT_LIST=.cargo/absent

DENY_VERSION=0.20.2
DENY_DIR=$CACHE/cargo-deny/$DENY_VERSION
DENY=$DENY_DIR/bin/cargo-deny

deny_installed() { [ -x "$DENY" ]; }

# The S3 service of tests and benchmarks. tests/src/tools.rs has the first path too.
S3S_VERSION=0.14.1
S3S_DIR=$CACHE/tools/cargo-s3s-fs-$S3S_VERSION
OPTIMIZED_S3S_DIR=$S3S_DIR-optimized

NEXTEST_VERSION=0.9.143
NEXTEST_DIR=$CACHE/cargo-nextest/$NEXTEST_VERSION

# Prints the path of a nextest that is new enough for .config/nextest.toml.
find_nextest() {
    local program
    for program in "$NEXTEST_DIR/bin/cargo-nextest" "$(command -v cargo-nextest)"; do
        "$program" nextest show-config version >/dev/null 2>&1 && echo "$program" && return
    done
    return 1
}

# The linters of scripts/lint, in a directory that is named by their versions. ShellCheck is the distribution's.
RUFF_VERSION=0.17.8
MYPY_VERSION=2.5.0
BIOME_VERSION=2.6.11
LINTERS=$CACHE/linters/ruff-$RUFF_VERSION-mypy-$MYPY_VERSION-biome-$BIOME_VERSION

linters_installed() { [ -f "$LINTERS/complete" ] && [ -x "$LINTERS/bin/python" ]; }
