//! `docs/reference/operating.md`: the scrape configuration for Prometheus.

use std::fs;

use process_tests::manual::page_blocks;
use process_tests::{environment, tools};

#[test]
fn scrape_config_is_valid_and_has_jobs_used_by_alerts() {
    let promtool = tools::find_program("promtool", "prometheus");
    let blocks = page_blocks("docs/reference/operating.md");
    let block = blocks
        .iter()
        .find(|block| block.is_tagged("yaml prometheus"))
        .unwrap();
    let directory = tempfile::tempdir().unwrap();
    let rules = process_tests::tests_path("../deploy/prometheus/alerts.yml");
    fs::copy(&rules, directory.path().join("alerts.yml")).unwrap();
    let file = directory.path().join("prometheus.yml");
    fs::write(&file, &block.text).unwrap();
    tools::run(
        environment::command(promtool)
            .args(["check", "config"])
            .arg(file),
    );
    let rules = fs::read_to_string(rules).unwrap();
    for rule in rules.split("job=\\\"").skip(1) {
        let job = rule.split('\\').next().unwrap();
        assert!(block.text.contains(&format!("job_name: {job}\n")), "{job}");
    }
}
