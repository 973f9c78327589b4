//! The two servers that are compared. Every request passes through this module, which blocks any write that does not
//! name the scratch database.

use std::fmt;
use std::time::Duration;

use super::{Environment, ExamineError, ExamineOptions, RequestFailure, Server};
use crate::request::{Request, Response};

/// After this many consecutive requests without a response, the server is pinged to check that it is reachable.
const MAX_CONSECUTIVE_FAILURES: u32 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    Old,
    New,
}

impl fmt::Display for Side {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Old => "old",
            Self::New => "new",
        })
    }
}

pub struct ServerPair<'a> {
    old: Option<&'a mut dyn Server>,
    new: &'a mut dyn Server,
    pub environment: &'a mut dyn Environment,
    scratch_database: Option<String>,
    /// The minimum time between two requests to the old server, in nanoseconds.
    request_interval: i64,
    /// The earliest time of the next request to the old server.
    next_request_at: i64,
    consecutive_failures: [u32; 2],
}

impl<'a> ServerPair<'a> {
    pub fn new(
        old: Option<&'a mut dyn Server>,
        new: &'a mut dyn Server,
        environment: &'a mut dyn Environment,
        options: &ExamineOptions,
    ) -> Self {
        Self {
            old,
            new,
            environment,
            scratch_database: options.scratch_database.clone(),
            request_interval: 1_000_000_000 / i64::from(options.rate_limit.max(1)),
            next_request_at: 0,
            consecutive_failures: [0; 2],
        }
    }

    /// True if there is a server to compare with.
    pub fn has_old(&self) -> bool {
        self.old.is_some()
    }

    /// The server whose schema the checks are built from.
    pub fn reference_side(&self) -> Side {
        if self.has_old() { Side::Old } else { Side::New }
    }

    /// Sends a request to one server.
    ///
    /// # Errors
    /// The outer error means that the server is unreachable.
    pub fn send(
        &mut self,
        side: Side,
        request: &Request,
    ) -> Result<Result<Response, RequestFailure>, ExamineError> {
        if !self.may_send(request) {
            return Ok(Err(RequestFailure::WriteBlocked));
        }
        let response = self.send_throttled(side, request);
        self.consecutive_failures[side as usize] = match &response {
            Err(RequestFailure::NoResponse(_)) => self.consecutive_failures[side as usize] + 1,
            _ => 0,
        };
        if self.consecutive_failures[side as usize] < MAX_CONSECUTIVE_FAILURES {
            return Ok(response);
        }
        // Abort only if a ping fails too, so that slow queries alone do not end the examination.
        match self.send_throttled(side, &Request::get("/ping")) {
            Ok(_) => self.consecutive_failures[side as usize] = 0,
            Err(reason) => return Err(ExamineError::Unreachable { side, reason }),
        }
        Ok(response)
    }

    fn send_throttled(
        &mut self,
        side: Side,
        request: &Request,
    ) -> Result<Response, RequestFailure> {
        match (side, &mut self.old) {
            (Side::Old, Some(old)) => {
                let delay = self.next_request_at - self.environment.now();
                if delay > 0 {
                    self.environment
                        .sleep(Duration::from_nanos(delay.unsigned_abs()));
                }
                self.next_request_at = self.environment.now() + self.request_interval;
                old.send(request)
            }
            _ => self.new.send(request),
        }
    }

    /// Guards every request, so that nothing is written outside the scratch database.
    fn may_send(&self, request: &Request) -> bool {
        let mentions_scratch = |scratch: &String| {
            let contains_name = |bytes: &[u8]| {
                bytes
                    .windows(scratch.len())
                    .any(|part| part == scratch.as_bytes())
            };
            !scratch.is_empty()
                && (contains_name(request.target.as_bytes()) || contains_name(&request.body))
        };
        request.is_read_only() || self.scratch_database.as_ref().is_some_and(mentions_scratch)
    }
}
