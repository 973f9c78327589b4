//! Compares the replies of two servers to one request.

use std::sync::LazyLock;

use influxql::ast::Statement;
use influxql::parse_query;
use regex::Regex;
use serde::Serialize;
use serde_json::Value;

use crate::difference::{Difference, Kind};
use crate::document::{Document, StatementResult};
use crate::request::{Reply, Request};
use crate::rules::{self, Rule};
use crate::table;

#[cfg(test)]
mod tests;

/// The maximum number of differences that are retained per response.
const DIFFERENCES_MAX: usize = 20;

/// The result of comparing two replies.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "snake_case", tag = "verdict", content = "details")]
pub enum Verdict {
    Same,
    /// They differ only as these rules say.
    Harmless(Vec<&'static Rule>),
    /// The first differences that no rule explains.
    Differs(Vec<Difference>),
    /// The old server returns a different response each time.
    Unstable,
    /// Neither server returned a response that could be compared.
    BothFailed,
    /// Neither server returned a value, which says nothing about whether they agree.
    Empty,
    /// Both servers returned an error, or one denied access. With the reason.
    Refused(String),
    /// The query was not sent. With the reason.
    Skipped(String),
}

impl Verdict {
    /// Returns true if the responses had content, so that the verdict is evidence for or against switching.
    #[must_use]
    pub fn is_compared(&self) -> bool {
        matches!(self, Self::Same | Self::Harmless(_) | Self::Differs(_))
    }
}

/// A request and both replies, for rules.
pub struct Asked<'a> {
    pub request: &'a Request,
    pub old: &'a Reply,
    pub new: &'a Reply,
    /// The statements of a query, if they can be parsed.
    pub statements: Vec<Statement>,
}

/// Collects differences and what explains them.
pub(crate) struct Found<'a> {
    asked: Asked<'a>,
    rules: Vec<&'static Rule>,
    differences: Vec<Difference>,
}

impl Found<'_> {
    pub(crate) fn add(&mut self, difference: Difference) {
        match rules::explain(&self.asked, &difference) {
            Some(rule) if self.rules.contains(&rule) => {}
            Some(rule) => self.rules.push(rule),
            None if self.differences.len() < DIFFERENCES_MAX => self.differences.push(difference),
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
pub fn compare(request: &Request, old: &Reply, new: &Reply) -> Verdict {
    let (old_document, new_document) = (Document::of(old), Document::of(new));
    let (old_text, new_text) = (told(old, &old_document), told(new, &new_document));
    if old.status >= 500 && new.status >= 500 && old_text != new_text {
        return Verdict::BothFailed;
    }
    let statements = request
        .statements()
        .and_then(|text| parse_query(&text).ok());
    let mut found = Found {
        asked: Asked {
            request,
            old,
            new,
            statements: statements.map_or_else(Vec::new, |query| query.statements),
        },
        rules: Vec::new(),
        differences: Vec::new(),
    };
    if old.status == new.status {
        compare_heads(&mut found, old, new);
        compare_documents(&mut found, old_document, new_document);
    } else {
        // All other differences follow from the status.
        found.add(Difference::new(
            Kind::Status,
            "status",
            old_text.into(),
            new_text.into(),
        ));
    }
    found.into_verdict()
}

/// The status and the beginning of the body.
fn told(reply: &Reply, document: &Document) -> String {
    let text = match document {
        Document::Error(error) => plain(error),
        Document::Json(value) => value.to_string(),
        Document::Bytes(bytes) => String::from_utf8_lossy(bytes).trim().to_string(),
        Document::Empty | Document::Results(_) => String::new(),
    };
    let text: String = text.chars().take(200).collect();
    format!("{} {text}", reply.status).trim_end().to_string()
}

fn compare_heads(found: &mut Found, old: &Reply, new: &Reply) {
    let mut check = |kind, name: &str, is_same: fn(&str, &str) -> bool| {
        let (old, new) = (old.header(name), new.header(name));
        if !is_same(old, new) {
            found.add(Difference::new(kind, name, old.into(), new.into()));
        }
    };
    check(Kind::ContentType, "Content-Type", |old, new| {
        // UTF-8 is what JSON has anyway.
        let bare = |kind: &str| {
            let kind = kind.replace(' ', "").to_ascii_lowercase();
            kind.replace("application/json;charset=utf-8", "application/json")
        };
        bare(old) == bare(new)
    });
    // Clients choose their API based on this header.
    check(Kind::Version, "X-Influxdb-Version", |old, new| {
        !old.starts_with("1.") || new.starts_with("1.")
    });
    check(Kind::RetryAfter, "Retry-After", |old, new| {
        old.is_empty() == new.is_empty()
    });
}

fn compare_documents(found: &mut Found, old: Document, new: Document) {
    match (old, new) {
        (Document::Results(old), Document::Results(new)) => compare_results(found, old, new),
        (Document::Error(old), Document::Error(new)) => {
            compare_errors(found, "error", 0, Some(&old), Some(&new));
        }
        (Document::Json(old), Document::Json(new)) => {
            if !has_own_state(found.asked.request.path()) {
                compare_json(found, "", &old, &new);
            }
        }
        (old, new) if old == new => {}
        (old, new) => {
            let shown = |document: &Document| match document {
                Document::Results(_) => "the results of statements".into(),
                Document::Empty => Value::Null,
                Document::Error(error) => Value::from(error.as_str()),
                Document::Json(value) => value.clone(),
                Document::Bytes(bytes) => {
                    String::from_utf8_lossy(&bytes[..bytes.len().min(200)]).into()
                }
            };
            found.add(Difference::new(
                Kind::Content,
                "body",
                shown(&old),
                shown(&new),
            ));
        }
    }
}

/// Returns true for endpoints whose counters and addresses are specific to one server.
fn has_own_state(path: &str) -> bool {
    ["/debug/vars", "/debug/requests", "/metrics"]
        .iter()
        .any(|own| path.ends_with(own))
}

/// Clients read the keys they know, so extra keys are not a difference.
fn compare_json(found: &mut Found, path: &str, old: &Value, new: &Value) {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => {
            for (key, old) in old {
                let path = format!("{path}.{key}");
                compare_json(
                    found,
                    path.trim_start_matches('.'),
                    old,
                    new.get(key).unwrap_or(&Value::Null),
                );
            }
        }
        (Value::String(old), Value::String(new))
            if path == "version" && old.starts_with("1.") && new.starts_with("1.") => {}
        _ if old == new => {}
        _ => found.add(Difference::new(
            Kind::Content,
            path,
            old.clone(),
            new.clone(),
        )),
    }
}

fn compare_results(found: &mut Found, old: Vec<StatementResult>, new: Vec<StatementResult>) {
    if old.len() != new.len() {
        found.add(Difference::new(
            Kind::Statements,
            "results",
            old.len().into(),
            new.len().into(),
        ));
    }
    let is_typed = found.asked.old.header("content-type").contains("msgpack");
    for (at, (mut old, mut new)) in old.into_iter().zip(new).enumerate() {
        if found.asked.statements.get(at) == Some(&Statement::ShowDatabases) {
            let ignored = &found.asked.request.ignored_databases;
            for series in old.series.iter_mut().chain(&mut new.series) {
                let is_ignored = |cell: &Value| ignored.iter().any(|name| cell == name);
                series.values.retain(|row| !row.iter().any(is_ignored));
            }
        }
        let path = format!("results[{at}]");
        if found.asked.statements.get(at).is_some_and(tells_own_state) && old.error == new.error {
            continue;
        }
        if old.error.is_some() || new.error.is_some() {
            compare_errors(
                found,
                &format!("{path}.error"),
                at,
                old.error.as_deref(),
                new.error.as_deref(),
            );
            continue;
        }
        let mut differ = |kind, part: &str, old: Value, new: Value| {
            if old != new {
                let path = format!("{path}.{part}");
                let statement = at;
                found.add(Difference {
                    statement,
                    ..Difference::new(kind, &path, old, new)
                });
            }
        };
        differ(
            Kind::Partial,
            "partial",
            old.partial.into(),
            new.partial.into(),
        );
        differ(
            Kind::Messages,
            "messages",
            old.messages.into(),
            new.messages.into(),
        );
        let place = table::Place {
            path,
            statement: at,
            is_typed,
            has_values: !found.asked.request.is_moving,
        };
        table::compare_series(found, &place, &old.series, &new.series);
    }
}

/// Statements about the server itself: what runs on it, its shards, its plans.
fn tells_own_state(statement: &Statement) -> bool {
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
    found: &mut Found,
    path: &str,
    statement: usize,
    old: Option<&str>,
    new: Option<&str>,
) {
    if old.map(plain) != new.map(plain) {
        let difference = Difference::new(Kind::Error, path, old.into(), new.into());
        found.add(Difference {
            statement,
            ..difference
        });
    }
}

/// An error without what differs from request to request and from server to server: ids and addresses.
fn plain(error: &str) -> String {
    static OWN: LazyLock<Option<Regex>> = LazyLock::new(|| {
        Regex::new(r"(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|(\d{1,3}\.){3}\d{1,3}(:\d+)?|\[[0-9a-f:]+\]:\d+|localhost:\d+").ok()
    });
    match &*OWN {
        Some(own) => own.replace_all(error, "…").into_owned(),
        None => error.to_string(),
    }
}
