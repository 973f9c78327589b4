//! Prometheus with this server as remote storage.

use std::fs;

use process_tests::client::url_encode;
use process_tests::{Client, Sandbox, environment, tools, wait};
use serde_json::json;

#[test]
fn prometheus_can_use_remote_write_and_remote_read() {
    let program = tools::find_program("prometheus", "prometheus");
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE prom");
    let now = std::time::SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap()
        .as_nanos();
    let remote_only_line = format!("older,job=elsewhere,__name__=older value=42 {now}");
    node.client().write("prom", &remote_only_line);
    let target_sandbox = Sandbox::new();
    let scraped = target_sandbox.start();
    let scraped_address = scraped.address().to_string();
    let address = tools::free_address();
    let config = sandbox.path().join("prometheus.yml");
    let text = format!(
        "global: {{scrape_interval: 200ms}}\n\
         scrape_configs: [{{job_name: self, scrape_timeout: 200ms, static_configs: [{{targets: ['{address}']}}]}}, \
           {{job_name: ending, scrape_timeout: 200ms, static_configs: [{{targets: ['{scraped_address}']}}]}}]\n\
         remote_write: [{{url: '{url}/api/v1/prom/write?db=prom&u=a&p=b', queue_config: {{batch_send_deadline: 100ms}}}}]\n\
         remote_read: [{{url: '{url}/api/v1/prom/read?db=prom&u=a&p=b', read_recent: true}}]\n",
        url = node.url(),
    );
    fs::write(&config, text).unwrap();
    let _running = tools::start(
        environment::command(program)
            .arg(format!("--config.file={}", config.display()))
            .arg(format!(
                "--storage.tsdb.path={}",
                sandbox.path().join("tsdb").display()
            ))
            .arg(format!("--web.listen-address={address}")),
        &sandbox.path().join("prometheus.log"),
    );
    let rows = wait::until("samples of Prometheus", || {
        let rows = node.client().try_query(
            "prom",
            "SELECT value, job, instance FROM up WHERE job = 'self' LIMIT 1",
        );
        let rows = rows.ok()?.json()["results"][0]["series"][0]["values"].clone();
        rows.as_array().cloned()
    });
    assert_eq!(
        (&rows[0][2], &rows[0][3]),
        (&json!("self"), &json!(address))
    );
    // These points exist only in this server, so Prometheus must use remote read.
    let prometheus = Client::new(&format!("http://{address}"));
    let target = format!(
        "/api/v1/query?query={}",
        url_encode("older{job=~\"else.*\"}")
    );
    let value = wait::until("a response from Prometheus", || {
        let reply = prometheus.send("GET", &target, &[], ()).ok()?;
        let sample = reply.json()["data"]["result"][0]["value"][1].clone();
        sample.is_string().then_some(sample)
    });
    assert_eq!(value, json!("42"));

    // When a target goes away, Prometheus ends each of its series with a stale marker.
    let wait_for_scrapes = |condition: &str| {
        let statement = format!("SELECT value FROM up WHERE job = 'ending' AND {condition}");
        wait::until(condition, || {
            (node.client().rows("prom", &statement).len() >= 3).then_some(())
        });
    };
    wait_for_scrapes("value = 1");
    scraped.kill();
    let killed = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap();
    wait_for_scrapes(&format!("value = 0 AND time > {}", killed.as_nanos()));
    let log = fs::read_to_string(sandbox.path().join("prometheus.log")).unwrap();
    assert!(!log.to_lowercase().contains("level=error"), "{log}");
}
