//! Reports query cost to clients: Grafana shows headers with a certain prefix in its inspector, and browsers show
//! `Server-Timing`.

use std::time::Duration;

use hyper::header::{HeaderMap, HeaderName, HeaderValue, USER_AGENT};
use query::scan_stats::ScanStatsSnapshot;

/// The header with which clients other than Grafana request the cost.
const COST_REQUEST_HEADER: &str = "x-hyperbytedb-cost";
const SERVER_TIMING: HeaderName = HeaderName::from_static("server-timing");

/// Returns true if the client is Grafana or has explicitly asked for the query cost.
#[must_use]
pub fn is_requested(request_headers: &HeaderMap) -> bool {
    let agent = request_headers.get(USER_AGENT);
    agent.is_some_and(|agent| agent.as_bytes().starts_with(b"Grafana/"))
        || request_headers
            .get(COST_REQUEST_HEADER)
            .is_some_and(|value| value == "true")
}

/// Adds the cost headers. Rows, bytes and time are known only if the response is complete before its head is sent.
pub fn add_headers(headers: &mut HeaderMap, stats: &ScanStatsSnapshot, elapsed: Option<Duration>) {
    let mut add = |name: &'static str, value: String| {
        if let Ok(value) = HeaderValue::try_from(value) {
            headers.insert(HeaderName::from_static(name), value);
        }
    };

    add(
        "x-grafana-meta-add-hyperbytedb-executor",
        stats.executor.to_string(),
    );
    add(
        "x-grafana-meta-add-hyperbytedb-files",
        stats.files.to_string(),
    );
    add(
        "x-grafana-meta-add-hyperbytedb-series",
        stats.series.to_string(),
    );

    let mut timing = format!(
        "executor;desc=\"{}\", files;desc=\"{}\", series;desc=\"{}\"",
        stats.executor, stats.files, stats.series
    );
    if let Some(elapsed) = elapsed {
        let milliseconds = format!("{:.3}", elapsed.as_secs_f64() * 1e3);
        timing.push_str(&format!(
            ", rows;desc=\"{}\", bytes;desc=\"{}\", query;dur={milliseconds}",
            stats.rows, stats.bytes
        ));
        add(
            "x-grafana-meta-add-hyperbytedb-rows",
            stats.rows.to_string(),
        );
        add(
            "x-grafana-meta-add-hyperbytedb-bytes-read",
            stats.bytes.to_string(),
        );
        add("x-grafana-meta-add-hyperbytedb-milliseconds", milliseconds);
    }

    if let Ok(timing) = HeaderValue::try_from(timing) {
        headers.insert(SERVER_TIMING, timing);
    }
}

/// Adds what the scans of an SQL statement have sent to the SQL engine, if it has any. Call it after [`add_headers`].
pub fn add_pushdown(headers: &mut HeaderMap, pushdown: &str) {
    if pushdown.is_empty() {
        return;
    }
    let Some(Ok(timing)) = headers.get(SERVER_TIMING).map(HeaderValue::to_str) else {
        return;
    };
    let timing = format!("{timing}, pushdown;desc=\"{pushdown}\"");
    let own_header = HeaderName::from_static("x-grafana-meta-add-hyperbytedb-pushdown");
    for (name, value) in [(SERVER_TIMING, timing.as_str()), (own_header, pushdown)] {
        if let Ok(value) = HeaderValue::try_from(value) {
            headers.insert(name, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cost_is_reported_to_grafana_and_on_request() {
        let requests_cost = |name: &'static str, value: &'static str| {
            let mut headers = HeaderMap::new();
            headers.insert(name, HeaderValue::from_static(value));
            is_requested(&headers)
        };
        assert!(requests_cost("user-agent", "Grafana/12.3.0"));
        assert!(requests_cost("x-hyperbytedb-cost", "true"));
        assert!(!requests_cost("user-agent", "curl/8"));
    }

    #[test]
    fn streaming_response_omits_totals() {
        let stats = ScanStatsSnapshot {
            executor: "direct",
            files: 1,
            series: 2,
            rows: 3,
            bytes: 4,
        };
        let mut headers = HeaderMap::new();
        add_headers(&mut headers, &stats, None);
        assert!(headers.get("x-grafana-meta-add-hyperbytedb-rows").is_none());
        add_headers(&mut headers, &stats, Some(Duration::from_millis(5)));
        let timing = headers[SERVER_TIMING].to_str().unwrap();
        assert!(timing.ends_with("query;dur=5.000"), "{timing}");
        assert_eq!(headers["x-grafana-meta-add-hyperbytedb-rows"], "3");
    }
}
