use std::cell::RefCell;
use std::rc::Rc;

use serde_json::{Value, json};

use super::*;
use crate::access_log::LoggedQuery;
use crate::difference::DifferenceKind;
use crate::report::Conclusion;
use crate::verdict::Verdict;

const NOW: i64 = 1_700_000_000_000_000_000;

type ResponseMutation = dyn FnMut(&Request, &mut Response);

/// A server with one database. `mutate` injects faults into its responses.
struct MockServer {
    requests: Vec<Request>,
    mutate: Box<ResponseMutation>,
}

impl MockServer {
    fn new(mutate: impl FnMut(&Request, &mut Response) + 'static) -> Self {
        Self {
            requests: Vec::new(),
            mutate: Box::new(mutate),
        }
    }

    fn healthy() -> Self {
        Self::new(|_, _| {})
    }
}

fn table(columns: &[&str], values: Value) -> Value {
    json!([{ "name": "m", "columns": columns, "values": values }])
}

fn mock_series(text: &str) -> Value {
    let has = |part: &str| text.contains(part);
    match () {
        () if has("SHOW DATABASES") => table(&["name"], json!([["d"], ["_internal"]])),
        () if has("SHOW RETENTION POLICIES") => table(
            &["name", "duration", "default"],
            json!([["autogen", "0s", true]]),
        ),
        () if has("SHOW FIELD KEYS") => table(&["fieldKey", "fieldType"], json!([["v", "float"]])),
        () if has("SHOW TAG KEYS") => table(&["tagKey"], json!([["h"]])),
        () if has("SHOW TAG VALUES") => table(&["key", "value"], json!([["h", "a"], ["h", "b"]])),
        () if has("SELECT") => table(&["time", "v"], json!([[NOW - 100_000_000_000, 0.5]])),
        () => json!([]),
    }
}

impl Server for MockServer {
    fn send(&mut self, request: &Request) -> Result<Response, RequestFailure> {
        self.requests.push(request.clone());
        let headers = [
            ("Content-Type", "application/json"),
            ("X-Influxdb-Version", "1.8.10"),
        ];
        let mut response = Response {
            status: if request.path() == "/ping" || request.path() == "/write" {
                204
            } else {
                200
            },
            headers: headers
                .map(|(name, value)| (name.to_string(), value.to_string()))
                .to_vec(),
            ..Response::default()
        };
        if let Some(text) = request.statements() {
            let results =
                json!({ "results": [{ "statement_id": 0, "series": mock_series(&text) }] });
            response.body = results.to_string().into_bytes();
        }
        (self.mutate)(request, &mut response);
        match response.status {
            0 => Err(RequestFailure::NoResponse("connection refused".to_string())),
            _ => Ok(response),
        }
    }
}

/// A clock that advances only by sleeping.
#[derive(Default)]
struct FakeClock {
    total_sleep: Duration,
    sleep_count: usize,
    /// Simulates a cancellation after this many sleeps.
    cancel_after: Option<usize>,
}

impl Environment for FakeClock {
    fn now(&self) -> i64 {
        NOW + self.total_sleep.as_nanos() as i64
    }

    fn sleep(&mut self, duration: Duration) {
        self.total_sleep += duration;
        self.sleep_count += 1;
    }

    fn is_cancelled(&self) -> bool {
        self.cancel_after
            .is_some_and(|limit| self.sleep_count > limit)
    }
}

fn options(scratch: Option<&str>) -> ExamineOptions {
    ExamineOptions {
        scratch_database: scratch.map(str::to_string),
        ..ExamineOptions::default()
    }
}

fn run(old: &mut MockServer, new: &mut MockServer, options: &ExamineOptions) -> Report {
    examine(Some(old), new, &mut FakeClock::default(), options).unwrap()
}

fn write_targets(server: &MockServer) -> Vec<&str> {
    let writes = server
        .requests
        .iter()
        .filter(|request| !request.is_read_only());
    writes.map(|request| &*request.target).collect()
}

#[test]
fn identical_servers_pass_without_writes() {
    let (mut old, mut new) = (MockServer::healthy(), MockServer::healthy());
    let report = run(&mut old, &mut new, &options(None));
    assert_eq!(report.conclusion, Conclusion::Passed, "{report}");
    assert_eq!(
        report.total.same + report.total.empty,
        report.findings.len()
    );
    assert!(report.total.same > 80, "{report}");
    assert_eq!((write_targets(&old), write_targets(&new)), (vec![], vec![]));
    let text = report.to_string();
    assert!(text.contains("You can switch"), "{text}");
    assert_eq!(report.verdict.len(), 3);
}

#[test]
fn scratch_database_is_dropped_even_when_cancelled() {
    // Returns the number of sleeps and the number of write requests.
    let run_until = |cancel_after| {
        let (mut old, mut new) = (MockServer::healthy(), MockServer::healthy());
        let mut clock = FakeClock {
            cancel_after,
            ..FakeClock::default()
        };
        let options = options(Some("_doctor_1"));
        let report = examine(Some(&mut old), &mut new, &mut clock, &options).unwrap();
        assert_eq!(report.is_complete, cancel_after.is_none());
        assert_eq!(
            report.verdict[1].contains("You can switch"),
            report.is_complete
        );
        let writes = write_targets(&old);
        assert_eq!(writes.len(), self::write_targets(&new).len());
        let first_and_last = [writes.first().copied(), writes.last().copied()];
        let expected = [
            "/query?q=CREATE+DATABASE+_doctor_1",
            "/query?q=DROP+DATABASE+_doctor_1",
        ];
        assert!(
            writes.is_empty() || first_and_last == expected.map(Some),
            "{writes:?}"
        );
        (clock.sleep_count, writes.len())
    };
    let (sleep_count, total_writes) = run_until(None);
    let (_, partial_writes) = run_until(Some(sleep_count - 10));
    assert!(
        total_writes > partial_writes && partial_writes > 20,
        "{total_writes} {partial_writes}"
    );
    assert_eq!(run_until(Some(0)).1, 0);
}

#[test]
fn requests_to_the_old_server_are_rate_limited() {
    let (mut old, mut new) = (MockServer::healthy(), MockServer::healthy());
    let mut clock = FakeClock::default();
    let options = ExamineOptions {
        rate_limit: 10,
        ..ExamineOptions::default()
    };
    examine(Some(&mut old), &mut new, &mut clock, &options).unwrap();
    let expected_sleep = Duration::from_millis(100) * (old.requests.len() as u32 - 1);
    assert_eq!(clock.total_sleep, expected_sleep);
}

#[test]
fn difference_report_shows_both_values() {
    let mut new = MockServer::new(|request, response| {
        if request
            .statements()
            .is_some_and(|text| text.contains("moving_average"))
        {
            let text = String::from_utf8_lossy(&response.body).replace("0.5", "0.5000005");
            response.body = text.into_bytes();
        }
    });
    let report = run(&mut MockServer::healthy(), &mut new, &options(None));
    assert_eq!(report.total.different, 1);
    let text = report.to_string();
    for part in [
        "grafana-panel",
        "values[0][1]",
        "old: 0.5\n",
        "new: 0.5000005\n",
        "Do not switch yet.",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

/// When timestamps are equal, HyperbyteDB's `last()` returns the larger value. That rule must not hide a wrong result.
#[test]
fn larger_last_value_is_harmless_only_if_per_series_results_are_equal() {
    for (is_faulty, expected_differences) in [(false, 0), (true, 1)] {
        let mut new = MockServer::new(move |request, response| {
            let text = request.statements().unwrap_or_default();
            let is_per_series = text.contains("*");
            if text.contains("SELECT last(v) AS value") && (is_faulty || !is_per_series) {
                let text = String::from_utf8_lossy(&response.body).replace("0.5", "0.75");
                response.body = text.into_bytes();
            }
        });
        let logged = LoggedQuery {
            request: Request::query("d", "ns", "SELECT last(v) AS value FROM m"),
            count: 1,
        };
        let options = ExamineOptions {
            access_log: Some(AccessLog {
                queries: vec![logged],
                ..AccessLog::default()
            }),
            ..ExamineOptions::default()
        };
        let report = run(&mut MockServer::healthy(), &mut new, &options);
        assert_eq!(report.total.different, expected_differences, "{report}");
        assert_eq!(report.total.harmless, 1 - expected_differences, "{report}");
    }
}

#[test]
fn query_is_reported_as_unstable_when_the_old_server_varies_its_response() {
    let mut count = 0;
    let mut old = MockServer::new(move |request, response| {
        if request
            .statements()
            .is_some_and(|text| text.contains("spread("))
        {
            count += 1;
            let text = String::from_utf8_lossy(&response.body).replace("0.5", &count.to_string());
            response.body = text.into_bytes();
        }
    });
    let report = run(&mut old, &mut MockServer::healthy(), &options(None));
    assert_eq!((report.total.unstable, report.total.different), (1, 0));
    assert_eq!(report.conclusion, Conclusion::Inconclusive);
}

#[test]
fn unreachable_or_unauthorized_server_aborts_examination() {
    let mut remaining_requests = 100;
    let mut new = MockServer::new(move |_, response| {
        remaining_requests -= 1;
        if remaining_requests < 0 {
            response.status = 0;
        }
    });
    let mut clock = FakeClock::default();
    let result = examine(
        Some(&mut MockServer::healthy()),
        &mut new,
        &mut clock,
        &options(None),
    );
    let error = result.unwrap_err();
    assert_eq!(
        error.to_string(),
        "the new server is unreachable: connection refused"
    );
    let mut unauthorized = MockServer::new(|_, response| {
        response.status = 401;
        response.body = b"{\"error\":\"authorization failed\"}".to_vec();
    });
    let result = examine(
        Some(&mut unauthorized),
        &mut MockServer::healthy(),
        &mut clock,
        &options(None),
    );
    let error = result.unwrap_err().to_string();
    assert!(
        error.starts_with("the old server rejected SHOW DATABASES: authorization failed"),
        "{error}"
    );
}

#[test]
fn examination_fails_when_the_database_is_unknown() {
    let options = ExamineOptions {
        databases: vec!["telegraph".to_string()],
        ..ExamineOptions::default()
    };
    let result = examine(
        Some(&mut MockServer::healthy()),
        &mut MockServer::healthy(),
        &mut FakeClock::default(),
        &options,
    );
    let error = result.unwrap_err().to_string();
    assert!(
        error.starts_with("the old server has no database \"telegraph\""),
        "{error}"
    );
}

#[test]
fn report_advises_migration_when_the_new_server_lacks_a_database() {
    let empty = |request: &Request, response: &mut Response| {
        if request.statements().is_some() {
            response.body = b"{\"results\":[{\"statement_id\":0}]}".to_vec();
        }
    };
    let report = run(
        &mut MockServer::healthy(),
        &mut MockServer::new(empty),
        &options(None),
    );
    assert_eq!(
        report.verdict[1],
        "Do not switch yet. The first difference is in \"databases\". Copy it with `hyperbytedb migrate run`."
    );
    let Verdict::Differs(differences) = &report.findings[1].verdict else {
        panic!("{:?}", report.findings[1]);
    };
    assert_eq!(
        (differences[0].kind, &*differences[0].path),
        (DifferenceKind::MissingRow, "d")
    );
}

#[test]
fn single_server_is_checked_against_expectations() {
    let request_count = Rc::new(RefCell::new(0));
    let count = Rc::clone(&request_count);
    let mut new = MockServer::new(move |request, response| {
        if request.target.contains("epoch=ms")
            && request.statements().as_deref() == Some("SHOW measurements")
        {
            *count.borrow_mut() += 1;
            response.status = 500;
        }
    });
    let options = ExamineOptions {
        clients: vec!["grafana".to_string()],
        ..ExamineOptions::default()
    };
    let report = examine(None, &mut new, &mut FakeClock::default(), &options).unwrap();
    let different = report
        .findings
        .iter()
        .filter(|finding| matches!(finding.verdict, Verdict::Differs(_)));
    let names: Vec<&str> = different.map(|finding| &*finding.name).collect();
    assert!(
        names.contains(&"Grafana 11.1: grafana-tests-its-source"),
        "{names:?}"
    );
    assert!(
        names.iter().all(|name| name.starts_with("Grafana")),
        "{names:?}"
    );
    assert!(*request_count.borrow() > 0);
}
