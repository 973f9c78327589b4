//! `docs/guide/promql.md`, with a real Prometheus and `vmalert`.

use std::fs;

use process_tests::manual::{IsolatedShell, assert_output_matches, page_blocks};
use process_tests::tools;

/// Repeats a query until it has a result, and fails with the logs after 90 seconds.
fn until_result(command: &str) -> String {
    let give_up = "[ $SECONDS -lt 90 ] || { tail ./*.log; exit 1; }";
    format!(
        "until {} | grep '\"value\"'; do {give_up}; sleep 0.1; done",
        command.trim()
    )
}

#[test]
fn guide_leads_from_an_empty_node_to_a_panel_and_running_rules_in_namespace() {
    let blocks = page_blocks("docs/guide/promql.md");
    let text = |tags: &str| {
        &blocks
            .iter()
            .find(|block| block.is_tagged(tags))
            .unwrap()
            .text
    };
    let shell = IsolatedShell::create();
    shell.add_program(
        "prometheus",
        &tools::find_program("prometheus", "prometheus"),
    );
    shell.add_program(
        "vmalert",
        &tools::find_program("vmalert", "victoria-metrics"),
    );

    // Only the waits are shorter than in the guide.
    let config = text("yaml prometheus").replace("15s", "1s")
        + "    queue_config: {batch_send_deadline: 100ms}\n";
    fs::write(shell.path().join("prometheus.yml"), config).unwrap();
    fs::write(
        shell.path().join("rules.yml"),
        text("yaml rules").replace("15s", "1s"),
    )
    .unwrap();
    let panel = text("promql panel")
        .trim()
        .replace("$__rate_interval", "1m");

    let steps = [
        text("sh run").clone(),
        "prometheus --config.file=prometheus.yml --storage.tsdb.path=tsdb >prometheus.log 2>&1 &"
            .to_string(),
        format!(
            "{} -remoteWrite.flushInterval=100ms >vmalert.log 2>&1 &",
            text("sh vmalert").trim()
        ),
        until_result(text("sh targets")),
        until_result(&text("sh targets").replace("query=up", &format!("query={panel}"))),
        until_result(text("sh recorded")),
        "hyperbytedb query \"CREATE USER admin WITH PASSWORD 'secret' WITH ALL PRIVILEGES\""
            .to_string(),
        text("sh tokens").clone(),
    ];
    let output = shell.run_with_node(&steps.join("\n"));

    assert_output_matches(
        &output,
        &format!(
            "{}…\"route\"…\n{}",
            text("text targets"),
            text("text recorded")
        ),
    );
}
