//! The two servers that are compared. Every request passes through this module, which sends none that writes unless it
//! names the scratch database.

use std::fmt;
use std::time::Duration;

use super::{ExamineError, NoReply, Options, Server, Surroundings};
use crate::request::{Reply, Request};

/// After this many consecutive requests without a reply, a server must respond to a ping or is unreachable.
const SILENT_MAX: u32 = 3;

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

pub struct Sides<'a> {
    old: Option<&'a mut dyn Server>,
    new: &'a mut dyn Server,
    pub surroundings: &'a mut dyn Surroundings,
    scratch: Option<String>,
    /// The minimum time between two requests to the old server, in nanoseconds.
    pause: i64,
    /// The earliest time of the next request to the old server.
    free_at: i64,
    silent: [u32; 2],
}

impl<'a> Sides<'a> {
    pub fn new(
        old: Option<&'a mut dyn Server>,
        new: &'a mut dyn Server,
        surroundings: &'a mut dyn Surroundings,
        options: &Options,
    ) -> Self {
        Self {
            old,
            new,
            surroundings,
            scratch: options.scratch.clone(),
            pause: 1_000_000_000 / i64::from(options.rate.max(1)),
            free_at: 0,
            silent: [0; 2],
        }
    }

    /// True if there is a server to compare with.
    pub fn has_old(&self) -> bool {
        self.old.is_some()
    }

    /// The server whose schema the checks are built from.
    pub fn leading(&self) -> Side {
        match self.has_old() {
            true => Side::Old,
            false => Side::New,
        }
    }

    /// Sends a request to one server.
    ///
    /// # Errors
    /// The outer error means that the server is unreachable.
    pub fn ask(
        &mut self,
        side: Side,
        request: &Request,
    ) -> Result<Result<Reply, NoReply>, ExamineError> {
        if !self.may_send(request) {
            return Ok(Err(NoReply::Writes));
        }
        let reply = self.send(side, request);
        self.silent[side as usize] = match &reply {
            Err(NoReply::Silent(_)) => self.silent[side as usize] + 1,
            _ => 0,
        };
        if self.silent[side as usize] < SILENT_MAX {
            return Ok(reply);
        }
        // Slow queries alone do not abort the examination.
        match self.send(side, &Request::get("/ping")) {
            Ok(_) => self.silent[side as usize] = 0,
            Err(reason) => return Err(ExamineError::Unreachable { side, reason }),
        }
        Ok(reply)
    }

    fn send(&mut self, side: Side, request: &Request) -> Result<Reply, NoReply> {
        match (side, &mut self.old) {
            (Side::Old, Some(old)) => {
                let early = self.free_at - self.surroundings.now();
                if early > 0 {
                    self.surroundings
                        .wait(Duration::from_nanos(early.unsigned_abs()));
                }
                self.free_at = self.surroundings.now() + self.pause;
                old.ask(request)
            }
            _ => self.new.ask(request),
        }
    }

    /// Guards every request, so that nothing is written outside the scratch database.
    fn may_send(&self, request: &Request) -> bool {
        let names = |scratch: &String| {
            let is_in = |bytes: &[u8]| {
                bytes
                    .windows(scratch.len())
                    .any(|part| part == scratch.as_bytes())
            };
            !scratch.is_empty() && (is_in(request.target.as_bytes()) || is_in(&request.body))
        };
        request.is_reading() || self.scratch.as_ref().is_some_and(names)
    }
}
