//! Reads the queries in an InfluxDB access log. A query can be replayed only if its statements are in the URL.

use std::collections::HashMap;
use std::io::{self, BufRead, Read};
use std::sync::LazyLock;

use influxql::{normalise, parse_query};
use regex::bytes::Regex;
use url::form_urlencoded;

use crate::examine::{DOCTOR_USER_AGENT, SCRATCH_PREFIX};
use crate::request::Request;
use crate::skipped::SkippedInput;

const MAX_LINE_BYTES: u64 = 1 << 20;
/// The maximum number of distinct queries that are retained.
const MAX_QUERIES: usize = 10_000;

/// Matches a request to `/query` or to Flux's `/api/v2/query`. Captures the method, the path, the parameters and the
/// trailing ` HTTP/`, which is missing if the line was truncated.
static REQUEST_PATTERN: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?-u)(GET|POST) (\S*/query)(?:\?(\S*))?( HTTP/)?").expect("the pattern is valid")
});
static DOCTOR_PATTERN: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(&format!("{DOCTOR_USER_AGENT}|{SCRATCH_PREFIX}")).expect("the pattern is valid")
});

#[derive(Debug, Clone, Default)]
pub struct AccessLog {
    /// Sorted by frequency, highest first.
    pub queries: Vec<LoggedQuery>,
    /// Requests that may be reads but cannot be replayed, with one entry for each reason.
    pub skipped: Vec<SkippedInput>,
    /// The number of requests with statements that change something.
    pub write_count: u64,
}

/// A group of logged queries that differ only in their literals. `request` is the newest, with its credentials removed.
#[derive(Debug, Clone, PartialEq)]
pub struct LoggedQuery {
    pub request: Request,
    /// The number of queries in the group.
    pub count: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, thiserror::Error)]
enum SkipReason {
    #[error("the statement was in the body of the request, not in its URL")]
    QueryInBody,
    #[error("it is Flux, whose script is not in the log")]
    Flux,
    #[error("the line is truncated or longer than {} MiB", MAX_LINE_BYTES >> 20)]
    Truncated,
    #[error("the statement cannot be parsed, so it might change data")]
    Unparsable,
    #[error("the log has more than {MAX_QUERIES} distinct queries; split it")]
    TooManyQueries,
}

/// Reads a log.
///
/// # Errors
/// When the log cannot be read.
pub fn read_access_log(mut input: impl BufRead) -> io::Result<AccessLog> {
    let mut log = AccessLog::default();
    let mut queries: HashMap<String, LoggedQuery> = HashMap::new();
    // Maps each skip reason to the first line that it applied to and the number of such lines.
    let mut skipped: HashMap<SkipReason, (u64, u64)> = HashMap::new();
    let mut line = Vec::new();

    for line_number in 1.. {
        line.clear();
        if input
            .by_ref()
            .take(MAX_LINE_BYTES)
            .read_until(b'\n', &mut line)?
            == 0
        {
            break;
        }
        if !line.ends_with(b"\n") {
            input.skip_until(b'\n')?;
        }

        let outcome = match parse_line(&line) {
            None => Ok(()),
            Some(Ok(request)) if request.is_read_only() => record(&mut queries, request),
            Some(Ok(request)) if parse_query(&request.statements().unwrap_or_default()).is_ok() => {
                log.write_count += 1;
                Ok(())
            }
            Some(Ok(_)) => Err(SkipReason::Unparsable),
            Some(Err(reason)) => Err(reason),
        };
        if let Err(reason) = outcome {
            skipped.entry(reason).or_insert((line_number, 0)).1 += 1;
        }
    }

    log.queries = queries.into_values().collect();
    log.queries.sort_by(|left, right| {
        (right.count, &left.request.target).cmp(&(left.count, &right.request.target))
    });

    let mut skipped: Vec<_> = skipped.into_iter().collect();
    skipped.sort_unstable();
    for (reason, (first_line, count)) in skipped {
        let name = format!("access log, {count} ×, first in line {first_line}");
        log.skipped.push(SkippedInput::new(name, "", reason));
    }
    Ok(log)
}

fn record(queries: &mut HashMap<String, LoggedQuery>, request: Request) -> Result<(), SkipReason> {
    let text = request.statements().unwrap_or_default();
    let shape = match parse_query(&text) {
        Ok(query) => query
            .statements
            .iter()
            .map(|statement| normalise(statement) + ";")
            .collect(),
        Err(_) => text,
    };
    let key = format!("{:?} {shape}", request.parameter("db"));
    let count = queries.get(&key).map_or(0, |query| query.count) + 1;
    if count == 1 && queries.len() >= MAX_QUERIES {
        return Err(SkipReason::TooManyQueries);
    }
    queries.insert(key, LoggedQuery { request, count });
    Ok(())
}

/// `None` if the line is not about a client's query.
fn parse_line(line: &[u8]) -> Option<Result<Request, SkipReason>> {
    let parts = REQUEST_PATTERN.captures(line)?;
    if DOCTOR_PATTERN.is_match(line) {
        return None;
    }
    if parts.get(4).is_none() {
        return Some(Err(SkipReason::Truncated));
    }
    if parts[2].ends_with(b"/api/v2/query") {
        return Some(Err(SkipReason::Flux));
    }
    let parameters = form_urlencoded::parse(parts.get(3).map_or(&[], |part| part.as_bytes()));
    let parameters = parameters.filter(|(name, _)| name != "u" && name != "p");
    let query = form_urlencoded::Serializer::new(String::new())
        .extend_pairs(parameters)
        .finish();
    let request = Request {
        method: String::from_utf8_lossy(&parts[1]).into_owned(),
        target: format!("/query?{query}"),
        ..Request::default()
    };
    match request.statements() {
        Some(_) => Some(Ok(request)),
        None => (request.method == "POST").then_some(Err(SkipReason::QueryInBody)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicate_queries_are_merged_and_skipped_lines_counted() {
        let log = br#"127.0.0.1 - - [22/Dec/2026:08:44:28 +0000] "GET /query?db=t&p=%5BREDACTED%5D&q=SELECT+v+FROM+cpu+WHERE+time+%3E+5&u=root HTTP/1.1" 200 171 "-" "curl/7.88.1" e5ce4516 7882
[httpd] 127.0.0.1 - - [x] "GET /query?db=t&q=SELECT+v+FROM+cpu+WHERE+time+%3E+6 HTTP/1.1" 200 1
"GET /query?q=CREATE+DATABASE+u HTTP/1.1" 200
"POST /write?db=t HTTP/1.1" 204
"POST /query?q=SHOW+DATABASES HTTP/1.1" 200
"GET /query?q=SHOW+USERS HTTP/1.1" 200 1 "-" "hyperbytedb-doctor"
"GET /query?db=_doctor_1&q=SHOW+USERS HTTP/1.1" 200 1 "-" "okhttp"
"GET /query?q=%FF%FE HTTP/1.1"
"POST /query?db=t HTTP/1.1" 200
"POST /query HTTP/1.1" 200
"POST /api/v2/query?org=x HTTP/1.1" 200
nonsense
"GET /query?q=SELECT+v+FR"#;
        let log = read_access_log(&log[..]).unwrap();
        let queries = log.queries.iter();
        let queries: Vec<_> = queries
            .map(|query| (&*query.request.target, query.count))
            .collect();
        assert_eq!(
            queries,
            [
                ("/query?db=t&q=SELECT+v+FROM+cpu+WHERE+time+%3E+6", 2),
                ("/query?q=SHOW+DATABASES", 1)
            ]
        );
        assert_eq!(log.write_count, 1);
        let skipped = [
            ("2 ×, first in line 9", SkipReason::QueryInBody),
            ("1 ×, first in line 11", SkipReason::Flux),
            ("1 ×, first in line 13", SkipReason::Truncated),
            ("1 ×, first in line 8", SkipReason::Unparsable),
        ];
        let skipped = skipped
            .map(|(name, reason)| SkippedInput::new(format!("access log, {name}"), "", reason));
        assert_eq!(log.skipped, skipped);
    }
}
