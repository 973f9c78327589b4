use std::cell::RefCell;
use std::rc::Rc;

use serde_json::{Value, json};

use super::*;
use crate::access_log::LoggedQuery;
use crate::difference::Kind;
use crate::report::Conclusion;
use crate::verdict::Verdict;

const NOW: i64 = 1_700_000_000_000_000_000;

type Change = dyn FnMut(&Request, &mut Reply);

/// A server with one database. `change` injects faults into its replies.
struct Model {
    asked: Vec<Request>,
    change: Box<Change>,
}

impl Model {
    fn new(change: impl FnMut(&Request, &mut Reply) + 'static) -> Self {
        Self {
            asked: Vec::new(),
            change: Box::new(change),
        }
    }

    fn sound() -> Self {
        Self::new(|_, _| {})
    }
}

fn table(columns: &[&str], values: Value) -> Value {
    json!([{ "name": "m", "columns": columns, "values": values }])
}

fn answer(text: &str) -> Value {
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

impl Server for Model {
    fn ask(&mut self, request: &Request) -> Result<Reply, NoReply> {
        self.asked.push(request.clone());
        let headers = [
            ("Content-Type", "application/json"),
            ("X-Influxdb-Version", "1.8.10"),
        ];
        let mut reply = Reply {
            status: if request.path() == "/ping" || request.path() == "/write" {
                204
            } else {
                200
            },
            headers: headers
                .map(|(name, value)| (name.to_string(), value.to_string()))
                .to_vec(),
            ..Reply::default()
        };
        if let Some(text) = request.statements() {
            let results = json!({ "results": [{ "statement_id": 0, "series": answer(&text) }] });
            reply.body = results.to_string().into_bytes();
        }
        (self.change)(request, &mut reply);
        match reply.status {
            0 => Err(NoReply::Silent("connection refused".to_string())),
            _ => Ok(reply),
        }
    }
}

/// A clock that advances only by sleeping.
#[derive(Default)]
struct Stopwatch {
    waited: Duration,
    waits: usize,
    /// Simulates a cancellation after this many sleeps.
    stops_after: Option<usize>,
}

impl Surroundings for Stopwatch {
    fn now(&self) -> i64 {
        NOW + self.waited.as_nanos() as i64
    }

    fn wait(&mut self, time: Duration) {
        self.waited += time;
        self.waits += 1;
    }

    fn is_stopped(&self) -> bool {
        self.stops_after.is_some_and(|waits| self.waits > waits)
    }
}

fn options(scratch: Option<&str>) -> Options {
    Options {
        scratch: scratch.map(str::to_string),
        ..Options::default()
    }
}

fn run(old: &mut Model, new: &mut Model, options: &Options) -> Report {
    examine(Some(old), new, &mut Stopwatch::default(), options).unwrap()
}

fn writes(model: &Model) -> Vec<&str> {
    let writes = model.asked.iter().filter(|request| !request.is_reading());
    writes.map(|request| &*request.target).collect()
}

#[test]
fn equal_servers_are_the_same_and_nothing_is_written_unasked() {
    let (mut old, mut new) = (Model::sound(), Model::sound());
    let report = run(&mut old, &mut new, &options(None));
    assert_eq!(report.conclusion, Conclusion::Passed, "{report}");
    assert_eq!(
        report.total.same + report.total.empty,
        report.findings.len()
    );
    assert!(report.total.same > 80, "{report}");
    assert_eq!((writes(&old), writes(&new)), (vec![], vec![]));
    let text = report.to_string();
    assert!(text.contains("You can switch"), "{text}");
    assert_eq!(report.verdict.len(), 3);
}

#[test]
fn a_scratch_database_takes_all_writes_and_goes_when_the_user_stops() {
    // Returns the number of sleeps and the number of write requests.
    let examined = |stops_after| {
        let (mut old, mut new) = (Model::sound(), Model::sound());
        let mut clock = Stopwatch {
            stops_after,
            ..Stopwatch::default()
        };
        let options = options(Some("_doctor_1"));
        let report = examine(Some(&mut old), &mut new, &mut clock, &options).unwrap();
        assert_eq!(report.is_complete, stops_after.is_none());
        assert_eq!(
            report.verdict[1].contains("You can switch"),
            report.is_complete
        );
        let writes = writes(&old);
        assert_eq!(writes.len(), self::writes(&new).len());
        let ends = [writes.first().copied(), writes.last().copied()];
        let wanted = [
            "/query?q=CREATE+DATABASE+_doctor_1",
            "/query?q=DROP+DATABASE+_doctor_1",
        ];
        assert!(writes.is_empty() || ends == wanted.map(Some), "{writes:?}");
        (clock.waits, writes.len())
    };
    let (waits, all) = examined(None);
    let (_, some) = examined(Some(waits - 10));
    assert!(all > some && some > 20, "{all} {some}");
    assert_eq!(examined(Some(0)).1, 0);
}

#[test]
fn the_old_server_is_asked_no_faster_than_agreed() {
    let (mut old, mut new) = (Model::sound(), Model::sound());
    let mut clock = Stopwatch::default();
    let options = Options {
        rate: 10,
        ..Options::default()
    };
    examine(Some(&mut old), &mut new, &mut clock, &options).unwrap();
    let due = Duration::from_millis(100) * (old.asked.len() as u32 - 1);
    assert_eq!(clock.waited, due);
}

#[test]
fn a_fault_is_named_with_both_answers() {
    let mut new = Model::new(|request, reply| {
        if request
            .statements()
            .is_some_and(|text| text.contains("moving_average"))
        {
            let text = String::from_utf8_lossy(&reply.body).replace("0.5", "0.5000005");
            reply.body = text.into_bytes();
        }
    });
    let report = run(&mut Model::sound(), &mut new, &options(None));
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

/// For equal timestamps HyperbyteDB returns the larger value, but that must not excuse a wrong value.
#[test]
fn a_larger_last_value_is_harmless_only_if_each_series_agrees() {
    for (is_wrong, different) in [(false, 0), (true, 1)] {
        let mut new = Model::new(move |request, reply| {
            let text = request.statements().unwrap_or_default();
            let is_apart = text.contains("*");
            if text.contains("SELECT last(v) AS value") && (is_wrong || !is_apart) {
                let text = String::from_utf8_lossy(&reply.body).replace("0.5", "0.75");
                reply.body = text.into_bytes();
            }
        });
        let logged = LoggedQuery {
            request: Request::query("d", "ns", "SELECT last(v) AS value FROM m"),
            count: 1,
        };
        let options = Options {
            access_log: Some(AccessLog {
                queries: vec![logged],
                ..AccessLog::default()
            }),
            ..Options::default()
        };
        let report = run(&mut Model::sound(), &mut new, &options);
        assert_eq!(report.total.different, different, "{report}");
        assert_eq!(report.total.harmless, 1 - different, "{report}");
    }
}

#[test]
fn an_old_server_that_disagrees_with_itself_is_unstable() {
    let mut count = 0;
    let mut old = Model::new(move |request, reply| {
        if request
            .statements()
            .is_some_and(|text| text.contains("spread("))
        {
            count += 1;
            let text = String::from_utf8_lossy(&reply.body).replace("0.5", &count.to_string());
            reply.body = text.into_bytes();
        }
    });
    let report = run(&mut old, &mut Model::sound(), &options(None));
    assert_eq!((report.total.unstable, report.total.different), (1, 0));
    assert_eq!(report.conclusion, Conclusion::Inconclusive);
}

#[test]
fn a_server_that_is_gone_ends_the_examination() {
    let mut left = 100;
    let mut new = Model::new(move |_, reply| {
        left -= 1;
        if left < 0 {
            reply.status = 0;
        }
    });
    let mut clock = Stopwatch::default();
    let ended = examine(
        Some(&mut Model::sound()),
        &mut new,
        &mut clock,
        &options(None),
    );
    let error = ended.unwrap_err();
    assert_eq!(
        error.to_string(),
        "the new server is unreachable: connection refused"
    );
    let mut closed = Model::new(|_, reply| {
        reply.status = 401;
        reply.body = b"{\"error\":\"authorization failed\"}".to_vec();
    });
    let ended = examine(
        Some(&mut closed),
        &mut Model::sound(),
        &mut clock,
        &options(None),
    );
    let error = ended.unwrap_err().to_string();
    assert!(
        error.starts_with("the old server rejected SHOW DATABASES: authorization failed"),
        "{error}"
    );
}

#[test]
fn a_name_that_is_no_database_is_an_error() {
    let options = Options {
        databases: vec!["telegraph".to_string()],
        ..Options::default()
    };
    let ended = examine(
        Some(&mut Model::sound()),
        &mut Model::sound(),
        &mut Stopwatch::default(),
        &options,
    );
    let error = ended.unwrap_err().to_string();
    assert!(
        error.starts_with("the old server has no database \"telegraph\""),
        "{error}"
    );
}

#[test]
fn missing_databases_and_points_say_what_brings_them() {
    let empty = |request: &Request, reply: &mut Reply| {
        if request.statements().is_some() {
            reply.body = b"{\"results\":[{\"statement_id\":0}]}".to_vec();
        }
    };
    let report = run(&mut Model::sound(), &mut Model::new(empty), &options(None));
    assert_eq!(
        report.verdict[1],
        "Do not switch yet. The first difference is in \"databases\". Copy it with `hyperbytedb migrate run`."
    );
    let Verdict::Differs(differences) = &report.findings[1].verdict else {
        panic!("{:?}", report.findings[1]);
    };
    assert_eq!(
        (differences[0].kind, &*differences[0].path),
        (Kind::MissingRow, "d")
    );
}

#[test]
fn one_server_alone_is_held_against_what_clients_expect() {
    let asked = Rc::new(RefCell::new(0));
    let count = Rc::clone(&asked);
    let mut new = Model::new(move |request, reply| {
        if request.target.contains("epoch=ms")
            && request.statements().as_deref() == Some("SHOW measurements")
        {
            *count.borrow_mut() += 1;
            reply.status = 500;
        }
    });
    let options = Options {
        clients: vec!["grafana".to_string()],
        ..Options::default()
    };
    let report = examine(None, &mut new, &mut Stopwatch::default(), &options).unwrap();
    let different = report
        .findings
        .iter()
        .filter(|one| matches!(one.verdict, Verdict::Differs(_)));
    let names: Vec<&str> = different.map(|one| &*one.name).collect();
    assert!(
        names.contains(&"Grafana 11.1: grafana-tests-its-source"),
        "{names:?}"
    );
    assert!(
        names.iter().all(|name| name.starts_with("Grafana")),
        "{names:?}"
    );
    assert!(*asked.borrow() > 0);
}
