//! Removes secrets from a logged request. All other parameters keep their order and their bytes.

use std::borrow::Cow;

use influxql::parse_query;
use url::form_urlencoded;

const REDACTED: &str = "[REDACTED]";

/// The parameters that hold a password or a token: InfluxDB's and ClickHouse's.
const PASSWORD_PARAMETERS: [&str; 3] = ["p", "password", "token"];
/// The parameters that hold statements.
const STATEMENT_PARAMETERS: [&str; 2] = ["q", "query"];

/// The words after which a statement that does not parse may have a password, besides [`PASSWORD_PREFIXES`].
const ACCOUNT_WORDS: [&str; 3] = ["user", "set", "identified"];
/// How `PASSWORD` and its usual misspellings begin.
const PASSWORD_PREFIXES: [&str; 2] = ["pas", "pw"];

pub fn redact_query_string(query: &str) -> String {
    let redacted = query.split('&').map(|pair| {
        let (pair, rest) = split_at_semicolon_secret(pair);
        format!("{}{rest}", redact_pair(pair))
    });
    redacted.collect::<Vec<_>>().join("&")
}

/// Some clients separate parameters with `;`. The server does not, so a password can end up in another value. Returns
/// the text before the first such parameter that may hold a secret, and a replacement for all the rest.
pub fn split_at_semicolon_secret(text: &str) -> (&str, String) {
    let mut start = 0;
    for part in text.split(';') {
        if start > 0
            && part.contains('=')
            && let Some((name, _)) = form_urlencoded::parse(part.as_bytes()).next()
            && let name = name.trim().to_ascii_lowercase()
            && (is_secret_parameter(&name) || STATEMENT_PARAMETERS.contains(&name.as_str()))
        {
            return (
                &text[..start - 1],
                format!(";{}", encode_pair(&name, REDACTED)),
            );
        }
        start += part.len() + 1;
    }
    (text, String::new())
}

fn redact_pair(pair: &str) -> Cow<'_, str> {
    let Some((name, value)) = form_urlencoded::parse(pair.as_bytes()).next() else {
        return Cow::Borrowed(pair);
    };
    match redact_value(&name.to_ascii_lowercase(), &value) {
        Some(value) => Cow::Owned(encode_pair(&name, &value)),
        None => Cow::Borrowed(pair),
    }
}

fn encode_pair(name: &str, value: &str) -> String {
    let mut pair = form_urlencoded::Serializer::new(String::new());
    pair.append_pair(name, value).finish()
}

fn is_secret_parameter(name: &str) -> bool {
    // Any bound parameter may be a password. The statement that would tell can be in the body.
    PASSWORD_PARAMETERS.contains(&name) || name == "params"
}

/// `None` if the value has no secret.
fn redact_value(name: &str, value: &str) -> Option<String> {
    if is_secret_parameter(name) {
        return (!value.is_empty()).then(|| REDACTED.to_string());
    }
    let redacted = STATEMENT_PARAMETERS
        .contains(&name)
        .then(|| redact_statements(value))?;
    (redacted != value).then(|| redacted.into_owned())
}

fn redact_statements(text: &str) -> Cow<'_, str> {
    let password = find_keyword_end(text, "password");
    let first_hint = [password, find_account_word_end(text)]
        .into_iter()
        .flatten()
        .min();
    let text = match first_hint.map(|end| (end, parse_query(text))) {
        // In a mistyped statement, the password can be anywhere after the word.
        Some((end, Err(_))) => Cow::Owned(format!("{} {REDACTED}", &text[..end])),
        // The printer never prints a password.
        Some((_, Ok(query))) if password.is_some() => Cow::Owned(query.to_string()),
        _ => Cow::Borrowed(text),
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

/// The position after the first word that suggests a statement with a password. Of a misspelled `PASSWORD`, only the
/// prefix counts, because the password may follow without a space.
fn find_account_word_end(text: &str) -> Option<usize> {
    let mut start = 0;
    let lowercase = text.as_bytes().to_ascii_lowercase();
    for word in lowercase.split(|byte| !byte.is_ascii_alphanumeric() && *byte != b'_') {
        let whole = ACCOUNT_WORDS.iter().find(|hint| word == hint.as_bytes());
        let prefix = PASSWORD_PREFIXES
            .iter()
            .find(|hint| word.starts_with(hint.as_bytes()));
        if let Some(hint) = whole.or(prefix) {
            return Some(start + hint.len());
        }
        start += word.len() + 1;
    }
    None
}

/// The position after the first occurrence of an ASCII keyword, in any case.
fn find_keyword_end(text: &str, keyword: &str) -> Option<usize> {
    let mut windows = text.as_bytes().windows(keyword.len());
    let start = windows.position(|window| window.eq_ignore_ascii_case(keyword.as_bytes()))?;
    Some(start + keyword.len())
}
