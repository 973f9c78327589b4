//! Rules for HTTP requests in general, and for writes.

use serde_json::Value;

use super::Rule;
use crate::difference::{Difference, Kind};
use crate::verdict::Asked;

const NOT_EXECUTED: &str = "not executed";

pub const RULES: &[Rule] = &[
    Rule {
        id: "paths-of-later-versions",
        sentence: "Some endpoints exist only in InfluxDB 1.8 and later.",
        explains: |_, difference| {
            let is_unknown = difference.old == "404 404 page not found";
            is_unknown
                && !difference
                    .new
                    .as_str()
                    .is_some_and(|new| new.starts_with('5'))
        },
    },
    Rule {
        id: "unknown-database",
        sentence: "A user without privileges on a database cannot find out whether it exists.",
        explains: |asked, difference| is_write(asked) && turns(difference, 404, 403),
    },
    Rule {
        id: "password-in-error",
        sentence: "Passwords are redacted in errors.",
        explains: |_, difference| {
            let is_hidden = difference
                .new
                .as_str()
                .is_some_and(|text| text.contains("[REDACTED]"));
            is_hidden && matches!(difference.kind, Kind::Error | Kind::Status)
        },
    },
    Rule {
        id: "write-limits",
        sentence: "Points outside FUTURE LIMIT and PAST LIMIT are rejected with the error text that stops clients from retrying.",
        explains: |_, difference| {
            let has =
                |value: &Value, words| value.as_str().is_some_and(|text| text.contains(words));
            let outside = "outside retention policy";
            has(&difference.old, outside)
                && has(&difference.new, outside)
                && has(&difference.new, "points beyond retention policy")
        },
    },
    Rule {
        id: "database-that-exists",
        sentence: "CREATE DATABASE without SHARD DURATION does not conflict with the shard duration of an existing database.",
        explains: |asked, difference| {
            let conflicts = difference
                .old
                .as_str()
                .is_some_and(|text| text.contains("conflicts"));
            let creates = asked
                .statements
                .get(difference.statement)
                .is_some_and(|one| one.to_string().starts_with("CREATE DATABASE"));
            conflicts && creates && difference.new.is_null()
        },
    },
    Rule {
        id: "after-a-failed-statement",
        sentence: "InfluxDB 1.6 returns \"not executed\" instead of the actual error in a multi-statement query.",
        explains: |asked, difference| match difference.kind {
            Kind::Error => difference.old == NOT_EXECUTED && difference.new.is_string(),
            Kind::Statements => String::from_utf8_lossy(&asked.old.body).contains(NOT_EXECUTED),
            _ => false,
        },
    },
    Rule {
        id: "counters-for-admins",
        sentence: "With authentication, /debug/vars requires an admin, since it lists all databases.",
        explains: |asked, difference| {
            let is_refused = turns(difference, 200, 401) || turns(difference, 200, 403);
            is_refused && asked.request.path().ends_with("/debug/vars")
        },
    },
    Rule {
        id: "delete-of-two-measurements",
        sentence: "A delete predicate with two measurements is rejected, since it can match no point.",
        explains: |asked, difference| {
            asked.request.path().ends_with("/api/v2/delete") && turns(difference, 204, 400)
        },
    },
    Rule {
        id: "lines-of-windows",
        sentence: "InfluxDB rejects some lines with CRLF endings, and keeps part of the line ending in strings.",
        explains: |asked, difference| {
            let has_ends = asked.request.body.windows(2).any(|pair| pair == b"\r\n");
            is_write(asked) && has_ends && turns(difference, 400, 204)
        },
    },
    Rule {
        id: "unknown-encoding",
        sentence: "A write in an encoding other than gzip is rejected instead of stored undecoded.",
        explains: |asked, difference| is_write(asked) && is_status(&difference.new, 415),
    },
    Rule {
        id: "bytes-that-are-not-utf-8",
        sentence: "Lines with invalid UTF-8 are rejected, since no statement could refer to them.",
        explains: |asked, difference| {
            let is_text = std::str::from_utf8(&asked.request.body).is_ok();
            is_write(asked) && !is_text && turns(difference, 204, 400)
        },
    },
    Rule {
        id: "spaces-in-url",
        sentence: "Unencoded spaces in a URL are part of the parameter value.",
        explains: |asked, difference| {
            asked.request.target.contains(' ') && turns(difference, 400, 200)
        },
    },
    Rule {
        id: "semicolon-in-url",
        sentence: "A semicolon in a URL is part of the parameter value; InfluxDB built with Go 1.16 or older treats it as a separator.",
        explains: |asked, _| asked.request.target.contains(';'),
    },
    Rule {
        id: "long-head",
        sentence: "The size of the request line and headers has a configurable limit.",
        explains: |_, difference| is_status(&difference.new, 431),
    },
    Rule {
        id: "errors-of-http",
        sentence: "HTTP protocol errors are also returned as JSON.",
        explains: |asked, difference| {
            let is_of_http = [400, 408, 414, 431, 505].contains(&asked.old.status);
            let was_text = asked.old.header("content-type").starts_with("text/plain");
            is_of_http && was_text && matches!(difference.kind, Kind::ContentType | Kind::Content)
        },
    },
    Rule {
        id: "nesting",
        sentence: "Very deeply nested statements are rejected.",
        explains: |_, difference| {
            let is_deep =
                |text: &str| text.contains("operators deep") || text.contains("subqueries");
            difference.new.as_str().is_some_and(is_deep)
        },
    },
];

fn is_write(asked: &Asked) -> bool {
    asked.request.path().ends_with("/write")
}

/// The values of a status difference start with the status code.
fn is_status(value: &Value, status: u16) -> bool {
    let text = value.as_str().unwrap_or_default();
    text.split(' ').next() == Some(&status.to_string())
}

fn turns(difference: &Difference, old: u16, new: u16) -> bool {
    difference.kind == Kind::Status
        && is_status(&difference.old, old)
        && is_status(&difference.new, new)
}
