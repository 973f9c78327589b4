//! `docs/cluster/clustering.md`: the cluster on one machine.

use process_tests::Sandbox;
use process_tests::manual::{IsolatedShell, assert_output_matches, page_blocks};

/// Writes to one node, reads from another, and stops all as the page says.
const USE_AND_STOP: &str = "
    export HYPERBYTEDB_URL=http://127.0.0.11:8086
    hyperbytedb query 'CREATE DATABASE demo'
    curl --silent --fail \"$HYPERBYTEDB_URL/write?db=demo&consistency=all\" --data-binary 'weather temperature=3.5'
    hyperbytedb query --url http://127.0.0.13:8086 --db demo 'SELECT * FROM weather'
    kill $(jobs -p)
    wait";

#[test]
fn three_nodes_beside_a_single_one_replicate_a_write_in_namespace() {
    let blocks = page_blocks("docs/cluster/clustering.md");
    let recipe = blocks
        .iter()
        .find(|block| block.is_tagged("sh local-cluster"))
        .unwrap();

    let output = IsolatedShell::create().run_with_node(&format!("{}{USE_AND_STOP}", recipe.text));

    assert_output_matches(
        &output,
        "127.0.0.12:8086: equal\n127.0.0.13:8086: equal\n…,3.5",
    );
}

#[test]
fn example_secret_is_refused_with_the_command_that_the_page_shows() {
    let blocks = page_blocks("docs/cluster/clustering.md");
    let mut lines = blocks.iter().flat_map(|block| block.text.lines());
    let generate = lines.find(|line| line.starts_with("openssl")).unwrap();
    let example = lines
        .find_map(|line| line.strip_prefix("secret = "))
        .unwrap();
    let sandbox = Sandbox::new()
        .with("cluster", "enabled", "true")
        .with("cluster", "secret", example);

    let (is_valid, text) = sandbox.run_with_config(&["config", "check", "--offline"]);

    assert!(!is_valid && text.contains(generate), "{text}");
}
