//! Removes tokens and the credentials of URLs from messages. Messages often quote invalid URLs, so no URL parser is used.

/// What stands in the place of a secret.
pub const REDACTED: &str = "[REDACTED]";
/// Query parameters that carry a secret.
const SECRET_PARAMETERS: [&str; 3] = ["p", "password", "token"];
/// A generated token has this many characters of URL-safe base64 before its padding.
const TOKEN_LENGTH: usize = 86;
const TOKEN_PADDINGS: [&str; 3] = ["==", "%3D%3D", "%3d%3d"];

/// Redacts the credentials in a URL, which need not be valid. Removes everything between the scheme (if any) and the
/// last `@`, as well as the values of secret query parameters.
#[must_use]
pub fn redact_url(url: &str) -> String {
    let Some((prefix, address)) = url.rsplit_once('@') else {
        return redact_parameters(url);
    };
    let scheme = prefix.find("://").map_or("", |end| &prefix[..end + 3]);
    if redact_parameters(prefix) != prefix {
        // The `@` is part of a secret parameter, or follows one.
        return format!("{scheme}{REDACTED}");
    }
    format!("{scheme}{REDACTED}@{}", redact_parameters(address))
}

/// The error for a setting whose value was copied from the output of `config show`. Such a secret would be public.
#[must_use]
pub fn masked_setting_error(key: &str, value: &str) -> Option<String> {
    value.contains(REDACTED).then(|| {
        format!(
            "{key}: contains {REDACTED}, which `hyperbytedb config show` prints in place of a secret: copy the real \
             value from the original configuration"
        )
    })
}

/// Redacts the credentials of every URL in a text.
#[must_use]
pub fn redact_urls_in(text: &str) -> String {
    let redact_word = |word: &str| {
        if !word.contains("://") {
            return word.to_string();
        }
        let url = word.trim_end_matches(|c: char| c.is_whitespace() || "'\"`,;:".contains(c));
        format!("{}{}", redact_url(url), &word[url.len()..])
    };
    let words = text.split_inclusive(char::is_whitespace);
    words.map(redact_word).collect()
}

/// Removes whatever has the form of a generated token. Users mistake one for a user name or for an id.
#[must_use]
pub fn redact_generated_tokens(text: &str) -> String {
    let mut redacted = String::with_capacity(text.len());
    let mut run = 0;
    for (index, character) in text.char_indices() {
        let begins_here = |padding: &&str| text[index..].starts_with(*padding);
        if run >= TOKEN_LENGTH && TOKEN_PADDINGS.iter().any(begins_here) {
            redacted.truncate(redacted.len() - TOKEN_LENGTH);
            redacted.push_str(REDACTED);
        }
        let is_base64 = character.is_ascii_alphanumeric() || matches!(character, '-' | '_');
        run = if is_base64 { run + 1 } else { 0 };
        redacted.push(character);
    }
    redacted
}

fn redact_parameters(url: &str) -> String {
    let Some((address, query)) = url.split_once('?') else {
        return url.to_string();
    };
    let redact_pair = |pair: &str| match pair.split_once('=') {
        Some((name, _)) if SECRET_PARAMETERS.contains(&name) => format!("{name}={REDACTED}"),
        _ => pair.to_string(),
    };
    let pairs: Vec<String> = query.split('&').map(redact_pair).collect();
    format!("{address}?{}", pairs.join("&"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_redacted_in_valid_and_invalid_urls() {
        for (url, redacted) in [
            ("http://u:p@ss@host:port", "http://[REDACTED]@host:port"),
            ("https://u:a/b c#d@host", "https://[REDACTED]@host"),
            ("u:secret@host:8086", "[REDACTED]@host:8086"),
            ("http://host/?u=a&p=secret", "http://host/?u=a&p=[REDACTED]"),
            ("http://host/?p=sec@ret", "http://[REDACTED]"),
            ("http://host:1/path?db=d", "http://host:1/path?db=d"),
        ] {
            assert_eq!(redact_url(url), redacted);
        }
    }

    #[test]
    fn only_credentials_are_redacted_from_urls_in_text() {
        assert_eq!(
            redact_urls_in("me@home: ALL 'http://u:p@a:1', 'udp://b:2?token=t'\n"),
            "me@home: ALL 'http://[REDACTED]@a:1', 'udp://b:2?token=[REDACTED]'\n"
        );
    }
}
