//! Removes secrets from the query string of a logged request. All other parameters keep their order and their bytes.

use std::borrow::Cow;

use influxql::parse_query;
use url::form_urlencoded;

const REDACTED: &str = "[REDACTED]";

/// The parameters that hold a password: InfluxDB's and ClickHouse's.
const PASSWORD_PARAMETERS: [&str; 2] = ["p", "password"];
/// The parameters that hold statements.
const STATEMENT_PARAMETERS: [&str; 2] = ["q", "query"];

pub fn redact_query_string(query: &str) -> String {
    let redacted = query.split('&').map(|pair| {
        let Some((name, value)) = form_urlencoded::parse(pair.as_bytes()).next() else {
            return Cow::Borrowed(pair);
        };
        match redact_value(&name.to_ascii_lowercase(), &value) {
            Some(value) => {
                let mut pair = form_urlencoded::Serializer::new(String::new());
                Cow::Owned(pair.append_pair(&name, &value).finish())
            }
            None => Cow::Borrowed(pair),
        }
    });
    redacted.collect::<Vec<_>>().join("&")
}

/// `None` if the value has no secret.
fn redact_value(name: &str, value: &str) -> Option<String> {
    // Any bound parameter may be a password. The statement that would tell can be in the body.
    if PASSWORD_PARAMETERS.contains(&name) || name == "params" {
        return (!value.is_empty()).then(|| REDACTED.to_string());
    }
    let redacted = STATEMENT_PARAMETERS
        .contains(&name)
        .then(|| redact_statements(value))?;
    (redacted != value).then(|| redacted.into_owned())
}

fn redact_statements(text: &str) -> Cow<'_, str> {
    let text = match find_keyword_end(text, "password") {
        None => Cow::Borrowed(text),
        Some(end) => Cow::Owned(match parse_query(text) {
            // The printer never prints a password.
            Ok(query) => query.to_string(),
            // In a mistyped statement, the password can be anywhere after the keyword.
            Err(_) => format!("{} {REDACTED}", &text[..end]),
        }),
    };
    // The URLs of a subscription may have credentials both before the host and in their query.
    match find_keyword_end(&text, "subscription") {
        Some(end) => match text[end..].find("://") {
            Some(scheme) => Cow::Owned(format!("{}://{REDACTED}", &text[..end + scheme])),
            None => text,
        },
        None => text,
    }
}

/// The position after the first occurrence of an ASCII keyword, in any case.
fn find_keyword_end(text: &str, keyword: &str) -> Option<usize> {
    let mut windows = text.as_bytes().windows(keyword.len());
    let start = windows.position(|window| window.eq_ignore_ascii_case(keyword.as_bytes()))?;
    Some(start + keyword.len())
}
