# Builds with a flag of rustc for our own crates alone. Sourced, after machine.sh and cache.sh.

TARGET=$(realpath -m "${CARGO_TARGET_DIR:-target}")
BUILT=$TARGET/${CROSS:+$MACHINE-unknown-linux-gnu/}release
# Counts fit the compiler that asked for them.
COUNTS=$TARGET/counts/$(rustc -vV | sha256sum | cut -c 1-16).profdata

# build NAME FLAG ARGUMENT…: the arguments tell cargo which programs to build. Dependencies are those of the usual build;
# of our own crates, cargo keeps what each NAME gives apart. LINK_DATABASE is a command that runs the compiler for the
# program hyperbytedb.
build() {
    local wrapper=$TARGET/counts/$1/rustc arguments=("${@:3}")
    mkdir -p "$(dirname "$wrapper")"
    # What only builds others is not for users.
    cat >"$wrapper" <<END
#!/bin/sh
case " \$* " in *" build_script_build "*) exec "\$@" ;; esac
case " \$* " in *" hyperbytedb/src/main.rs "*) set -- ${LINK_DATABASE:-} "\$@" ;; esac
exec "\$@" '$2' -Cllvm-args=-no-pgo-warn-mismatch
END
    chmod +x "$wrapper"
    if [ -n "$CROSS" ]; then
        arguments+=(--target "$MACHINE-unknown-linux-gnu" --config ".cargo/rocksdb-$DEBIAN.toml"
            --config ".cargo/chdb-$DEBIAN.toml" --config "target.$MACHINE-unknown-linux-gnu.linker='$CROSS-gcc'")
        # Debian keeps the headers of other machines apart.
        export BINDGEN_EXTRA_CLANG_ARGS="-I/usr/$CROSS/include"
    fi
    RUSTC_WORKSPACE_WRAPPER=$wrapper cargo build --release --workspace --config scripts/dist.toml "${arguments[@]}"
}
