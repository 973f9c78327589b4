//! Parses a single head: its end, its contents, and the framing of its body.

use std::ops::Range;

use memchr::{memchr, memchr_iter};

use crate::layers::HeadError;

/// The longest header name that the HTTP library accepts, in bytes.
const MAX_HEADER_NAME_BYTES: usize = u16::MAX as usize;

/// The framing of a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BodyFraming {
    /// The length in bytes; 0 = no body.
    Length(u64),
    Chunked,
}

/// The parsed contents of a head.
#[derive(Debug, PartialEq, Eq)]
pub struct ParsedHead {
    pub target: Range<usize>,
    pub body: BodyFraming,
    /// A line ends with LF instead of CR LF.
    pub has_bare_line_feed: bool,
}

/// Finds the end of the head at the start of `bytes`, including its empty line. The first `searched_bytes` bytes have
/// already been searched.
pub fn find_end(bytes: &[u8], searched_bytes: usize) -> Option<usize> {
    // Back up by two bytes, in case the previous search ended in the middle of the terminator.
    let from = searched_bytes.saturating_sub(2).min(bytes.len());
    for offset in memchr_iter(b'\n', &bytes[from..]) {
        match bytes[from + offset + 1..] {
            [b'\n', ..] => return Some(from + offset + 2),
            [b'\r', b'\n', ..] => return Some(from + offset + 3),
            _ => {}
        }
    }
    None
}

/// Parses a complete head.
///
/// # Errors
/// When the head is malformed, or the end of its body is ambiguous.
pub fn parse_head(bytes: &[u8], headers_max: usize) -> Result<ParsedHead, HeadError> {
    let mut lines = LineReader {
        bytes,
        offset: 0,
        has_bare_line_feed: false,
    };
    let (target, is_http_11) = parse_request_line(lines.next_line())?;
    let mut fields = FramingHeaders::default();
    loop {
        let line = lines.next_line();
        if line.is_empty() {
            break;
        }
        fields.add(line)?;
    }
    // A head with a bare LF gets one more header, which closes the connection.
    let headers_max = headers_max - usize::from(lines.has_bare_line_feed);
    if fields.count > headers_max {
        return Err(HeadError::TooManyHeaders(headers_max));
    }
    Ok(ParsedHead {
        target,
        body: fields.body(is_http_11)?,
        has_bare_line_feed: lines.has_bare_line_feed,
    })
}

struct LineReader<'a> {
    bytes: &'a [u8],
    offset: usize,
    has_bare_line_feed: bool,
}

impl<'a> LineReader<'a> {
    /// The next line without its terminator.
    fn next_line(&mut self) -> &'a [u8] {
        let rest = &self.bytes[self.offset..];
        let end = memchr(b'\n', rest).unwrap_or(rest.len());
        self.offset = (self.offset + end + 1).min(self.bytes.len());
        let line = rest[..end].strip_suffix(b"\r");
        self.has_bare_line_feed |= line.is_none();
        line.unwrap_or(&rest[..end])
    }
}

/// Returns the byte range of the target, and whether the version is HTTP/1.1. The target is everything between the
/// first and the last space, so it may itself contain spaces.
fn parse_request_line(line: &[u8]) -> Result<(Range<usize>, bool), HeadError> {
    let malformed = HeadError::Malformed("invalid request line");
    let start = memchr(b' ', line).ok_or(malformed)? + 1;
    let method = &line[..start - 1];
    if method.is_empty() || !method.iter().all(|byte| is_token(*byte)) {
        return Err(malformed);
    }
    let end = memchr::memrchr(b' ', line).ok_or(malformed)?;
    if end <= start {
        return Err(malformed);
    }
    let is_http_11 = match &line[end + 1..] {
        b"HTTP/1.1" => true,
        b"HTTP/1.0" => false,
        version if version.starts_with(b"HTTP/") => return Err(HeadError::UnsupportedVersion),
        _ => return Err(malformed),
    };
    Ok((start..end, is_http_11))
}

/// The headers that describe the body.
#[derive(Default)]
struct FramingHeaders {
    count: usize,
    length: Option<u64>,
    chunked: bool,
}

impl FramingHeaders {
    fn add(&mut self, line: &[u8]) -> Result<(), HeadError> {
        self.count += 1;
        if matches!(line[0], b' ' | b'\t') {
            return Err(HeadError::Malformed("a header folded over several lines"));
        }
        let colon = memchr(b':', line).ok_or(HeadError::Malformed("a header without a colon"))?;
        let name = &line[..colon];
        let value = &line[colon + 1..];
        let has_valid_length = (1..=MAX_HEADER_NAME_BYTES).contains(&name.len());
        if !has_valid_length || !name.iter().all(|byte| is_token(*byte)) {
            return Err(HeadError::Malformed("empty or invalid header name"));
        }
        if !value.iter().all(|byte| is_header_value_byte(*byte)) {
            return Err(HeadError::Malformed("a control character in a header"));
        }
        if name.eq_ignore_ascii_case(b"content-length") {
            return self.add_length(value.trim_ascii());
        }
        if name.eq_ignore_ascii_case(b"transfer-encoding") {
            return self.add_encoding(value.trim_ascii());
        }
        Ok(())
    }

    fn add_length(&mut self, value: &[u8]) -> Result<(), HeadError> {
        let malformed = HeadError::Malformed("invalid Content-Length");
        if value.is_empty() || !value.iter().all(u8::is_ascii_digit) {
            return Err(malformed);
        }
        let text = std::str::from_utf8(value).map_err(|_| malformed)?;
        let length = text.parse().map_err(|_| malformed)?;
        match self.length.replace(length) {
            Some(other) if other != length => {
                Err(HeadError::Malformed("conflicting Content-Length headers"))
            }
            _ => Ok(()),
        }
    }

    fn add_encoding(&mut self, value: &[u8]) -> Result<(), HeadError> {
        if self.chunked || !value.eq_ignore_ascii_case(b"chunked") {
            return Err(HeadError::Malformed(
                "a Transfer-Encoding other than chunked",
            ));
        }
        self.chunked = true;
        Ok(())
    }

    fn body(&self, is_http_11: bool) -> Result<BodyFraming, HeadError> {
        match (self.chunked, self.length) {
            (true, Some(_)) => Err(HeadError::Malformed(
                "both Content-Length and Transfer-Encoding",
            )),
            (true, None) if !is_http_11 => {
                Err(HeadError::Malformed("Transfer-Encoding in HTTP/1.0"))
            }
            (true, None) => Ok(BodyFraming::Chunked),
            (false, length) => Ok(BodyFraming::Length(length.unwrap_or(0))),
        }
    }
}

/// The bytes allowed in methods and header names.
const IS_TOKEN_BYTE: [bool; 256] = {
    let mut token = [false; 256];
    let mut byte = 0;
    while byte < 256 {
        token[byte] = matches!(
            byte as u8,
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'!' | b'#' | b'$' | b'%' | b'&' | b'\''
                | b'*' | b'+' | b'-' | b'.' | b'^' | b'_' | b'`' | b'|' | b'~'
        );
        byte += 1;
    }
    token
};

fn is_token(byte: u8) -> bool {
    IS_TOKEN_BYTE[byte as usize]
}

fn is_header_value_byte(byte: u8) -> bool {
    byte == b'\t' || (byte >= b' ' && byte != 0x7f)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_framing(text: &str) -> Result<BodyFraming, HeadError> {
        let length = find_end(text.as_bytes(), 0).unwrap();
        assert_eq!(length, text.len(), "{text}");
        parse_head(text.as_bytes(), 3).map(|head| head.body)
    }

    #[test]
    fn headers_determine_body_framing() {
        let framing =
            |fields: &str| parse_framing(&format!("POST /a HTTP/1.1\r\n{fields}\r\n")).unwrap();
        assert_eq!(framing(""), BodyFraming::Length(0));
        assert_eq!(
            framing("Host: x\r\nContent-Length:\t12 \r\n"),
            BodyFraming::Length(12)
        );
        assert_eq!(
            framing("content-length: 5\r\nCONTENT-LENGTH: 5\r\n"),
            BodyFraming::Length(5)
        );
        assert_eq!(
            framing("Transfer-Encoding: Chunked\r\n"),
            BodyFraming::Chunked
        );
    }

    #[test]
    fn target_is_the_text_between_the_first_and_last_space() {
        let target = |line: &str| {
            let text = format!("{line}\r\n\r\n");
            let head = parse_head(text.as_bytes(), 1).unwrap();
            text[head.target].to_string()
        };
        assert_eq!(target("GET /a HTTP/1.1"), "/a");
        assert_eq!(target("GET /a?q=b c HTTP/1.0"), "/a?q=b c");
        assert_eq!(target("GET  /a?  HTTP/1.0"), " /a? ");
    }

    #[test]
    fn ambiguous_headers_are_rejected() {
        for fields in [
            "Content-Length: 5\r\nTransfer-Encoding: chunked\r\n",
            "Transfer-Encoding: chunked\r\nContent-Length: 5\r\n",
            "Content-Length: 5\r\nContent-Length: 6\r\n",
            "Content-Length: 5, 5\r\n",
            "Content-Length: +5\r\n",
            "Content-Length: 0x5\r\n",
            "Content-Length:\r\n",
            "Content-Length: 99999999999999999999\r\n",
            "Transfer-Encoding: gzip, chunked\r\n",
            "Transfer-Encoding: identity\r\n",
            "Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n",
            "Transfer-Encoding: \u{b}chunked\r\n",
            "Content-Length : 5\r\n",
            "Host: x\r\n Content-Length: 5\r\n",
            "Host: x\r\n\tContent-Length: 5\r\n",
            " Host: x\r\n",
            "Content-Length: 4\nContent-Length: 5\r\n",
            "Host: x\rContent-Length: 5\r\n",
            "Host: x\0\r\n",
            ": x\r\n",
            "Host\r\n",
        ] {
            let text = format!("POST /a HTTP/1.1\r\n{fields}\r\n");
            let result = parse_head(text.as_bytes(), 3);
            assert!(
                matches!(result, Err(HeadError::Malformed(_))),
                "{fields:?}: {result:?}"
            );
        }
        let http_10 = parse_framing("POST /a HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n");
        assert!(matches!(http_10, Err(HeadError::Malformed(_))));
    }

    #[test]
    fn invalid_request_line_version_or_header_count_is_rejected() {
        for line in [
            "",
            "GET",
            "GET /",
            "GET  HTTP/1.1",
            " / HTTP/1.1",
            "GET / http/1.1",
            "G(T / HTTP/1.1",
        ] {
            let result = parse_framing(&format!("{line}\r\n\r\n"));
            assert!(matches!(result, Err(HeadError::Malformed(_))), "{line}");
        }
        let http_2 = parse_framing("GET / HTTP/2.0\r\n\r\n");
        assert_eq!(http_2, Err(HeadError::UnsupportedVersion));
        let too_many_headers =
            parse_framing(&format!("GET / HTTP/1.1\r\n{}\r\n", "A: b\r\n".repeat(4)));
        assert_eq!(too_many_headers, Err(HeadError::TooManyHeaders(3)));
    }

    #[test]
    fn head_end_is_found_across_split_reads() {
        let text = b"GET / HTTP/1.1\r\nA: b\r\n\r\nGET";
        for length in 0..text.len() {
            let mut searched_bytes = 0;
            let mut end = None;
            for available in [length, text.len()] {
                end = end.or_else(|| find_end(&text[..available], searched_bytes));
                searched_bytes = available;
            }
            assert_eq!(end, Some(text.len() - 3), "{length}");
        }
        assert_eq!(find_end(b"GET / HTTP/1.1\n\nGET", 0), Some(16));
    }
}
