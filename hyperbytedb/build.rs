//! Embeds the console page that `scripts/console` bundles. If it is missing, a placeholder page is embedded instead.

use std::path::{Path, PathBuf};
use std::{env, fs};

const MISSING: &str = include_str!("src/http/console_missing.html");

fn main() {
    let page = Path::new("../console/out");
    println!("cargo::rerun-if-changed={}", page.display());
    let text = fs::read_to_string(page.join("index.html")).unwrap_or_else(|_| MISSING.to_string());
    let out = env::var_os("OUT_DIR")
        .map(PathBuf::from)
        .unwrap_or_default();
    if let Err(error) = fs::write(out.join("console-page"), text) {
        println!("cargo::error=cannot write the console page: {error}");
    }
}
