use hyper::{HeaderMap, StatusCode};

use super::*;

/// The time of each line is its index.
fn outbox(lines: &[String]) -> Outbox {
    let mut outbox = Outbox::default();
    for (time, line) in (0..).zip(lines) {
        outbox.text.extend(line.trim_end().bytes());
        outbox.end_line("m", time);
    }
    outbox
}

fn response(status: u16, body: &str) -> Result<WriteResponse, SendError> {
    let status = StatusCode::from_u16(status).unwrap();
    Ok(WriteResponse::classify(
        status,
        &HeaderMap::new(),
        body.as_bytes(),
    ))
}

fn good_lines(count: usize) -> Vec<String> {
    (0..count)
        .map(|number| format!("good {number}\n"))
        .collect()
}

#[test]
fn every_line_but_the_refused_ones_arrives_once_despite_failures_and_a_size_limit() {
    let line = |number| match number % 97 {
        5 | 6 => format!("bad {number}\n"),
        50 => format!("{}\n", "long".repeat(200)),
        _ => format!("good {number}\n"),
    };
    let lines: Vec<_> = (0..1000).map(line).collect();
    let mut outbox = outbox(&lines);
    let mut stored = String::new();
    let mut requests = 0;

    let mut send = |request: &[u8]| {
        let text = std::str::from_utf8(request).unwrap();
        requests += 1;
        let status = match () {
            () if requests % 7 == 0 => 503,
            () if text.len() > 500 => 413,
            () if text.contains("bad") => 400,
            () => 204,
        };
        stored += if status == 204 { text } else { "" };
        response(status, "")
    };
    while outbox.flush(&mut send).is_err() {}

    let good: Vec<_> = lines
        .iter()
        .filter(|line| line.starts_with("good"))
        .cloned()
        .collect();
    assert_eq!(stored, good.concat());
    let counts = outbox.take_counts();
    assert_eq!(
        [counts.sent, counts.refused],
        [good.len() as u64, 1000 - good.len() as u64]
    );
    assert!(outbox.is_empty() && requests < 800, "{requests}");
}

#[test]
fn proxy_that_refuses_everything_for_any_number_of_requests_costs_no_line() {
    let lines = good_lines(20);
    for (status, body) in [
        (400, "Client sent an HTTP request to an HTTPS server."),
        (400, "<html>Bad Request"),
        (413, ""),
        (422, r#"{"message":"blocked"}"#),
        (200, ""),
    ] {
        for outage_requests in 1..20 {
            let mut outbox = outbox(&lines);
            let mut stored = Vec::new();
            let mut requests = 0;

            let mut send = |request: &[u8]| {
                requests += 1;
                if requests <= outage_requests {
                    return response(status, body);
                }
                stored.extend_from_slice(request);
                response(204, "")
            };
            while outbox.flush(&mut send).is_err() {}

            assert_eq!(
                stored,
                lines.concat().as_bytes(),
                "{status} {outage_requests}"
            );
            assert_eq!(outbox.take_counts().refused, 0);
        }
    }
}

#[test]
fn destination_that_refuses_empty_writes_and_one_line_costs_only_that_line() {
    let mut outbox = outbox(&good_lines(20));
    let mut send = |request: &[u8]| match std::str::from_utf8(request).unwrap() {
        "" => response(400, "incoming write was empty"),
        text if text.contains("good 13") => response(400, "invalid column type"),
        _ => response(204, ""),
    };
    outbox.flush(&mut send).unwrap();

    let counts = outbox.take_counts();
    assert_eq!([counts.sent, counts.refused], [19, 1]);
    let wanted = RefusedSpan {
        measurement: Some("m".to_string()),
        times: TimeSpan::new(13, 13),
    };
    assert_eq!(counts.spans.as_slice(), [wanted]);
}
