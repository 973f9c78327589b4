//! Sends batches to the node.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use client::connection::{Connection, ConnectionError};
use client::output::warn;
use client::retry::{Answer, deliver};
use crossbeam_channel::Receiver;
use parking_lot::Mutex;

use super::order::Ended;
use super::progress::Mark;
use super::refused::Refused;
use super::summary::NodeRejections;

/// Points with the same target.
pub struct Batch {
    /// The path of the request.
    pub path: String,
    pub text: Vec<u8>,
    pub lines: Vec<Line>,
    /// The index of the batch.
    pub number: u64,
    /// The batch that must finish before this one is sent.
    pub after: Option<u64>,
    /// The position in the file after this batch.
    pub mark: Mark,
}

/// A line of a batch.
#[derive(Clone, Copy)]
pub struct Line {
    /// Its end in the text.
    pub end: usize,
    /// Its number in the file.
    pub number: u64,
}

/// The state shared by all workers.
pub struct Shared {
    pub written: AtomicU64,
    pub refused: Mutex<Refused>,
    pub rejections: Mutex<NodeRejections>,
    pub ended: Ended,
    /// The error that aborted the import.
    pub failed: Mutex<Option<ConnectionError>>,
    /// The reason why the node currently delays writes.
    waiting: Mutex<String>,
}

impl Shared {
    pub fn new(refused: Refused, ended: Ended) -> Self {
        Self {
            written: AtomicU64::new(0),
            refused: Mutex::new(refused),
            rejections: Mutex::default(),
            ended,
            failed: Mutex::new(None),
            waiting: Mutex::default(),
        }
    }

    pub fn has_failed(&self) -> bool {
        let failed = self.failed.lock();
        failed.is_some()
    }

    /// Prints the reason for a delay, once.
    fn tell(&self, reason: &str) {
        let mut waiting = self.waiting.lock();
        if *waiting != reason {
            warn(&format!(
                "the node is not accepting writes, retrying: {}",
                reason.trim()
            ));
            *waiting = reason.to_string();
        }
    }

    /// Records rejected lines of a text.
    pub fn refuse(
        &self,
        reason: &str,
        number: u64,
        lines: u64,
        text: &[u8],
    ) -> Result<(), ConnectionError> {
        let mut refused = self.refused.lock();
        let taken = refused.take(reason, number, lines, text);
        taken.map_err(|error| ConnectionError::Refused(error.to_string()))
    }
}

/// Sends batches until the queue is closed.
pub fn send_all(connection: &Connection, queue: &Receiver<Batch>, shared: &Shared) {
    let sent = connection.session().and_then(|mut session| {
        let tell = |reason: &str| shared.tell(reason);
        let mut post =
            |path: &str, body: &Bytes| deliver(&mut session, path, "text/plain", body, &tell);
        let post = &mut post;
        let mut sender = Sender { post, shared };
        queue.iter().try_for_each(|batch| sender.send(batch))
    });
    if let Err(error) = sent {
        let mut failed = shared.failed.lock();
        failed.get_or_insert(error);
        drop(failed);
        shared.ended.give_up();
        // Drain the queue, so that the reader does not block for ever.
        queue.iter().for_each(drop);
    }
}

/// Sends a body to a path and returns the node's decision.
pub type Post<'a> = dyn FnMut(&str, &Bytes) -> Result<Answer, ConnectionError> + 'a;

pub struct Sender<'a> {
    pub post: &'a mut Post<'a>,
    pub shared: &'a Shared,
}

impl Sender<'_> {
    fn send(&mut self, batch: Batch) -> Result<(), ConnectionError> {
        if batch
            .after
            .is_some_and(|after| !self.shared.ended.wait_for(after))
        {
            // Another worker has reported the reason.
            return Ok(());
        }
        self.store(&batch.path, &batch.text.into(), &batch.lines, 0)?;
        let mut mark = batch.mark;
        mark.is_incomplete |= self.shared.refused.lock().lines() > 0;
        let ended = self.shared.ended.end(batch.number, mark);
        ended.map_err(|error| ConnectionError::Refused(error.to_string()))
    }

    /// Writes lines; `start` is the offset of the first one in the text. If only some lines of a request are rejected,
    /// it is repeated in halves, so that the user learns which lines are wrong. Repeating points is harmless.
    pub fn store(
        &mut self,
        path: &str,
        text: &Bytes,
        lines: &[Line],
        start: usize,
    ) -> Result<(), ConnectionError> {
        let (Some(first), Some(last)) = (lines.first(), lines.last()) else {
            return Ok(());
        };
        let body = text.slice(start..last.end);
        let answer = (self.post)(path, &body)?;
        let count = lines.len() as u64;
        let refused = match answer.status {
            204 => 0,
            413 => count,
            // The other lines of the request are stored.
            400 if is_partial(&answer.told) => {
                let counted = answer
                    .refused
                    .unwrap_or_else(|| refused_lines(&answer.told));
                counted.clamp(1, count)
            }
            404 => {
                let told = answer.told;
                return Err(ConnectionError::Refused(format!(
                    "{told}; create it with `hyperbytedb query 'CREATE DATABASE …'`"
                )));
            }
            status => {
                let told = answer.told;
                return Err(ConnectionError::Refused(format!("{status}: {told}")));
            }
        };
        // Each line that cannot be parsed has its own reason.
        let is_mixed = refused < count || answer.told.contains("unable to parse");
        let is_in_parts =
            refused > 0 && count > 1 && (answer.status == 413 || is_mixed && self.is_sought());
        if is_in_parts {
            let (before, behind) = lines.split_at(lines.len() / 2);
            let middle = before.last().map_or(start, |line| line.end);
            self.store(path, text, before, start)?;
            return self.store(path, text, behind, middle);
        }
        self.shared
            .written
            .fetch_add(count - refused, Ordering::Relaxed);
        if refused == 0 {
            return Ok(());
        }
        self.shared.rejections.lock().add(refused, &body);
        self.shared
            .refuse(reason_of(&answer.told), first.number, refused, &body)
    }

    fn is_sought(&self) -> bool {
        let mut refused = self.shared.refused.lock();
        refused.is_sought()
    }
}

/// Returns true if an error concerns only some lines. Otherwise, no line of the request was stored.
fn is_partial(told: &str) -> bool {
    told.contains("partial write") || told.contains("unable to parse")
}

/// The number of rejected lines according to the message, for nodes that do not return the count of lines.
fn refused_lines(told: &str) -> u64 {
    let dropped = told.rsplit_once("dropped=").map(|(_, rest)| rest);
    let dropped = dropped.and_then(|rest| {
        let digits = rest.split(|c: char| !c.is_ascii_digit()).next()?;
        digits.parse::<u64>().ok()
    });
    dropped.unwrap_or(0) + told.matches("unable to parse").count() as u64
}

/// The reason in a message, without the line that it refers to.
fn reason_of(told: &str) -> &str {
    let told = told.strip_prefix("partial write: ").unwrap_or(told);
    let told = told
        .rsplit_once(" dropped=")
        .map_or(told, |(reason, _)| reason);
    match told.starts_with("unable to parse '") {
        true => told.rsplit_once("': ").map_or(told, |(_, reason)| reason),
        false => told,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_tell_how_many_lines_were_refused_and_why() {
        let partial = "partial write: field type conflict: dropped=3";
        assert_eq!(refused_lines(partial), 3);
        assert_eq!(reason_of(partial), "field type conflict:");
        let parse = "unable to parse 'a': missing fields\nunable to parse 'b': missing fields";
        assert_eq!(refused_lines(parse), 2);
        let one = "partial write: unable to parse 'm v=': missing field value dropped=0";
        assert_eq!(reason_of(one), "missing field value");
        assert!(is_partial(partial) && is_partial(parse));
        assert!(!is_partial(
            "invalid precision \"sec\" (use n, u, ms, s, m or h)"
        ));
    }
}
