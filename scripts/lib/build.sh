# Builds the programs that are given to others. Sourced, after machine.sh and cache.sh.

TARGET=$(realpath -m "${CARGO_TARGET_DIR:-target}")
BUILT=$TARGET/${CROSS:+$MACHINE-unknown-linux-gnu/}release
# Counts fit the compiler that asked for them.
COUNTS=$TARGET/counts/$(rustc -vV | sha256sum | cut -c 1-16).profdata
LLVM_VERSION=$(rustc -vV | sed -n 's/^LLVM version: \([0-9]*\).*/\1/p')

# Prints the path of the llvm-profdata that reads this compiler's counts. LLVM_PROFDATA names one.
find_profdata() {
    command -v "${LLVM_PROFDATA:-}" || command -v "$(rustc --print target-libdir)/../bin/llvm-profdata" ||
        command -v "llvm-profdata-$LLVM_VERSION"
}

# build ARGUMENT…: the arguments tell cargo which programs to build.
build() {
    if [ -n "$CROSS" ]; then
        set -- "$@" --target "$MACHINE-unknown-linux-gnu" --config ".cargo/rocksdb-$DEBIAN.toml" \
            --config ".cargo/chdb-$DEBIAN.toml" --config "target.$MACHINE-unknown-linux-gnu.linker='$CROSS-gcc'"
        # Debian keeps the headers of other machines apart.
        export BINDGEN_EXTRA_CLANG_ARGS="-I/usr/$CROSS/include"
    fi
    CARGO_BUILD_JOBS=$(compiler_jobs) cargo build --release --workspace --config scripts/dist.toml "$@"
}

# build_with_flag NAME FLAG ARGUMENT…: builds with a flag of rustc for our own crates alone. Cargo keeps what each NAME
# gives apart. LINK_DATABASE is a command that runs the compiler for the program hyperbytedb.
build_with_flag() {
    local wrapper=$TARGET/counts/$1/rustc
    mkdir -p "$(dirname "$wrapper")"
    # What only builds others is not for users.
    cat >"$wrapper" <<END
#!/bin/sh
case " \$* " in *" build_script_build "*) exec "\$@" ;; esac
case " \$* " in *" hyperbytedb/src/main.rs "*) set -- ${LINK_DATABASE:-} "\$@" ;; esac
exec "\$@" '$2' -Cllvm-args=-no-pgo-warn-mismatch
END
    chmod +x "$wrapper"
    RUSTC_WORKSPACE_WRAPPER=$wrapper build "${@:3}"
}
