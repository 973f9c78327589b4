//! Separates the heads and bodies in the bytes of a connection.

use std::sync::Arc;

use super::chunked_body::ChunkScanner;
use super::parse::{self, BodyFraming, ParsedHead};
use super::target::{self, RequestTarget};
use crate::layers::HeadError;
use crate::server::tls::TLS_HANDSHAKE;

/// The connection preface of HTTP/2.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// The maximum number of CR and LF bytes that are skipped before a head. Some clients send a line end after a body.
const MAX_STRAY_BYTES: usize = 64;
/// The end of a head that is the last one of its connection.
const CLOSING_HEAD_END: &[u8] = b"Connection: close\r\n\r\n";

/// Size limits for request heads.
#[derive(Debug, Clone, Copy)]
pub struct HeadLimits {
    pub max_bytes: usize,
    pub max_headers: usize,
}

/// The number of bytes that may be forwarded unchanged, and the reason why the scan stopped there.
#[derive(Debug, PartialEq, Eq)]
pub struct ScanResult {
    pub bytes: usize,
    pub stop: StopReason,
}

/// The reason why a scan stopped.
#[derive(Debug, PartialEq, Eq)]
pub enum StopReason {
    /// The input is exhausted or ends with an incomplete head.
    Incomplete,
    /// A head of `length` bytes that must be replaced.
    Replaced {
        length: usize,
        replacement: HeadReplacement,
    },
    /// This many bytes belong to no request.
    Skipped(usize),
    /// A head that is refused, complete or not. Nothing more is read.
    Rejected(HeadError),
    /// An invalid chunked body. Nothing more is read.
    InvalidBody,
}

/// The replacement for a head.
#[derive(Debug, PartialEq, Eq)]
pub struct HeadReplacement {
    pub head: Vec<u8>,
    /// The query string, if it is too long for the head.
    pub query: Option<Arc<str>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum FramingState {
    /// No request has arrived yet.
    Preface,
    /// In a head; holds the number of bytes already searched for its end.
    Head(usize),
    /// In a fixed-length body; holds the number of remaining bytes.
    FixedBody(u64),
    ChunkedBody(ChunkScanner),
    /// HTTP/2: all bytes are forwarded unchanged.
    Passthrough,
    Ended,
}

/// Tracks whether a connection's byte stream is in a head or a body.
#[derive(Debug)]
pub struct FramingTracker {
    limits: HeadLimits,
    state: FramingState,
    /// The number of complete heads.
    head_count: u64,
    /// The bytes skipped since the last head.
    stray_bytes: usize,
    /// No further head is accepted.
    is_closing: bool,
}

impl FramingTracker {
    pub fn new(limits: HeadLimits) -> Self {
        Self {
            limits,
            state: FramingState::Preface,
            head_count: 0,
            stray_bytes: 0,
            is_closing: false,
        }
    }

    /// The number of forwarded heads, including replacements.
    pub fn head_count(&self) -> u64 {
        self.head_count
    }

    /// Returns true if the next byte belongs to an HTTP/1 head.
    pub fn is_in_head(&self) -> bool {
        matches!(self.state, FramingState::Preface | FramingState::Head(_))
    }

    /// Returns true if the next byte belongs to a body.
    pub fn is_in_body(&self) -> bool {
        matches!(
            self.state,
            FramingState::FixedBody(_) | FramingState::ChunkedBody(_)
        )
    }

    /// Returns true if the connection closes after its current request.
    pub fn is_closing(&self) -> bool {
        self.is_closing
    }

    /// Stops parsing, and counts the placeholder for the last head.
    pub fn end(&mut self) {
        self.head_count += 1;
        self.state = FramingState::Ended;
    }

    /// Parses bytes. The next call must start with any bytes that were not forwarded, replaced or skipped.
    pub fn scan(&mut self, bytes: &[u8]) -> ScanResult {
        let mut offset = 0;
        let stop = loop {
            let rest = &bytes[offset..];
            if rest.is_empty() && self.state != FramingState::Ended {
                break StopReason::Incomplete;
            }

            match &mut self.state {
                FramingState::Passthrough => offset = bytes.len(),
                FramingState::Ended => break StopReason::Incomplete,
                FramingState::FixedBody(remaining) => {
                    let count = rest
                        .len()
                        .min(usize::try_from(*remaining).unwrap_or(usize::MAX));
                    offset += count;
                    *remaining -= count as u64;
                    if *remaining == 0 {
                        self.state = FramingState::Head(0);
                    }
                }
                FramingState::ChunkedBody(scanner) => match scanner.scan(rest) {
                    Ok(count) => {
                        offset += count;
                        if scanner.is_complete() {
                            self.state = FramingState::Head(0);
                        }
                    }
                    Err(_invalid) => {
                        self.state = FramingState::Ended;
                        break StopReason::InvalidBody;
                    }
                },
                FramingState::Preface => {
                    let length = rest.len().min(PREFACE.len());
                    if rest[..length] != PREFACE[..length] {
                        self.state = FramingState::Head(0);
                    } else if length == PREFACE.len() {
                        self.state = FramingState::Passthrough;
                    } else {
                        break StopReason::Incomplete;
                    }
                }
                FramingState::Head(searched_bytes) => {
                    let searched_bytes = *searched_bytes;
                    match self.scan_head(rest, searched_bytes) {
                        Ok(count) => offset += count,
                        Err(stop) => break stop,
                    }
                }
            }
        };

        ScanResult {
            bytes: offset,
            stop,
        }
    }

    /// Returns the length of a complete head that can be forwarded unchanged.
    fn scan_head(&mut self, rest: &[u8], searched_bytes: usize) -> Result<usize, StopReason> {
        if self.is_closing {
            return Err(StopReason::Skipped(rest.len()));
        }

        // A handshake has no empty line, so its client would wait for the timeout.
        if rest.first() == Some(&TLS_HANDSHAKE) {
            return Err(StopReason::Rejected(HeadError::Malformed(
                "this port speaks plain HTTP; the request was HTTPS",
            )));
        }

        let line_ends = rest.iter().take_while(|byte| matches!(byte, b'\r' | b'\n'));
        let stray_bytes = line_ends.count();
        if stray_bytes > 0 {
            self.stray_bytes += stray_bytes;
            return Err(if self.stray_bytes > MAX_STRAY_BYTES {
                StopReason::Rejected(HeadError::Malformed(
                    "too many empty lines before a request",
                ))
            } else {
                StopReason::Skipped(stray_bytes)
            });
        }

        let Some(length) = parse::find_end(rest, searched_bytes) else {
            if rest.len() >= self.limits.max_bytes {
                return Err(StopReason::Rejected(HeadError::TooLarge(
                    self.limits.max_bytes,
                )));
            }
            self.state = FramingState::Head(rest.len());
            return Err(StopReason::Incomplete);
        };

        let (head, target) = self
            .parse_head(&rest[..length])
            .map_err(StopReason::Rejected)?;

        self.head_count += 1;
        self.stray_bytes = 0;
        self.is_closing = head.has_bare_line_feed;
        self.state = match head.body {
            BodyFraming::Length(0) => FramingState::Head(0),
            BodyFraming::Length(length) => FramingState::FixedBody(length),
            BodyFraming::Chunked => FramingState::ChunkedBody(ChunkScanner::default()),
        };

        let (target, query) = match target {
            RequestTarget::Unchanged if !self.is_closing => return Ok(length),
            RequestTarget::Unchanged => (rest[head.target.clone()].to_vec(), None),
            RequestTarget::Encoded(target) => (target, None),
            RequestTarget::Split(path, query) => (path, Some(query.into())),
        };

        let mut replacement = rest[..head.target.start].to_vec();
        replacement.extend(target);
        replacement.extend_from_slice(&rest[head.target.end..length]);
        if self.is_closing {
            // The header comes last, so that it overrides the client's `Connection: keep-alive`.
            let empty_line_bytes = if replacement.ends_with(b"\r\n") { 2 } else { 1 };
            replacement.truncate(replacement.len() - empty_line_bytes);
            replacement.extend_from_slice(CLOSING_HEAD_END);
        }
        Err(StopReason::Replaced {
            length,
            replacement: HeadReplacement {
                head: replacement,
                query,
            },
        })
    }

    fn parse_head(&self, head: &[u8]) -> Result<(ParsedHead, RequestTarget), HeadError> {
        if head.len() > self.limits.max_bytes {
            return Err(HeadError::TooLarge(self.limits.max_bytes));
        }
        let parsed = parse::parse_head(head, self.limits.max_headers)?;
        let target = target::parse(&head[parsed.target.clone()])?;
        Ok((parsed, target))
    }
}
