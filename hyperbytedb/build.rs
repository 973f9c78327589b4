//! Embeds the console page that `scripts/console` bundles. If it is missing, a placeholder page is embedded instead.
//! Also chooses the linker options of the program.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

const PLACEHOLDER_PAGE: &str = include_str!("src/http/console_missing.html");

/// The first version of glibc that loads packed relocations. Debian 12 has it.
const MIN_GLIBC_FOR_PACKED_RELOCATIONS: (u32, u32) = (2, 36);

fn main() {
    embed_console();
    if supports_packed_relocations() {
        // The loader reads the whole relocation table at each start. Packed, it takes 50 kB of memory instead of 4 MB.
        println!("cargo::rustc-link-arg-bins=-Wl,-z,pack-relative-relocs");
    }
}

/// Returns true for a native x86-64 build with a recent glibc. Debian 12's linker cannot pack relocations for arm64.
fn supports_packed_relocations() -> bool {
    let is_x86 = |name| env::var(name).is_ok_and(|triple| triple == "x86_64-unknown-linux-gnu");
    is_x86("HOST") && is_x86("TARGET") && glibc_version() >= Some(MIN_GLIBC_FOR_PACKED_RELOCATIONS)
}

fn glibc_version() -> Option<(u32, u32)> {
    let output = Command::new("getconf").arg("GNU_LIBC_VERSION").output();
    let text = String::from_utf8(output.ok()?.stdout).ok()?;
    let mut numbers = text.trim().strip_prefix("glibc ")?.split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

fn embed_console() {
    let bundle_dir = Path::new("../console/out");
    println!("cargo::rerun-if-changed={}", bundle_dir.display());
    let page = fs::read_to_string(bundle_dir.join("index.html")).unwrap_or_else(|_| {
        println!("cargo::warning=this build has no web console: run `make setup`, and build again");
        PLACEHOLDER_PAGE.to_string()
    });

    let out_dir = env::var_os("OUT_DIR")
        .map(PathBuf::from)
        .unwrap_or_default();
    if let Err(error) = fs::write(out_dir.join("console-page"), page) {
        println!("cargo::error=cannot write console-page: {error}");
    }
}
