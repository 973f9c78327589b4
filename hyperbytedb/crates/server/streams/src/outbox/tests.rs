use hyper::{HeaderMap, StatusCode};

use super::*;

/// The time of each line is its index.
fn outbox(lines: &[String]) -> Outbox {
    let mut outbox = Outbox::default();
    fill(&mut outbox, lines);
    outbox
}

fn fill(outbox: &mut Outbox, lines: &[impl AsRef<str>]) {
    for (time, line) in (0..).zip(lines) {
        outbox.text.extend(line.as_ref().trim_end().bytes());
        outbox.end_line("m", time);
    }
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

            // A later line may have served as the probe.
            assert!(
                stored.ends_with(lines.concat().as_bytes()),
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

/// A destination that refuses empty writes in words of its own.
fn refuse_empty_and_bad(request: &[u8]) -> Result<WriteResponse, SendError> {
    match std::str::from_utf8(request).unwrap() {
        "" => response(400, "no lines in body"),
        text if text.contains("bad") => response(400, "invalid column type"),
        text if text.contains("mixed") => {
            response(400, r#"{"error":"partial write: conflict dropped=1"}"#)
        }
        _ => response(204, ""),
    }
}

#[test]
fn bad_lines_at_any_place_cost_only_themselves_if_the_probe_is_refused_in_unknown_words() {
    for bad in [0..1, 0..19, 5..12, 19..20] {
        let mut lines = good_lines(20);
        lines[bad.clone()].fill("bad".to_string());
        let mut outbox = outbox(&lines);
        outbox.flush(&mut refuse_empty_and_bad).unwrap();

        let counts = outbox.take_counts();
        let refused = bad.len() as u64;
        assert_eq!([counts.sent, counts.refused], [20 - refused, refused]);
        assert_eq!(counts.reason, "invalid column type");
    }
}

#[test]
fn lone_bad_line_is_refused_if_the_last_stored_line_is_stored_again() {
    let mut outbox = outbox(&good_lines(1));
    outbox.flush(&mut refuse_empty_and_bad).unwrap();

    fill(&mut outbox, &["bad"]);
    outbox.flush(&mut refuse_empty_and_bad).unwrap();
    assert_eq!(outbox.take_counts().refused, 1);
}

#[test]
fn lone_bad_line_stays_with_its_own_error_if_a_partial_write_may_have_replaced_the_last_stored_line()
 {
    let mut outbox = outbox(&good_lines(1));
    outbox.flush(&mut refuse_empty_and_bad).unwrap();
    fill(&mut outbox, &["good 0", "mixed"]);
    outbox.flush(&mut refuse_empty_and_bad).unwrap();

    fill(&mut outbox, &["bad"]);
    let error = outbox.flush(&mut refuse_empty_and_bad).unwrap_err();
    assert!(error.to_string().contains("invalid column type"), "{error}");
    assert!(!outbox.is_empty());
}

#[test]
fn proxy_that_refuses_everything_after_lines_were_stored_costs_no_line() {
    let mut outbox = outbox(&good_lines(1));
    outbox.flush(&mut refuse_empty_and_bad).unwrap();

    fill(&mut outbox, &good_lines(20));
    for _ in 0..30 {
        outbox.flush(&mut |_| response(400, "blocked")).unwrap_err();
    }
    outbox.flush(&mut refuse_empty_and_bad).unwrap();

    let counts = outbox.take_counts();
    assert_eq!([counts.sent, counts.refused], [21, 0]);
}
