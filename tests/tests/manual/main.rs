//! Executes the instructions in the manual exactly as written. `process_tests::manual` explains the tags on the code
//! blocks. `deployment/packaging.rs` covers the pages about services and clusters.

// A failed `unwrap` simply fails the test.
#![allow(clippy::unwrap_used)]
// Tests may use `Path::exists`.
#![allow(clippy::disallowed_methods)]

mod clients;
mod clustering;
mod documents;
mod figures;
mod messages;
mod migration;
mod monitoring;
mod promql;
mod proxies;
mod readme;
mod repairs;

use process_tests::manual::{CodeBlock, IsolatedShell, assert_output_matches, duckdb, page_blocks};
use process_tests::node::find_files;

/// The least number of blocks that are marked `sh run`. Lower it only when you remove such a block on purpose.
const RUN_BLOCKS: usize = 151;
/// The same for the blocks that are marked for any test, without the outputs.
const TESTED_BLOCKS: usize = 342;

/// The names of all pages in `docs/` and its folders.
fn pages() -> Vec<String> {
    let root = process_tests::tests_path("..");
    let files = find_files(&root.join("docs"), ".md");
    let names = files.iter().map(|file| file.strip_prefix(&root).unwrap());
    names.map(|name| name.display().to_string()).collect()
}

/// A page that is overlooked, or a block that loses its tag, would otherwise fail no test.
#[test]
fn manual_has_lost_none_of_its_tested_blocks() {
    let blocks: Vec<CodeBlock> = pages().iter().flat_map(|name| page_blocks(name)).collect();
    let is_run = |block: &&CodeBlock| block.is_tagged("sh run");
    let is_tested = |block: &&CodeBlock| block.tags.len() > 1 && !block.is_tagged("text");

    let run_count = blocks.iter().filter(is_run).count();
    let tested_count = blocks.iter().filter(is_tested).count();

    assert!(run_count >= RUN_BLOCKS, "only {run_count} blocks are run");
    assert!(
        tested_count >= TESTED_BLOCKS,
        "only {tested_count} blocks are tested"
    );
}

/// Runs the blocks marked `sh run` in order, with a new node for each page.
#[test]
fn runnable_blocks_of_all_pages_work_in_namespace() {
    let tool_dir = tempfile::tempdir().unwrap();
    let duckdb = duckdb(tool_dir.path());
    for name in pages() {
        let blocks = page_blocks(&name);
        if !blocks.iter().any(|block| block.is_tagged("sh run")) {
            continue;
        }
        let shell = IsolatedShell::create();
        eprintln!("{name}");
        shell.add_program("duckdb", &duckdb);
        shell.run_blocks(&blocks, IsolatedShell::run_with_node);
    }
}

/// The set-up turns authentication on, so it cannot share a node with the other blocks of its page.
#[test]
fn set_up_as_in_influxdb_2_works_on_a_new_node_in_namespace() {
    let blocks = page_blocks("docs/reference/command-line.md");
    let text_of = |tags: &str| {
        let block = blocks.iter().find(|block| block.is_tagged(tags));
        &block.unwrap().text
    };

    let output = IsolatedShell::create().run_with_node(text_of("sh set-up"));

    assert_output_matches(&output, text_of("text set-up"));
}
