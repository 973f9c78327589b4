//! Executes the instructions in the manual exactly as written. `process_tests::manual` explains the tags on the code
//! blocks. `deployment/packaging.rs` covers the pages about services and clusters.

// A failed `unwrap` simply fails the test.
#![allow(clippy::unwrap_used)]

mod clients;
mod clustering;
mod documents;
mod figures;
mod messages;
mod migration;
mod monitoring;
mod proxies;
mod readme;
mod repairs;

use process_tests::manual::{IsolatedShell, duckdb, page_blocks};
use process_tests::node::find_files;

/// The names of all pages in `docs/` and its folders.
fn pages() -> Vec<String> {
    let root = process_tests::tests_path("..");
    let files = find_files(&root.join("docs"), ".md");
    let names = files.iter().map(|file| file.strip_prefix(&root).unwrap());
    names.map(|name| name.display().to_string()).collect()
}

/// Runs the blocks marked `sh run` in order, with a new node for each page.
#[test]
fn runnable_blocks_of_all_pages_work_in_namespace() {
    let tool_dir = tempfile::tempdir().unwrap();
    let duckdb = duckdb(tool_dir.path());
    let mut page_count = 0;
    for name in pages() {
        let blocks = page_blocks(&name);
        if !blocks.iter().any(|block| block.is_tagged("sh run")) {
            continue;
        }
        let shell = IsolatedShell::create();
        eprintln!("{name}");
        shell.add_program("duckdb", &duckdb);
        shell.run_blocks(&blocks, IsolatedShell::run_with_node);
        page_count += 1;
    }
    assert!(
        page_count > 3,
        "only {page_count} pages have marked commands"
    );
}
