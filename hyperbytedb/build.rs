//! Embeds the console page that `scripts/console` bundles. If it is missing, a placeholder page is embedded instead.

use std::path::{Path, PathBuf};
use std::{env, fs};

const PLACEHOLDER_PAGE: &str = include_str!("src/http/console_missing.html");

fn main() {
    let bundle_dir = Path::new("../console/out");
    println!("cargo::rerun-if-changed={}", bundle_dir.display());
    let text = fs::read_to_string(bundle_dir.join("index.html"))
        .unwrap_or_else(|_| PLACEHOLDER_PAGE.to_string());
    let out_dir = env::var_os("OUT_DIR")
        .map(PathBuf::from)
        .unwrap_or_default();
    if let Err(error) = fs::write(out_dir.join("console-page"), text) {
        println!("cargo::error=cannot write the console page: {error}");
    }
}
