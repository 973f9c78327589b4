//! Executes the instructions in the manual exactly as written. `process_tests::manual` explains the words after the
//! fence of a block. `packaging.rs` covers the pages about services and clusters.

// A failed `unwrap` simply fails the test.
#![allow(clippy::unwrap_used)]

mod clients;
mod documents;
mod figures;
mod messages;
mod migration;
mod monitoring;
mod proxies;
mod readme;

use process_tests::manual::{Bare, duckdb, page};
use process_tests::tools;

/// The names of all pages in `docs/`.
fn pages() -> Vec<String> {
    let entries = std::fs::read_dir(process_tests::beside("../docs")).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let pages = names.filter(|name| name.ends_with(".md"));
    pages.map(|name| format!("docs/{name}")).collect()
}

/// Runs the blocks marked `sh run` in order, with a new node for each page.
#[test]
fn marked_commands_of_every_page_work() {
    let tools_of_python = tempfile::tempdir().unwrap();
    let duckdb = match duckdb(tools_of_python.path()) {
        Ok(duckdb) => duckdb,
        Err(reason) => return tools::cannot_run("marked commands", &reason),
    };
    let mut ran = 0;
    for name in pages() {
        let blocks = page(&name);
        if !blocks.iter().any(|block| block.is("sh run")) {
            continue;
        }
        let Some(bare) = Bare::new("marked commands") else {
            return;
        };
        eprintln!("{name}");
        bare.add("duckdb", &duckdb);
        bare.follow(&blocks, Bare::run_beside_node);
        ran += 1;
    }
    assert!(ran > 3, "only {ran} pages have marked commands");
}
