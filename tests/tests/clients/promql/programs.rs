//! The real `promtool` and `vmalert`.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::SystemTime;

use process_tests::{Sandbox, environment, tools, wait};
use serde_json::{Value, json};

use super::{Series, lines, start};

const RULES: &str = "
groups:
  - name: all
    interval: 1s
    rules:
      - record: job:load:sum
        expr: sum by (job) (load)
      - alert: Overloaded
        expr: load > 2
        annotations: {summary: '{{ $labels.host }} has {{ $value }}'}
";

#[test]
fn promtool_gets_instants_ranges_series_and_label_values() {
    let sandbox = Sandbox::new();
    let (_node, api) = start(&sandbox);
    api.write(&[
        Series::new(
            "load",
            &[("host", "a")],
            vec![(60_000, 1.5), (120_000, 2.0)],
        ),
        Series::new("load", &[("host", "b")], vec![(120_000, f64::INFINITY)]),
    ]);
    let promtool = |arguments: &str| {
        let arguments = arguments.replace("URL", &api.url());
        let mut command = environment::command(tools::find_program("promtool", "prometheus"));
        tools::run(command.arg("query").args(arguments.split(' ')))
    };

    for (arguments, expected) in [
        ("instant --time=120 URL max(load)", "{} => +Inf @[120]"),
        (
            "range --start=60 --end=120 --step=1m URL load{host='a'}",
            "load{host=\"a\"} =>\n1.5 @[60]\n2 @[120]",
        ),
        (
            "series --match=load --start=0 --end=120 URL",
            "{__name__=\"load\", host=\"a\"}\n{__name__=\"load\", host=\"b\"}",
        ),
        ("labels --start=0 --end=120 URL host", "a\nb"),
    ] {
        assert_eq!(promtool(arguments).trim(), expected, "{arguments}");
    }
}

/// Answers one request as Alertmanager does, and returns its alerts.
fn receive_alerts(mut stream: TcpStream) -> Value {
    stream.set_read_timeout(Some(wait::DEADLINE)).unwrap();
    let mut reader = BufReader::new(&stream);
    let head: Vec<String> = (&mut reader)
        .lines()
        .map(|line| line.unwrap().to_lowercase())
        .take_while(|line| !line.is_empty())
        .collect();
    let length = head
        .iter()
        .find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.unwrap().parse().unwrap()];
    reader.read_exact(&mut body).unwrap();

    stream
        .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
        .unwrap();
    serde_json::from_slice(&body).unwrap()
}

#[test]
fn vmalert_writes_a_recording_rule_back_and_sends_an_alert() {
    let sandbox = Sandbox::new();
    let (_node, api) = start(&sandbox);
    // Newer versions of vmalert ask for the values of 30 seconds ago.
    let time = (SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() - 60) * 1000;
    api.write(&[
        Series::new("load", &[("job", "web"), ("host", "a")], vec![(time, 1.0)]),
        Series::new("load", &[("job", "web"), ("host", "b")], vec![(time, 3.0)]),
    ]);
    let receiver = TcpListener::bind("127.0.0.1:0").unwrap();
    receiver.set_nonblocking(true).unwrap();
    let rules = sandbox.path().join("rules.yml");
    fs::write(&rules, RULES).unwrap();

    let _vmalert = tools::start(
        environment::command(tools::find_program("vmalert", "victoria-metrics"))
            .arg(format!("-rule={}", rules.display()))
            .arg(format!("-datasource.url={}", api.url()))
            .arg(format!("-remoteWrite.url={}", api.url()))
            .arg("-remoteWrite.flushInterval=100ms")
            .arg(format!(
                "-notifier.url=http://{}",
                receiver.local_addr().unwrap()
            ))
            .arg(format!("-httpListenAddr={}", tools::free_address())),
        &sandbox.path().join("vmalert.log"),
    );

    let (stream, _) = wait::until("an alert", || receiver.accept().ok());
    let alerts = receive_alerts(stream);
    assert_eq!(alerts.as_array().unwrap().len(), 1, "{alerts}");
    assert_eq!(alerts[0]["labels"]["alertname"], "Overloaded");
    assert_eq!(alerts[0]["annotations"], json!({"summary": "b has 3"}));
    wait::eventually(|| {
        let now = |expression| lines(&api.get("query", &[("query", expression)]));
        assert_eq!(now("job:load:sum"), ["job:load:sum{job=web} 4"]);
        assert_eq!(
            now("count by (host) (ALERTS{alertstate='firing'})"),
            ["{host=b} 1"]
        );
    });
}
