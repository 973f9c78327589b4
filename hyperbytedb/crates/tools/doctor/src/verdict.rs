//! Compares the replies of two servers to one request.

use std::sync::LazyLock;

use influxql::ast::Statement;
use influxql::parse_query;
use regex::Regex;
use serde::Serialize;
use serde_json::Value;

use crate::difference::{Difference, DifferenceKind};
use crate::document::{ResponseBody, StatementResult};
use crate::request::{Request, Response};
use crate::rules::{self, HarmlessRule};
use crate::table;

#[cfg(test)]
mod tests;

/// The maximum number of differences that are retained per response.
const MAX_DIFFERENCES: usize = 20;

/// The result of comparing two replies.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "snake_case", tag = "verdict", content = "details")]
pub enum Verdict {
    Same,
    /// The responses differ only in ways that these rules explain.
    Harmless(Vec<&'static HarmlessRule>),
    /// The differences that no rule explains, up to `MAX_DIFFERENCES`.
    Differs(Vec<Difference>),
    /// The old server returns a different response each time.
    Unstable,
    /// Neither server returned a response that could be compared.
    BothFailed,
    /// Neither server returned any data, so the comparison proves nothing.
    Empty,
    /// Both servers returned an error, or one denied access. Holds the reason.
    Refused(String),
    /// The query was not sent. Holds the reason.
    Skipped(String),
}

impl Verdict {
    /// Returns true if the responses had content, so that the verdict is evidence for or against switching.
    #[must_use]
    pub fn is_compared(&self) -> bool {
        matches!(self, Self::Same | Self::Harmless(_) | Self::Differs(_))
    }
}

/// A request and the replies of both servers: the input of the rules.
pub struct Exchange<'a> {
    pub request: &'a Request,
    pub old: &'a Response,
    pub new: &'a Response,
    /// The statements of a query, if they can be parsed.
    pub statements: Vec<Statement>,
}

/// Collects the unexplained differences, and the rules that explain the others.
pub(crate) struct DifferenceCollector<'a> {
    exchange: Exchange<'a>,
    rules: Vec<&'static HarmlessRule>,
    differences: Vec<Difference>,
}

impl DifferenceCollector<'_> {
    pub(crate) fn add(&mut self, difference: Difference) {
        match rules::explain(&self.exchange, &difference) {
            Some(rule) if self.rules.contains(&rule) => {}
            Some(rule) => self.rules.push(rule),
            None if self.differences.len() < MAX_DIFFERENCES => self.differences.push(difference),
            None => {}
        }
    }

    fn into_verdict(self) -> Verdict {
        match (self.differences.is_empty(), self.rules.is_empty()) {
            (false, _) => Verdict::Differs(self.differences),
            (true, false) => Verdict::Harmless(self.rules),
            (true, true) => Verdict::Same,
        }
    }
}

/// Compares the replies of two servers to the same request.
#[must_use]
pub fn compare(request: &Request, old: &Response, new: &Response) -> Verdict {
    let old_body = ResponseBody::parse(old);
    let new_body = ResponseBody::parse(new);
    let old_summary = summarize_reply(old, &old_body);
    let new_summary = summarize_reply(new, &new_body);
    if old.status >= 500 && new.status >= 500 && old_summary != new_summary {
        return Verdict::BothFailed;
    }
    let statements = request
        .statements()
        .and_then(|text| parse_query(&text).ok());
    let mut collector = DifferenceCollector {
        exchange: Exchange {
            request,
            old,
            new,
            statements: statements.map_or_else(Vec::new, |query| query.statements),
        },
        rules: Vec::new(),
        differences: Vec::new(),
    };
    if old.status == new.status {
        compare_headers(&mut collector, old, new);
        compare_bodies(&mut collector, old_body, new_body);
    } else {
        // If the statuses differ, any other difference is a consequence, so report only the status.
        collector.add(Difference::new(
            DifferenceKind::Status,
            "status",
            old_summary.into(),
            new_summary.into(),
        ));
    }
    collector.into_verdict()
}

/// The status and the beginning of the body.
fn summarize_reply(reply: &Response, body: &ResponseBody) -> String {
    let text = match body {
        ResponseBody::Error(error) => normalize_error(error),
        ResponseBody::Json(value) => value.to_string(),
        ResponseBody::Bytes(bytes) => String::from_utf8_lossy(bytes).trim().to_string(),
        ResponseBody::Empty | ResponseBody::Results(_) => String::new(),
    };
    let text: String = text.chars().take(200).collect();
    format!("{} {text}", reply.status).trim_end().to_string()
}

/// Returns true for the version that a node reports with `server.report_v2_version`.
pub(crate) fn is_v2_version(version: &str) -> bool {
    version.starts_with("v2.")
}

fn compare_headers(collector: &mut DifferenceCollector, old: &Response, new: &Response) {
    let is_ping = collector.exchange.request.target.starts_with("/ping");
    let mut check = |kind, name: &str, is_same: fn(&str, &str) -> bool| {
        let old = old.header(name);
        let new = new.header(name);
        if !is_same(old, new) {
            collector.add(Difference::new(kind, name, old.into(), new.into()));
        }
    };
    check(DifferenceKind::ContentType, "Content-Type", |old, new| {
        // JSON is always UTF-8, so the charset makes no difference.
        let normalize = |content_type: &str| {
            let content_type = content_type.replace(' ', "").to_ascii_lowercase();
            content_type.replace("application/json;charset=utf-8", "application/json")
        };
        normalize(old) == normalize(new)
    });
    // Clients choose their API based on this header. If a node reports 2.x, only the ping says so, or that one
    // difference would hide all others.
    if is_ping || !is_v2_version(new.header("X-Influxdb-Version")) {
        check(DifferenceKind::Version, "X-Influxdb-Version", |old, new| {
            !old.starts_with("1.") || new.starts_with("1.")
        });
    }
    check(DifferenceKind::RetryAfter, "Retry-After", |old, new| {
        old.is_empty() == new.is_empty()
    });
}

fn compare_bodies(collector: &mut DifferenceCollector, old: ResponseBody, new: ResponseBody) {
    match (old, new) {
        (ResponseBody::Results(old), ResponseBody::Results(new)) => {
            compare_results(collector, old, new);
        }
        (ResponseBody::Error(old), ResponseBody::Error(new)) => {
            compare_errors(collector, "error", 0, Some(&old), Some(&new));
        }
        (ResponseBody::Json(old), ResponseBody::Json(new)) => {
            if !is_server_specific_path(collector.exchange.request.path()) {
                compare_json(collector, "", &old, &new);
            }
        }
        (old, new) if old == new => {}
        (old, new) => {
            let summarize = |body: &ResponseBody| match body {
                ResponseBody::Results(_) => "query results".into(),
                ResponseBody::Empty => Value::Null,
                ResponseBody::Error(error) => Value::from(error.as_str()),
                ResponseBody::Json(value) => value.clone(),
                ResponseBody::Bytes(bytes) => {
                    String::from_utf8_lossy(&bytes[..bytes.len().min(200)]).into()
                }
            };
            collector.add(Difference::new(
                DifferenceKind::Content,
                "body",
                summarize(&old),
                summarize(&new),
            ));
        }
    }
}

/// Returns true for endpoints whose counters and addresses are specific to one server.
fn is_server_specific_path(path: &str) -> bool {
    ["/debug/vars", "/debug/requests", "/metrics"]
        .iter()
        .any(|suffix| path.ends_with(suffix))
}

/// Compares two JSON documents. Keys that only `new` has are ignored, because clients read only the keys they know.
fn compare_json(collector: &mut DifferenceCollector, path: &str, old: &Value, new: &Value) {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => {
            for (key, old) in old {
                let path = format!("{path}.{key}");
                compare_json(
                    collector,
                    path.trim_start_matches('.'),
                    old,
                    new.get(key).unwrap_or(&Value::Null),
                );
            }
        }
        (Value::String(old), Value::String(new))
            if path == "version"
                && old.starts_with("1.")
                && (new.starts_with("1.") || is_v2_version(new)) => {}
        _ if old == new => {}
        _ => collector.add(Difference::new(
            DifferenceKind::Content,
            path,
            old.clone(),
            new.clone(),
        )),
    }
}

fn compare_results(
    collector: &mut DifferenceCollector,
    old: Vec<StatementResult>,
    new: Vec<StatementResult>,
) {
    if old.len() != new.len() {
        collector.add(Difference::new(
            DifferenceKind::Statements,
            "results",
            old.len().into(),
            new.len().into(),
        ));
    }

    let has_typed_numbers = collector
        .exchange
        .old
        .header("content-type")
        .contains("msgpack");
    for (index, (mut old, mut new)) in old.into_iter().zip(new).enumerate() {
        if collector.exchange.statements.get(index) == Some(&Statement::ShowDatabases) {
            let ignored = &collector.exchange.request.ignored_databases;
            for series in old.series.iter_mut().chain(&mut new.series) {
                let is_ignored = |cell: &Value| ignored.iter().any(|name| cell == name);
                series.values.retain(|row| !row.iter().any(is_ignored));
            }
        }

        let path = format!("results[{index}]");
        if collector
            .exchange
            .statements
            .get(index)
            .is_some_and(is_server_specific_statement)
            && old.error == new.error
        {
            continue;
        }
        if old.error.is_some() || new.error.is_some() {
            compare_errors(
                collector,
                &format!("{path}.error"),
                index,
                old.error.as_deref(),
                new.error.as_deref(),
            );
            continue;
        }

        let lacks_all_rows = has_rows(&old) && !has_rows(&new);
        let mut compare_member = |kind, member: &str, old: Value, new: Value| {
            if old != new {
                let path = format!("{path}.{member}");
                let statement_index = index;
                collector.add(Difference {
                    statement_index,
                    ..Difference::new(kind, &path, old, new)
                });
            }
        };
        compare_member(
            DifferenceKind::Partial,
            "partial",
            old.partial.into(),
            new.partial.into(),
        );
        compare_member(
            DifferenceKind::Messages,
            "messages",
            old.messages.into(),
            new.messages.into(),
        );

        let context = table::TableContext {
            path,
            statement_index: index,
            has_typed_numbers,
            compares_values: !collector.exchange.request.is_volatile,
            lacks_all_rows,
        };
        table::compare_series(collector, &context, &old.series, &new.series);
    }
}

fn has_rows(result: &StatementResult) -> bool {
    result.series.iter().any(|series| !series.values.is_empty())
}

/// Returns true for statements about the server itself, such as its running queries, shards or query plans.
fn is_server_specific_statement(statement: &Statement) -> bool {
    matches!(
        statement,
        Statement::ShowQueries
            | Statement::ShowStats { .. }
            | Statement::ShowDiagnostics { .. }
            | Statement::ShowShards
            | Statement::ShowShardGroups
            | Statement::Explain { .. }
    )
}

fn compare_errors(
    collector: &mut DifferenceCollector,
    path: &str,
    statement_index: usize,
    old: Option<&str>,
    new: Option<&str>,
) {
    if old.map(normalize_error) != new.map(normalize_error) {
        let difference = Difference::new(DifferenceKind::Error, path, old.into(), new.into());
        collector.add(Difference {
            statement_index,
            ..difference
        });
    }
}

/// Masks IDs and addresses in an error message, since they vary between requests and servers.
fn normalize_error(error: &str) -> String {
    static ID_OR_ADDRESS: LazyLock<Option<Regex>> = LazyLock::new(|| {
        Regex::new(r"(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|(\d{1,3}\.){3}\d{1,3}(:\d+)?|\[[0-9a-f:]+\]:\d+|localhost:\d+").ok()
    });
    match &*ID_OR_ADDRESS {
        Some(pattern) => pattern.replace_all(error, "…").into_owned(),
        None => error.to_string(),
    }
}
