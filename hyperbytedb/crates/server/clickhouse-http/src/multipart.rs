//! Reads `multipart/form-data` bodies, in which clients send long parameters and external tables.

use crate::error::RequestError;

/// The maximum length of a boundary in RFC 2046. It also bounds the cost of searching for it.
const BOUNDARY_BYTES_MAX: usize = 70;

/// The boundary in a `Content-Type`, or `None` for another media type.
pub fn boundary(content_type: &str) -> Option<&str> {
    let (media_type, attributes) = content_type.split_once(';').unwrap_or((content_type, ""));
    let is_multipart = media_type
        .trim()
        .eq_ignore_ascii_case("multipart/form-data");
    is_multipart.then(|| attribute(attributes, "boundary").unwrap_or_default())
}

/// The name and content of each part. A body without its final boundary is an error.
pub fn parts<'a>(body: &'a [u8], boundary: &str) -> Result<Vec<(&'a str, &'a [u8])>, RequestError> {
    if !(1..=BOUNDARY_BYTES_MAX).contains(&boundary.len()) {
        return Err(RequestError::MalformedMultipart);
    }
    let delimiter = format!("\r\n--{boundary}");
    let parse = || {
        let first_delimiter = delimiter.trim_start().as_bytes();
        let (_preamble, mut rest) = split_once(body, first_delimiter)?;
        let mut parts = Vec::new();
        while !rest.starts_with(b"--") {
            let (part, after) = split_once(rest, delimiter.as_bytes())?;
            let (head, content) = split_once(part, b"\r\n\r\n")?;
            parts.push((part_name(str::from_utf8(head).ok()?)?, content));
            rest = after;
        }
        Some(parts)
    };
    parse().ok_or(RequestError::MalformedMultipart)
}

fn part_name(head: &str) -> Option<&str> {
    let mut headers = head.lines().filter_map(|line| line.split_once(':'));
    let (_, value) = headers.find(|(name, _)| name.eq_ignore_ascii_case("content-disposition"))?;
    attribute(value, "name")
}

fn attribute<'a>(attributes: &'a str, name: &str) -> Option<&'a str> {
    let mut pairs = attributes
        .split(';')
        .filter_map(|pair| pair.split_once('='));
    let (_, value) = pairs.find(|(key, _)| key.trim().eq_ignore_ascii_case(name))?;
    Some(value.trim().trim_matches('"'))
}

fn split_once<'a>(bytes: &'a [u8], separator: &[u8]) -> Option<(&'a [u8], &'a [u8])> {
    let start = bytes
        .windows(separator.len())
        .position(|window| window == separator)?;
    Some((&bytes[..start], &bytes[start + separator.len()..]))
}
