//! The request target: passes allowed bytes through and percent-encodes others.

use std::ops::Range;

use hyper::Uri;
use memchr::{memchr, memmem};

use crate::layers::HeadError;

/// The longest target that the HTTP library accepts, in bytes.
pub const MAX_TARGET_BYTES: usize = (u16::MAX - 1) as usize;

/// The class of a byte in a target.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ByteClass {
    /// Allowed by RFC 3986 in paths and queries.
    Plain,
    /// A byte that must be percent-encoded because RFC 3986 does not allow it here. This includes `#`: clients never
    /// send fragments, so it is taken literally.
    Encoded,
    Space,
    Control,
}

const BYTE_CLASSES: [ByteClass; 256] = {
    let mut classes = [ByteClass::Encoded; 256];
    let mut byte = 0;
    while byte < 256 {
        classes[byte] = match byte as u8 {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' => ByteClass::Plain,
            b'-' | b'.' | b'_' | b'~' | b'%' | b'/' | b'?' | b':' | b'@' | b'[' | b']' => {
                ByteClass::Plain
            }
            b'!' | b'$' | b'&' | b'\'' | b'(' | b')' | b'*' | b'+' | b',' | b';' | b'=' => {
                ByteClass::Plain
            }
            b' ' => ByteClass::Space,
            0..=0x1f | 0x7f => ByteClass::Control,
            _ => ByteClass::Encoded,
        };
        byte += 1;
    }
    classes
};

/// The form in which a target reaches the HTTP library.
#[derive(Debug, PartialEq, Eq)]
pub enum RequestTarget {
    Unchanged,
    /// Percent-encoded.
    Encoded(Vec<u8>),
    /// The path, and the query string, which is too long for the library.
    Split(Vec<u8>, String),
}

/// Parses a target, which must not be empty.
///
/// # Errors
/// When the target has an invalid form, contains a control character, has a space outside its query, or has a path that
/// is too long.
pub fn parse(target: &[u8]) -> Result<RequestTarget, HeadError> {
    let is_plain = target
        .iter()
        .all(|byte| BYTE_CLASSES[*byte as usize] == ByteClass::Plain);
    if is_plain && target.len() <= MAX_TARGET_BYTES {
        check_form(target)?;
        return Ok(RequestTarget::Unchanged);
    }
    let query_start = memchr(b'?', target).unwrap_or(target.len());
    check_bytes(target, query_start)?;
    let path = percent_encode(target, 0..query_start);
    if path.len() > MAX_TARGET_BYTES {
        return Err(HeadError::PathTooLong(MAX_TARGET_BYTES));
    }
    let query = percent_encode(target, query_start..target.len());
    if path.len() + query.len() > MAX_TARGET_BYTES {
        check_form(&[&path, b"?".as_slice()].concat())?;
        // Skips the question mark. Encoded bytes are ASCII.
        let query = query.into_iter().skip(1).map(char::from).collect();
        return Ok(RequestTarget::Split(path, query));
    }
    let mut encoded_target = path;
    encoded_target.extend_from_slice(&query);
    check_form(&encoded_target)?;
    Ok(RequestTarget::Encoded(encoded_target))
}

fn check_bytes(target: &[u8], query_start: usize) -> Result<(), HeadError> {
    for (index, byte) in target.iter().enumerate() {
        match BYTE_CLASSES[*byte as usize] {
            ByteClass::Control => {
                return Err(HeadError::Malformed("a control character in the URL"));
            }
            ByteClass::Space if index < query_start => {
                return Err(HeadError::Malformed("a space in the path of the URL"));
            }
            _ => {}
        }
    }
    // Reject a request line with two HTTP versions, since a proxy in front of this server may have used the first one.
    if memmem::find(target, b" HTTP/").is_some() {
        return Err(HeadError::Malformed(
            "a second HTTP version in the request line",
        ));
    }
    Ok(())
}

/// Checks that the target has a form that the HTTP library accepts: a path, `*`, an absolute URL, or an authority (for
/// CONNECT).
fn check_form(target: &[u8]) -> Result<(), HeadError> {
    if target.starts_with(b"/") || target == b"*" || Uri::try_from(target).is_ok() {
        return Ok(());
    }
    Err(HeadError::Malformed(
        "the request target is not a valid URL",
    ))
}

fn percent_encode(target: &[u8], range: Range<usize>) -> Vec<u8> {
    const DIGITS: &[u8; 16] = b"0123456789ABCDEF";
    let mut out = Vec::with_capacity(range.len());
    for byte in &target[range] {
        match BYTE_CLASSES[*byte as usize] {
            ByteClass::Plain => out.push(*byte),
            _ => out.extend([
                b'%',
                DIGITS[usize::from(byte >> 4)],
                DIGITS[usize::from(byte & 15)],
            ]),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_encodes_as(target: &[u8], expected: &str) {
        assert_eq!(parse(target), Ok(RequestTarget::Encoded(expected.into())));
    }

    #[test]
    fn illegal_url_bytes_are_percent_encoded() {
        let target = br#"/query?q=SELECT "a" FROM m WHERE v<1|2^3>{4}\`#"#;
        let expected =
            "/query?q=SELECT%20%22a%22%20FROM%20m%20WHERE%20v%3C1%7C2%5E3%3E%7B4%7D%5C%60%23";
        assert_encodes_as(target, expected);
        assert_encodes_as(b"/query?q=\xc3\xa4\xff", "/query?q=%C3%A4%FF");
        assert_encodes_as(b"http://host/a?b=<", "http://host/a?b=%3C");
    }

    #[test]
    fn valid_targets_are_unchanged() {
        for target in [
            "/",
            "/a/b?c=d%20e&f=g",
            "*",
            "/%zz?%",
            "http://host:1/a?b",
            "host:443",
        ] {
            assert_eq!(
                parse(target.as_bytes()),
                Ok(RequestTarget::Unchanged),
                "{target}"
            );
        }
    }

    #[test]
    fn long_query_is_split_and_long_path_rejected() {
        let query = format!("q={}<", "x".repeat(MAX_TARGET_BYTES));
        let split = parse(format!("/query?{query}").as_bytes());
        let expected = query.replace('<', "%3C");
        assert_eq!(split, Ok(RequestTarget::Split("/query".into(), expected)));
        let path = format!("/{}", "x".repeat(MAX_TARGET_BYTES));
        assert_eq!(
            parse(path.as_bytes()),
            Err(HeadError::PathTooLong(MAX_TARGET_BYTES))
        );
        let longest = format!("/?{}", "x".repeat(MAX_TARGET_BYTES - 2));
        assert_eq!(parse(longest.as_bytes()), Ok(RequestTarget::Unchanged));
    }

    #[test]
    fn invalid_targets_are_rejected() {
        for target in [
            "/a b",
            "/?a=\u{1}",
            "/?a=\u{7f}",
            "/?a=b HTTP/1.1",
            "query?q=<",
            "query?q=1",
        ] {
            let result = parse(target.as_bytes());
            assert!(matches!(result, Err(HeadError::Malformed(_))), "{target}");
        }
    }
}
