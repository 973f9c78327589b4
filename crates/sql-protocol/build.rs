//! Warns of a build that leaves out the SQL engine, as plain `cargo build` does.
//!
//! Cargo does not tell a build script which packages were selected. But the node and the SQL engine share this crate,
//! and so its features.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if !cfg!(feature = "engine") {
        println!(
            "cargo::warning=this build has no SQL engine: run `make setup`, and build with `--workspace` or `make build`"
        );
    }
}
