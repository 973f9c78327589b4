//! Rules for HTTP requests in general, and for writes.

use serde_json::Value;

use super::HarmlessRule;
use crate::difference::{Difference, DifferenceKind};
use crate::verdict::Exchange;

const NOT_EXECUTED: &str = "not executed";

pub const RULES: &[HarmlessRule] = &[
    HarmlessRule {
        id: "paths-of-later-versions",
        description: "Some endpoints exist only in InfluxDB 1.8 and later.",
        explains: |_, difference| {
            let is_not_found = difference.old == "404 404 page not found";
            is_not_found
                && !difference
                    .new
                    .as_str()
                    .is_some_and(|new| new.starts_with('5'))
        },
    },
    HarmlessRule {
        id: "unknown-database",
        description: "A user without privileges on a database cannot find out whether it exists.",
        explains: |exchange, difference| {
            is_write(exchange) && is_status_change(difference, 404, 403)
        },
    },
    HarmlessRule {
        id: "password-in-error",
        description: "Passwords are redacted in errors.",
        explains: |_, difference| {
            let is_redacted = difference
                .new
                .as_str()
                .is_some_and(|text| text.contains("[REDACTED]"));
            is_redacted
                && matches!(
                    difference.kind,
                    DifferenceKind::Error | DifferenceKind::Status
                )
        },
    },
    HarmlessRule {
        id: "write-limits",
        description: "Points outside FUTURE LIMIT and PAST LIMIT are rejected with the error text that stops clients from retrying.",
        explains: |_, difference| {
            let contains =
                |value: &Value, phrase| value.as_str().is_some_and(|text| text.contains(phrase));
            let outside = "outside retention policy";
            contains(&difference.old, outside)
                && contains(&difference.new, outside)
                && contains(&difference.new, "points beyond retention policy")
        },
    },
    HarmlessRule {
        id: "database-that-exists",
        description: "CREATE DATABASE without SHARD DURATION does not conflict with the shard duration of an existing database.",
        explains: |exchange, difference| {
            let is_conflict = difference
                .old
                .as_str()
                .is_some_and(|text| text.contains("conflicts"));
            let is_create = exchange
                .statements
                .get(difference.statement_index)
                .is_some_and(|statement| statement.to_string().starts_with("CREATE DATABASE"));
            is_conflict && is_create && difference.new.is_null()
        },
    },
    HarmlessRule {
        id: "after-a-failed-statement",
        description: "InfluxDB 1.6 returns \"not executed\" instead of the actual error in a multi-statement query.",
        explains: |exchange, difference| match difference.kind {
            DifferenceKind::Error => difference.old == NOT_EXECUTED && difference.new.is_string(),
            DifferenceKind::Statements => {
                String::from_utf8_lossy(&exchange.old.body).contains(NOT_EXECUTED)
            }
            _ => false,
        },
    },
    HarmlessRule {
        id: "counters-for-admins",
        description: "With authentication, /debug/vars requires an admin, since it lists all databases.",
        explains: |exchange, difference| {
            let is_rejected =
                is_status_change(difference, 200, 401) || is_status_change(difference, 200, 403);
            is_rejected && exchange.request.path().ends_with("/debug/vars")
        },
    },
    HarmlessRule {
        id: "delete-of-two-measurements",
        description: "A delete predicate with two measurements is rejected, since it can match no point.",
        explains: |exchange, difference| {
            exchange.request.path().ends_with("/api/v2/delete")
                && is_status_change(difference, 204, 400)
        },
    },
    HarmlessRule {
        id: "lines-of-windows",
        description: "InfluxDB rejects some lines with CRLF endings, and keeps part of the line ending in strings.",
        explains: |exchange, difference| {
            let has_crlf = exchange.request.body.windows(2).any(|pair| pair == b"\r\n");
            is_write(exchange) && has_crlf && is_status_change(difference, 400, 204)
        },
    },
    HarmlessRule {
        id: "unknown-encoding",
        description: "A write in an encoding other than gzip is rejected instead of stored undecoded.",
        explains: |exchange, difference| is_write(exchange) && is_status(&difference.new, 415),
    },
    HarmlessRule {
        id: "bytes-that-are-not-utf-8",
        description: "Lines with invalid UTF-8 in a name or a tag are rejected, since no statement could refer to them.",
        explains: |exchange, difference| {
            let is_utf8 = std::str::from_utf8(&exchange.request.body).is_ok();
            is_write(exchange) && !is_utf8 && is_status_change(difference, 204, 400)
        },
    },
    HarmlessRule {
        id: "spaces-in-url",
        description: "Unencoded spaces in a URL are part of the parameter value.",
        explains: |exchange, difference| {
            exchange.request.target.contains(' ') && is_status_change(difference, 400, 200)
        },
    },
    HarmlessRule {
        id: "semicolon-in-url",
        description: "A semicolon in a URL is part of the parameter value; InfluxDB built with Go 1.16 or older treats it as a separator.",
        explains: |exchange, _| exchange.request.target.contains(';'),
    },
    HarmlessRule {
        id: "long-head",
        description: "The size of the request line and headers has a configurable limit.",
        explains: |_, difference| is_status(&difference.new, 431),
    },
    HarmlessRule {
        id: "errors-of-http",
        description: "HTTP protocol errors are also returned as JSON.",
        explains: |exchange, difference| {
            let is_protocol_error = [400, 408, 414, 431, 505].contains(&exchange.old.status);
            let is_plain_text = exchange
                .old
                .header("content-type")
                .starts_with("text/plain");
            is_protocol_error
                && is_plain_text
                && matches!(
                    difference.kind,
                    DifferenceKind::ContentType | DifferenceKind::Content
                )
        },
    },
    HarmlessRule {
        id: "error-in-csv",
        description: "InfluxDB answers a wrong statement with an empty CSV file instead of its error.",
        explains: |exchange, difference| {
            exchange.old.body.is_empty()
                && exchange.request.path().ends_with("/query")
                && is_status_change(difference, 200, 400)
        },
    },
    HarmlessRule {
        id: "nesting",
        description: "Very deeply nested statements are rejected.",
        explains: |_, difference| {
            let is_nesting_error =
                |text: &str| text.contains("operators deep") || text.contains("subqueries");
            difference.new.as_str().is_some_and(is_nesting_error)
        },
    },
];

fn is_write(exchange: &Exchange) -> bool {
    exchange.request.path().ends_with("/write")
}

/// Returns true if one side of a status difference has this status. Each side is a string that starts with the code.
fn is_status(value: &Value, status: u16) -> bool {
    let text = value.as_str().unwrap_or_default();
    text.split(' ').next() == Some(&status.to_string())
}

fn is_status_change(difference: &Difference, old: u16, new: u16) -> bool {
    difference.kind == DifferenceKind::Status
        && is_status(&difference.old, old)
        && is_status(&difference.new, new)
}
