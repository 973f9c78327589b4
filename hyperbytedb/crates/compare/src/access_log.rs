//! The queries in an access log of InfluxDB. Only those whose statements are in the URL can be replayed.

use std::collections::HashMap;
use std::io::{self, BufRead, Read};
use std::sync::LazyLock;

use influxql::{normalise, parse_query};
use regex::bytes::Regex;
use url::form_urlencoded;

use crate::examine::{AGENT, SCRATCH};
use crate::request::Request;
use crate::skipped::Skipped;

const LINE_BYTES_MAX: u64 = 1 << 20;
/// The number of distinct queries that are kept.
const QUERIES_MAX: usize = 10_000;

/// The method, the parameters and the end of a request to `/query` or to Flux's `/api/v2/query`.
static REQUEST: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?-u)(GET|POST) (\S*/query)(?:\?(\S*))?( HTTP/)?").expect("the pattern is valid")
});
static FROM_DOCTOR: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(&format!("{AGENT}|{SCRATCH}")).expect("the pattern is valid"));

#[derive(Debug, Clone, Default)]
pub struct AccessLog {
    /// The most frequent first.
    pub queries: Vec<LoggedQuery>,
    /// Requests that read, or may read, and cannot be replayed; one entry for each reason.
    pub skipped: Vec<Skipped>,
    /// The number of requests with statements that change something.
    pub writes: u64,
}

/// The newest of the logged queries that differ only in their literals, without credentials.
#[derive(Debug, Clone, PartialEq)]
pub struct LoggedQuery {
    pub request: Request,
    /// The number of those queries.
    pub count: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, thiserror::Error)]
enum SkipReason {
    #[error("the statement was in the body of the request, not in its URL")]
    InBody,
    #[error("it is Flux, which HyperbyteDB does not run")]
    Flux,
    #[error("the line is truncated or longer than {} MiB", LINE_BYTES_MAX >> 20)]
    Truncated,
    #[error("the statement cannot be parsed, so it might change data")]
    Unparsable,
    #[error("the log has more than {QUERIES_MAX} distinct queries; split it")]
    TooMany,
}

/// Reads a log.
///
/// # Errors
/// When the log cannot be read.
pub fn read(mut input: impl BufRead) -> io::Result<AccessLog> {
    let mut log = AccessLog::default();
    let mut queries: HashMap<String, LoggedQuery> = HashMap::new();
    // The first line and the number of lines for each reason.
    let mut skipped: HashMap<SkipReason, (u64, u64)> = HashMap::new();
    let mut line = Vec::new();
    for number in 1.. {
        line.clear();
        if input
            .by_ref()
            .take(LINE_BYTES_MAX)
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
            Some(Ok(request)) if request.is_reading() => record(&mut queries, request),
            Some(Ok(request)) if parse_query(&request.statements().unwrap_or_default()).is_ok() => {
                log.writes += 1;
                Ok(())
            }
            Some(Ok(_)) => Err(SkipReason::Unparsable),
            Some(Err(reason)) => Err(reason),
        };
        if let Err(reason) = outcome {
            skipped.entry(reason).or_insert((number, 0)).1 += 1;
        }
    }
    log.queries = queries.into_values().collect();
    log.queries.sort_by(|one, other| {
        (other.count, &one.request.target).cmp(&(one.count, &other.request.target))
    });
    let mut skipped: Vec<_> = skipped.into_iter().collect();
    skipped.sort_unstable();
    for (reason, (first, count)) in skipped {
        let name = format!("access log, {count} ×, first in line {first}");
        log.skipped.push(Skipped::new(name, "", reason));
    }
    Ok(log)
}

fn record(queries: &mut HashMap<String, LoggedQuery>, request: Request) -> Result<(), SkipReason> {
    let text = request.statements().unwrap_or_default();
    let shape = match parse_query(&text) {
        Ok(query) => query
            .statements
            .iter()
            .map(|one| normalise(one) + ";")
            .collect(),
        Err(_) => text,
    };
    let key = format!("{:?} {shape}", request.parameter("db"));
    let count = queries.get(&key).map_or(0, |known| known.count) + 1;
    if count == 1 && queries.len() >= QUERIES_MAX {
        return Err(SkipReason::TooMany);
    }
    queries.insert(key, LoggedQuery { request, count });
    Ok(())
}

/// `None` if the line is not about a client's query.
fn parse_line(line: &[u8]) -> Option<Result<Request, SkipReason>> {
    let parts = REQUEST
        .captures(line)
        .filter(|_| !FROM_DOCTOR.is_match(line))?;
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
        None => (request.method == "POST").then_some(Err(SkipReason::InBody)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_yields_distinct_reads_and_accounts_for_other_queries() {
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
        let log = read(&log[..]).unwrap();
        let queries = log.queries.iter();
        let queries: Vec<_> = queries
            .map(|one| (&*one.request.target, one.count))
            .collect();
        assert_eq!(
            queries,
            [
                ("/query?db=t&q=SELECT+v+FROM+cpu+WHERE+time+%3E+6", 2),
                ("/query?q=SHOW+DATABASES", 1)
            ]
        );
        assert_eq!(log.writes, 1);
        let skipped = [
            ("2 ×, first in line 9", SkipReason::InBody),
            ("1 ×, first in line 11", SkipReason::Flux),
            ("1 ×, first in line 13", SkipReason::Truncated),
            ("1 ×, first in line 8", SkipReason::Unparsable),
        ];
        let skipped =
            skipped.map(|(name, reason)| Skipped::new(format!("access log, {name}"), "", reason));
        assert_eq!(log.skipped, skipped);
    }
}
