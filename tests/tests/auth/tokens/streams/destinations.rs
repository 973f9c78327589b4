//! Streams to other products, and through proxies that answer in the destination's place.

use std::io::Read;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use flate2::read::GzDecoder;
use process_tests::clock::FakeClock;
use process_tests::http_faults::HttpFaultProxy;
use process_tests::influxdb::InfluxDb;
use process_tests::wait;
use serde_json::{Value, json};

use super::{Destination, create_stream, wait_for_stream, wait_until_sent, write};
use crate::tokens::{secured, set_up, text};

/// A status and a body.
type Interception = Option<(&'static str, &'static str)>;

/// A proxy that shows the lines of each request to `intercept`.
fn proxy(
    far: &Destination,
    intercept: impl Fn(&str) -> Interception + Send + Sync + 'static,
) -> HttpFaultProxy {
    let interceptor = move |_: &str, body: &[u8]| {
        let mut lines = String::new();
        GzDecoder::new(body).read_to_string(&mut lines).unwrap();
        intercept(&lines)
    };
    let address = far.proxy.url().replace("http://", "");
    HttpFaultProxy::with_interceptor(&address, 1, Box::new(interceptor))
}

#[test]
fn answer_of_a_proxy_neither_delivers_nor_refuses_points() {
    let sandbox = secured();
    let (_node, source) = set_up(&sandbox);
    let far = Destination::start();
    let answer: Arc<Mutex<Interception>> = Arc::default();
    let current_answer = answer.clone();
    let proxy = proxy(&far, move |_| *current_answer.lock().unwrap());
    let path = create_stream(&source, &proxy.url(), json!({}));
    write(&source, "m v=1i 0");
    far.wait_for_count(1);

    let answers = [
        ("200 OK", "<html>Log in</html>"),
        ("200 OK", &*"<p>Log in".repeat(10_000).leak()),
        ("200 OK", ""),
        (
            "400 Bad Request",
            "<html>Plain HTTP was sent to an HTTPS port",
        ),
        (
            "400 Bad Request",
            "Client sent an HTTP request to an HTTPS server.",
        ),
    ];
    for (time, (status, body)) in (1..).zip(answers) {
        *answer.lock().unwrap() = Some((status, body));
        write(&source, &format!("m v=1i {time}"));
        source.expect(400, "POST", &format!("{path}/validate"), &Value::Null);
        wait_for_stream(&source, &path, "latestErrorMessage", Value::is_string);
        assert_ne!(source.get(&path)["remainingBytesToBeSynced"], 0);

        *answer.lock().unwrap() = None;
        far.wait_for_count(time + 1);
        wait_for_stream(&source, &path, "latestErrorMessage", Value::is_null);
    }
    assert_eq!(source.get(&path)["refusedPoints"], 0);
}

#[test]
fn destination_that_refuses_empty_writes_gets_the_points() {
    let sandbox = secured();
    let (_node, source) = set_up(&sandbox);
    let far = Destination::start();
    for (time, message, validation) in [(0, "incoming write was empty", 204), (1, "no data", 400)] {
        let refusal = ("400 Bad Request", message);
        let proxy = proxy(&far, move |lines| lines.is_empty().then_some(refusal));
        let path = create_stream(&source, &proxy.url(), json!({}));
        source.expect(
            validation,
            "POST",
            &format!("{path}/validate"),
            &Value::Null,
        );

        write(&source, &format!("m v=1i {time}"));
        far.wait_for_count(time + 1);
        source.delete(&path);
    }
}

#[test]
fn destination_that_refuses_empty_writes_in_unknown_words_shows_no_error_once_it_has_stored_lines()
{
    let mut sandbox = secured();
    let clock = FakeClock::install(&mut sandbox);
    let (_node, source) = set_up(&sandbox);
    let far = Destination::start();
    let probes = Arc::new(AtomicUsize::new(0));
    let counted = probes.clone();
    let proxy = proxy(&far, move |lines| {
        counted.fetch_add(usize::from(lines.is_empty()), Ordering::Relaxed);
        let is_refused = lines.is_empty() || lines.contains("bad");
        is_refused.then_some(("400 Bad Request", "no"))
    });
    let path = create_stream(&source, &proxy.url(), json!({}));
    write(&source, "m v=1i 0");
    far.wait_for_count(1);

    write(&source, "bad v=1i 0");
    wait_for_stream(&source, &path, "refusedPoints", |count| count == 1);
    wait_until_sent(&source, &path);

    // An idle stream probes once a minute.
    let earlier_probes = probes.load(Ordering::Relaxed);
    clock.set(60);
    wait::until("the idle stream has probed", || {
        (probes.load(Ordering::Relaxed) > earlier_probes).then_some(())
    });
    let has_error = || source.get(&path)["latestErrorMessage"].is_string();
    let failed = wait::within(Duration::from_secs(2), || has_error().then_some(()));
    assert!(failed.is_none());
}

#[test]
fn influxdb_gets_all_points_but_those_that_it_refuses() {
    let influxdb = InfluxDb::start();
    let far = influxdb.client();
    far.run("CREATE DATABASE first");
    far.write("first", "conflict v=1i 0");

    let sandbox = secured().with("write", "unsigned_integers", "true");
    let (_node, source) = set_up(&sandbox);
    let lines: Vec<_> = (0..100)
        .map(|time| format!("m v=1,s=\"a b\" {time}"))
        .collect();
    write(&source, &lines.join("\n"));
    write(&source, "conflict v=1.5 1");
    let path = create_stream(&source, far.url(), json!({ "sendHistory": true }));
    source.expect(204, "POST", &format!("{path}/validate"), &Value::Null);
    wait_for_stream(&source, &path, "refusedPoints", |count| count == 1);

    write(&source, "m v=2 100\nunsigned v=1u 1");
    wait_until_sent(&source, &path);
    assert_eq!(source.get(&path)["refusedPoints"], 2);
    assert_eq!(far.rows("first", "SELECT sum(v) FROM m")[0][1], 102);
}

#[test]
fn special_samples_reach_hyperbytedb_but_not_influxdb() {
    let influxdb = InfluxDb::start();
    influxdb.client().run("CREATE DATABASE first");
    let hyperbytedb = super::Destination::start();
    let sandbox = secured();
    let (_node, source) = set_up(&sandbox);
    write(&source, "m __special__=0i 1\nm __special__=1i,value=5 2");

    let paths = [influxdb.client().url(), &hyperbytedb.proxy.url()]
        .map(|url| create_stream(&source, url, json!({ "sendHistory": true })));

    hyperbytedb.wait_for(
        "SELECT count(__special__) FROM m",
        &json!([["1970-01-01T00:00:00Z", 2]]),
    );
    wait_until_sent(&source, &paths[0]);
    assert_eq!(
        json!(influxdb.client().rows("first", "SELECT * FROM m")),
        json!([[2, 5]])
    );
    assert_eq!(source.get(&paths[0])["refusedPoints"], 0);
}

#[test]
fn long_error_fits_the_header_buffer_of_a_proxy_and_stays_whole_in_the_body() {
    let sandbox = secured();
    let (_node, source) = set_up(&sandbox);
    let lines: Vec<_> = (0..100)
        .map(|number| format!("broken{number} v="))
        .collect();

    let reply = source.write("first", &lines.join("\n"));
    assert_eq!(reply.status, 400);
    let header = reply.header("X-Influxdb-Error");
    assert!(header.contains("broken0"), "{header}");
    assert!(header.len() <= 1024, "{header}");

    let message = text(&reply.json()["message"]);
    assert!(message.len() > 1024, "{message}");
    assert!(message.contains("broken99"), "{message}");
}

#[test]
fn requests_shrink_with_each_streams_share_of_the_memory() {
    let sandbox = secured().with("server", "memory_mb", "256");
    let (_node, source) = set_up(&sandbox);
    let far = Destination::start();
    let largest = Arc::new(AtomicUsize::new(0));
    let recorded = largest.clone();
    let proxy = proxy(&far, move |lines| {
        recorded.fetch_max(lines.len(), Ordering::Relaxed);
        Some(("204 No Content", ""))
    });
    let paths: Vec<_> = (0..10)
        .map(|number| create_stream(&source, &format!("{}/{number}", proxy.url()), json!({})))
        .collect();

    let value = "x".repeat(1000);
    let lines: Vec<_> = (0..1000)
        .map(|time| format!("m s=\"{value}\" {time}"))
        .collect();
    write(&source, &lines.join("\n"));
    paths.iter().for_each(|path| wait_until_sent(&source, path));

    // Ten streams share 16 MiB.
    let largest = largest.load(Ordering::Relaxed);
    assert!((100_000..250_000).contains(&largest), "{largest}");
}
