//! Prometheus' series may exceed the default limit of tag values, while the node has the memory for them.

use std::ops::Range;

use process_tests::{Client, Reply, Sandbox, tools};

const KEY: &str = "max_tag_values_per_measurement";
const DEFAULT_LIMIT: usize = 100_000;

fn write_pods(client: &Client, database: &str, tags: &str, pods: Range<usize>) -> Reply {
    let lines: String = pods
        .map(|pod| format!("m{tags},pod={pod} value=1 1\n"))
        .collect();
    client.try_write(database, &lines).unwrap()
}

#[test]
fn series_with_a_metric_name_exceed_the_default_limit_until_they_fill_their_memory() {
    // The series up to the limit of tag values take 11 MiB.
    let sandbox = Sandbox::new().with("cardinality", "series_memory_max_mb", "12");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    for start in (0..DEFAULT_LIMIT).step_by(10_000) {
        assert_eq!(
            write_pods(client, "db", "", start..start + 10_000).status,
            204
        );
    }

    let plain = write_pods(client, "db", "", 100_000..100_001).text();
    assert!(
        plain.contains("max-values-per-tag limit exceeded"),
        "{plain}"
    );

    let named = ",__name__=m";
    assert_eq!(
        write_pods(client, "db", named, 100_000..100_300).status,
        204
    );

    let full = write_pods(client, "db", named, 100_000..110_000).text();
    for part in ["series memory limit exceeded", "shorten their retention"] {
        assert!(full.contains(part), "{full}");
    }
}

#[test]
fn limit_that_the_owner_has_set_applies_to_series_with_a_metric_name() {
    let sandbox = Sandbox::new().with("cardinality", KEY, "2");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");

    let text = write_pods(node.client(), "db", ",__name__=m", 0..3).text();

    assert!(
        text.contains("max-values-per-tag limit exceeded (2/2)"),
        "{text}"
    );
}

#[test]
fn config_show_sets_the_limit_only_if_the_owner_has_even_to_its_default() {
    let shown = |sandbox: Sandbox, arguments: &[&str]| {
        let settings: toml::Table = tools::run(&mut sandbox.command(arguments)).parse().unwrap();
        settings.get("cardinality")?.get(KEY)?.as_integer()
    };

    for arguments in [&["config", "show"][..], &["config", "show", "--changed"]] {
        assert_eq!(shown(Sandbox::new(), arguments), None, "{arguments:?}");

        let variable = format!("HYPERBYTEDB__CARDINALITY__{}", KEY.to_uppercase());
        let sandbox = Sandbox::new().with_variable(&variable, "100000");
        assert_eq!(shown(sandbox, arguments), Some(100_000), "{arguments:?}");
    }
}
