//! Separates the heads and bodies in the bytes of a connection.

use std::sync::Arc;

use super::chunks::Chunks;
use super::head::{self, Body, Head};
use super::target::{self, Target};
use crate::layers::HeadError;

/// The connection preface of HTTP/2.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// The number of empty lines that are skipped before a head, because some clients add one after a body.
const EMPTY_LINES_MAX: u8 = 4;

/// The limits of heads.
#[derive(Debug, Clone, Copy)]
pub struct HeadLimits {
    pub bytes: usize,
    pub headers: usize,
}

/// The number of bytes that may pass unchanged, and the reason why the others may not.
#[derive(Debug, PartialEq, Eq)]
pub struct Pass {
    pub bytes: usize,
    pub stop: Stop,
}

/// The state after the bytes that pass.
#[derive(Debug, PartialEq, Eq)]
pub enum Stop {
    /// Nothing follows, or an incomplete head.
    Incomplete,
    /// A head of `length` bytes that must be replaced.
    Replaced { length: usize, by: Replacement },
    /// A head that is refused, complete or not. Nothing more is read.
    Refused(HeadError),
    /// An invalid chunked body. Nothing more is read.
    Broken,
}

/// The replacement for a head.
#[derive(Debug, PartialEq, Eq)]
pub struct Replacement {
    pub head: Vec<u8>,
    /// The query string, if it is too long for the head.
    pub query: Option<Arc<str>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Place {
    /// No request has arrived yet.
    Preface,
    /// The bytes of an incomplete head that were already searched.
    Head(usize),
    /// The remaining bytes of a body.
    Length(u64),
    Chunks(Chunks),
    /// HTTP/2: all bytes pass.
    Opaque,
    Ended,
}

/// Tracks the position in the bytes of a connection.
#[derive(Debug)]
pub struct Framing {
    limits: HeadLimits,
    place: Place,
    /// The number of complete heads.
    heads: u64,
    empty_lines: u8,
}

impl Framing {
    pub fn new(limits: HeadLimits) -> Self {
        Self {
            limits,
            place: Place::Preface,
            heads: 0,
            empty_lines: 0,
        }
    }

    /// The number of forwarded heads, including replacements.
    pub fn heads(&self) -> u64 {
        self.heads
    }

    /// Returns true if the next byte belongs to a head of HTTP/1.
    pub fn is_in_head(&self) -> bool {
        matches!(self.place, Place::Preface | Place::Head(_))
    }

    /// Returns true if the next byte belongs to a body.
    pub fn is_in_body(&self) -> bool {
        matches!(self.place, Place::Length(_) | Place::Chunks(_))
    }

    /// Stops parsing, and counts the placeholder for the last head.
    pub fn end(&mut self) {
        self.heads += 1;
        self.place = Place::Ended;
    }

    /// Parses bytes. The next call must repeat the bytes that neither passed nor were replaced, followed by new ones.
    pub fn pass(&mut self, bytes: &[u8]) -> Pass {
        let mut at = 0;
        let stop = loop {
            let rest = &bytes[at..];
            if rest.is_empty() && self.place != Place::Ended {
                break Stop::Incomplete;
            }
            match &mut self.place {
                Place::Opaque => at = bytes.len(),
                Place::Ended => break Stop::Incomplete,
                Place::Length(left) => {
                    let count = rest.len().min(usize::try_from(*left).unwrap_or(usize::MAX));
                    at += count;
                    *left -= count as u64;
                    if *left == 0 {
                        self.place = Place::Head(0);
                    }
                }
                Place::Chunks(chunks) => match chunks.pass(rest) {
                    Ok(count) => {
                        at += count;
                        if chunks.is_complete() {
                            self.place = Place::Head(0);
                        }
                    }
                    Err(_broken) => {
                        self.place = Place::Ended;
                        break Stop::Broken;
                    }
                },
                Place::Preface => {
                    let length = rest.len().min(PREFACE.len());
                    if rest[..length] != PREFACE[..length] {
                        self.place = Place::Head(0);
                    } else if length == PREFACE.len() {
                        self.place = Place::Opaque;
                    } else {
                        break Stop::Incomplete;
                    }
                }
                Place::Head(seen) => {
                    let seen = *seen;
                    match self.pass_head(rest, seen) {
                        Ok(count) => at += count,
                        Err(stop) => break stop,
                    }
                }
            }
        };
        Pass { bytes: at, stop }
    }

    /// The length of a head that passes unchanged, or of an empty line before it.
    fn pass_head(&mut self, rest: &[u8], seen: usize) -> Result<usize, Stop> {
        if rest.starts_with(b"\r\n") && self.empty_lines < EMPTY_LINES_MAX {
            self.empty_lines += 1;
            return Ok(2);
        }
        if rest == b"\r" {
            return Err(Stop::Incomplete);
        }
        let Some(length) = head::end_of(rest, seen) else {
            if rest.len() >= self.limits.bytes {
                return Err(Stop::Refused(HeadError::TooLarge(self.limits.bytes)));
            }
            self.place = Place::Head(rest.len());
            return Err(Stop::Incomplete);
        };
        let (head, target) = self.read(&rest[..length]).map_err(Stop::Refused)?;
        self.heads += 1;
        self.empty_lines = 0;
        self.place = match head.body {
            Body::Length(0) => Place::Head(0),
            Body::Length(length) => Place::Length(length),
            Body::Chunked => Place::Chunks(Chunks::default()),
        };
        let (target, query) = match target {
            Target::AsItIs => return Ok(length),
            Target::Encoded(target) => (target, None),
            Target::Divided(path, query) => (path, Some(query.into())),
        };
        let mut replacement = rest[..head.target.start].to_vec();
        replacement.extend(target);
        replacement.extend_from_slice(&rest[head.target.end..length]);
        Err(Stop::Replaced {
            length,
            by: Replacement {
                head: replacement,
                query,
            },
        })
    }

    fn read(&self, head: &[u8]) -> Result<(Head, Target), HeadError> {
        if head.len() > self.limits.bytes {
            return Err(HeadError::TooLarge(self.limits.bytes));
        }
        let read = head::read(head, self.limits.headers)?;
        let target = target::read(&head[read.target.clone()])?;
        Ok((read, target))
    }
}
