//! Reports query cost to clients: Grafana shows headers with a certain prefix in its inspector, and browsers show
//! `Server-Timing`.

use std::time::Duration;

use hyper::header::{HeaderMap, HeaderName, HeaderValue, USER_AGENT};
use query::scan_cost::ScanFigures;

/// The header with which other clients request the cost.
const WANTED: &str = "x-hyperbytedb-cost";
const SERVER_TIMING: HeaderName = HeaderName::from_static("server-timing");

/// Returns true if the client shows the cost of queries.
#[must_use]
pub fn is_wanted(request: &HeaderMap) -> bool {
    let agent = request.get(USER_AGENT);
    agent.is_some_and(|agent| agent.as_bytes().starts_with(b"Grafana/"))
        || request.get(WANTED).is_some_and(|value| value == "true")
}

/// Adds the cost headers. Rows, bytes and time are known only if the response is complete before its head is sent.
pub fn tell(headers: &mut HeaderMap, figures: &ScanFigures, took: Option<Duration>) {
    let mut add = |name: &'static str, value: String| {
        if let Ok(value) = HeaderValue::try_from(value) {
            headers.insert(HeaderName::from_static(name), value);
        }
    };
    add(
        "x-grafana-meta-add-hyperbytedb-executor",
        figures.executor.to_string(),
    );
    add(
        "x-grafana-meta-add-hyperbytedb-files",
        figures.files.to_string(),
    );
    add(
        "x-grafana-meta-add-hyperbytedb-series",
        figures.series.to_string(),
    );
    let mut timing = format!(
        "executor;desc=\"{}\", files;desc=\"{}\", series;desc=\"{}\"",
        figures.executor, figures.files, figures.series
    );
    if let Some(took) = took {
        let milliseconds = format!("{:.3}", took.as_secs_f64() * 1e3);
        timing.push_str(&format!(
            ", rows;desc=\"{}\", bytes;desc=\"{}\", query;dur={milliseconds}",
            figures.rows, figures.bytes
        ));
        add(
            "x-grafana-meta-add-hyperbytedb-rows",
            figures.rows.to_string(),
        );
        add(
            "x-grafana-meta-add-hyperbytedb-bytes-read",
            figures.bytes.to_string(),
        );
        add("x-grafana-meta-add-hyperbytedb-milliseconds", milliseconds);
    }
    if let Ok(timing) = HeaderValue::try_from(timing) {
        headers.insert(SERVER_TIMING, timing);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grafana_and_those_who_ask_are_told() {
        let wanted = |name: &'static str, value: &'static str| {
            let mut headers = HeaderMap::new();
            headers.insert(name, HeaderValue::from_static(value));
            is_wanted(&headers)
        };
        assert!(wanted("user-agent", "Grafana/12.3.0"));
        assert!(wanted("x-hyperbytedb-cost", "true"));
        assert!(!wanted("user-agent", "curl/8"));
    }

    #[test]
    fn an_answer_that_still_grows_has_no_totals() {
        let figures = ScanFigures {
            executor: "direct",
            files: 1,
            series: 2,
            rows: 3,
            bytes: 4,
        };
        let mut headers = HeaderMap::new();
        tell(&mut headers, &figures, None);
        assert!(headers.get("x-grafana-meta-add-hyperbytedb-rows").is_none());
        tell(&mut headers, &figures, Some(Duration::from_millis(5)));
        let timing = headers[SERVER_TIMING].to_str().unwrap();
        assert!(timing.ends_with("query;dur=5.000"), "{timing}");
        assert_eq!(headers["x-grafana-meta-add-hyperbytedb-rows"], "3");
    }
}
