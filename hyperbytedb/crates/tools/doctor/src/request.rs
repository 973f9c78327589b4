//! A request as a client sends it, and the response to it.

use std::borrow::Cow;
use std::time::Duration;

use influxql::ast::{Query, Statement};
use influxql::parse_query;
use url::form_urlencoded;

/// The content type of a form.
pub const FORM_CONTENT_TYPE: &str = "application/x-www-form-urlencoded";

/// A request to either server. Credentials are not part of it.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Request {
    pub method: String,
    /// Path and query, encoded.
    pub target: String,
    pub headers: Vec<(String, String)>,
    pub body: Vec<u8>,
    /// The retention policy may already have removed points before this time, in nanoseconds.
    pub retained_since: Option<i64>,
    /// The values in the response change over time, so only its shape can be compared.
    pub is_volatile: bool,
    /// Databases that are left out when the results of `SHOW DATABASES` are compared.
    pub ignored_databases: Vec<String>,
}

/// The response of a server.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Response {
    pub status: u16,
    pub headers: Vec<(String, String)>,
    pub body: Vec<u8>,
    /// The time from sending the request to the last byte.
    pub elapsed: Duration,
}

impl Request {
    #[must_use]
    pub fn get(target: &str) -> Self {
        Self {
            method: "GET".to_string(),
            target: target.to_string(),
            ..Self::default()
        }
    }

    /// A query whose parameters are in the URL, as Grafana sends it.
    #[must_use]
    pub fn query(database: &str, epoch: &str, statements: &str) -> Self {
        let mut parameters =
            form_urlencoded::Serializer::for_suffix(String::from("/query?"), "/query?".len());
        for (name, value) in [("db", database), ("epoch", epoch)] {
            if !value.is_empty() {
                parameters.append_pair(name, value);
            }
        }
        Self::get(&parameters.append_pair("q", statements).finish())
    }

    /// The target without its query string.
    #[must_use]
    pub fn path(&self) -> &str {
        self.target.split('?').next().unwrap_or_default()
    }

    #[must_use]
    pub fn header(&self, name: &str) -> &str {
        header(&self.headers, name)
    }

    /// A parameter of the URL, or of the form in the body.
    #[must_use]
    pub fn parameter(&self, name: &str) -> Option<String> {
        let query_string = self.target.split_once('?').map_or("", |(_, query)| query);
        let form = if self.is_form() {
            self.body.as_slice()
        } else {
            &[]
        };
        let mut pairs =
            form_urlencoded::parse(query_string.as_bytes()).chain(form_urlencoded::parse(form));
        let pair = pairs.find(|(key, value)| key == name && !value.is_empty());
        pair.map(|(_, value)| value.into_owned())
    }

    /// The statements of a query.
    #[must_use]
    pub fn statements(&self) -> Option<String> {
        if !self.path().ends_with("/query") {
            return None;
        }
        self.parameter("q")
    }

    /// The same request with other statements.
    #[must_use]
    pub fn with_statements(&self, statements: &str) -> Self {
        let replace_query = |pairs: &[u8]| {
            let pairs = form_urlencoded::parse(pairs).map(|(key, value)| match &*key {
                "q" => (key, Cow::from(statements)),
                _ => (key, value),
            });
            let mut out = form_urlencoded::Serializer::new(String::new());
            out.extend_pairs(pairs).finish()
        };
        let mut request = self.clone();
        if let Some((path, query)) = self.target.split_once('?') {
            request.target = format!("{path}?{}", replace_query(query.as_bytes()));
        }
        if self.is_form() {
            request.body = replace_query(&self.body).into_bytes();
        }
        request
    }

    /// Returns true if the request changes nothing on a server.
    #[must_use]
    pub fn is_read_only(&self) -> bool {
        let path = self.path();
        if path.ends_with("/query") && !path.contains("/api/v2/") {
            return match self.statements() {
                Some(text) => is_read_only(&text),
                // A file in a multipart body could hold anything.
                None => self.body.is_empty(),
            };
        }
        matches!(&*self.method, "GET" | "HEAD" | "OPTIONS") || path.ends_with("/api/v1/prom/read")
    }

    fn is_form(&self) -> bool {
        self.header("content-type").starts_with(FORM_CONTENT_TYPE)
    }
}

impl Response {
    #[must_use]
    pub fn header(&self, name: &str) -> &str {
        header(&self.headers, name)
    }
}

fn header<'a>(headers: &'a [(String, String)], name: &str) -> &'a str {
    let entry = headers
        .iter()
        .find(|(key, _)| key.eq_ignore_ascii_case(name));
    entry.map_or("", |(_, value)| value)
}

/// Returns true if the statements change nothing. The HTTP method is no guide, because InfluxDB 1.x executes
/// `DROP DATABASE` even in a GET request.
#[must_use]
pub fn is_read_only(text: &str) -> bool {
    match parse_query(text) {
        Ok(Query { statements }) => statements.iter().all(|statement| match statement {
            Statement::Select(select) | Statement::Explain { select, .. } => {
                select.target.is_none()
            }
            statement => statement.to_string().starts_with("SHOW "),
        }),
        // The old server may support statements that this parser does not, so fall back to checking keywords.
        Err(_) => {
            let mut words =
                text.split(|character: char| !character.is_alphanumeric() && character != '_');
            let is_into = |word: &str| word.eq_ignore_ascii_case("INTO");
            let starts_as_read = |statement: &str| {
                let word = statement.split_whitespace().next().unwrap_or("SHOW");
                word.eq_ignore_ascii_case("SELECT") || word.eq_ignore_ascii_case("SHOW")
            };
            !words.any(is_into) && text.split(';').all(starts_as_read)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn is_read_only_detects_all_writes() {
        for text in [
            "SELECT v FROM m; SHOW DATABASES",
            "explain select v from m",
            "SHOW TAG VALUES WITH KEY = $k",
            "SELECT newer(v) FROM m WHERE x = 'into'; ",
        ] {
            assert!(is_read_only(text), "{text}");
        }
        for text in [
            "SELECT v INTO n FROM m",
            "SELECT * FROM (SELECT v FROM m); DROP DATABASE d",
            "EXPLAIN ANALYZE SELECT v INTO n FROM m",
            "SELECT $v INTO n FROM m",
            "KILL QUERY 5",
            "CREATE SOMETHING NEW",
            "SHOW $x; DELETE FROM m",
            "/* SHOW */ DROP THING $x",
        ] {
            assert!(!is_read_only(text), "{text}");
            assert!(!Request::query("d", "", text).is_read_only(), "{text}");
        }
        let request = |method: &str, target: &str| Request {
            method: method.to_string(),
            target: target.to_string(),
            ..Request::default()
        };
        assert!(!request("POST", "/write?db=d").is_read_only());
        assert!(!request("DELETE", "/api/v2/buckets/1").is_read_only());
        assert!(request("POST", "/api/v1/prom/read?db=d").is_read_only());
        let file = Request {
            body: b"--x\r\nDROP DATABASE d".to_vec(),
            ..request("POST", "/query")
        };
        assert!(!file.is_read_only());
    }

    #[test]
    fn statements_are_replaced_in_url_and_form() {
        let get_request = Request::query("my db", "ms", "SHOW DATABASES; SHOW USERS");
        assert_eq!(
            get_request.target,
            "/query?db=my+db&epoch=ms&q=SHOW+DATABASES%3B+SHOW+USERS"
        );
        assert_eq!(
            get_request.with_statements("a=b").statements().as_deref(),
            Some("a=b")
        );
        let post_request = Request {
            method: "POST".to_string(),
            target: "/query?db=d".to_string(),
            headers: vec![("Content-Type".to_string(), FORM_CONTENT_TYPE.to_string())],
            body: b"q=SHOW+USERS&x=1".to_vec(),
            ..Request::default()
        };
        assert_eq!(post_request.statements().as_deref(), Some("SHOW USERS"));
        let replaced = post_request.with_statements("SHOW X");
        assert_eq!(
            (&*replaced.target, &*replaced.body),
            ("/query?db=d", &b"q=SHOW+X&x=1"[..])
        );
    }
}
