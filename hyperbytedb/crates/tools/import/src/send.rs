//! Sends batches to the node.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use client::body_limit::{BodyLimit, TOO_LARGE};
use client::connection::{Connection, ConnectionError};
use client::failure::{FailureCode, parse_rejected_count};
use client::write::{WriteResponse, write_with_retry};
use crossbeam_channel::Receiver;
use parking_lot::Mutex;

use super::ordering::CompletionTracker;
use super::progress::Checkpoint;
use super::rejected::RejectedLines;
use super::summary::NodeRejections;

/// The route of InfluxDB 2.x. It stores nothing of a request with a broken line, so any refusal ends the import.
pub const BUCKET_PATH: &str = "/api/v2/write";

/// A batch of points that all go to the same database and retention policy.
pub struct ImportBatch {
    /// The path of the request.
    pub path: String,
    pub text: Vec<u8>,
    pub lines: Vec<BatchLine>,
    /// The index of the batch.
    pub number: u64,
    /// The batch that must finish before this one is sent.
    pub depends_on: Option<u64>,
    /// The position in the file after this batch.
    pub checkpoint: Checkpoint,
}

/// A line of a batch.
#[derive(Clone, Copy)]
pub struct BatchLine {
    /// The offset of its end in the batch's text.
    pub end: usize,
    /// Its line number in the file.
    pub number: u64,
}

/// The state shared by all workers.
pub struct ImportState {
    pub written: AtomicU64,
    pub rejected: Mutex<RejectedLines>,
    pub rejections: Mutex<NodeRejections>,
    pub completion: CompletionTracker,
    /// The error that aborted the import.
    pub fatal_error: Mutex<Option<ConnectionError>>,
    body_limit: BodyLimit,
}

impl ImportState {
    pub fn new(rejected: RejectedLines, completion: CompletionTracker) -> Self {
        Self {
            written: AtomicU64::new(0),
            rejected: Mutex::new(rejected),
            rejections: Mutex::default(),
            completion,
            fatal_error: Mutex::new(None),
            body_limit: BodyLimit::default(),
        }
    }

    pub fn has_failed(&self) -> bool {
        let fatal_error = self.fatal_error.lock();
        fatal_error.is_some()
    }

    /// Records rejected lines.
    pub fn reject(
        &self,
        reason: &str,
        line_number: u64,
        line_count: u64,
        text: &[u8],
    ) -> Result<(), ConnectionError> {
        let mut rejected = self.rejected.lock();
        let result = rejected.record(reason, line_number, line_count, text);
        result.map_err(|error| ConnectionError::Rejected(error.to_string()))
    }
}

/// Sends batches until the queue is closed.
pub fn send_all(
    connection: &Connection,
    media_type: &str,
    queue: &Receiver<ImportBatch>,
    shared: &ImportState,
) {
    let result = connection.session().and_then(|mut session| {
        let mut post =
            |path: &str, body: &Bytes| write_with_retry(&mut session, path, media_type, body);
        let post = &mut post;
        let mut sender = BatchSender { post, shared };
        queue.iter().try_for_each(|batch| sender.send(batch))
    });
    if let Err(error) = result {
        let mut fatal_error = shared.fatal_error.lock();
        fatal_error.get_or_insert(error);
        drop(fatal_error);
        shared.completion.abort();
        // Drain the queue, so that the reader does not block forever.
        queue.iter().for_each(drop);
    }
}

/// Sends a body to a path and returns the node's response.
pub type PostFn<'a> = dyn FnMut(&str, &Bytes) -> Result<WriteResponse, ConnectionError> + 'a;

pub struct BatchSender<'a> {
    pub post: &'a mut PostFn<'a>,
    pub shared: &'a ImportState,
}

impl BatchSender<'_> {
    fn send(&mut self, batch: ImportBatch) -> Result<(), ConnectionError> {
        if batch
            .depends_on
            .is_some_and(|dependency| !self.shared.completion.wait_for(dependency))
        {
            // The import was aborted, and the worker that failed has already recorded the error.
            return Ok(());
        }
        self.write_lines(&batch.path, &batch.text.into(), &batch.lines, 0)?;
        let mut checkpoint = batch.checkpoint;
        checkpoint.is_incomplete |= self.shared.rejected.lock().count() > 0;
        let result = self
            .shared
            .completion
            .mark_finished(batch.number, checkpoint);
        result.map_err(|error| ConnectionError::Rejected(error.to_string()))
    }

    /// Writes lines; `start` is the offset of the first one in the text. If only some lines of a request are rejected,
    /// it is split in half and retried, so that the user learns which lines are invalid. Writes are idempotent.
    pub fn write_lines(
        &mut self,
        path: &str,
        text: &Bytes,
        lines: &[BatchLine],
        start: usize,
    ) -> Result<(), ConnectionError> {
        let Some(first) = lines.first() else {
            return Ok(());
        };
        let last = lines.last().unwrap_or(first);

        let body = text.slice(start..last.end);
        let count = lines.len() as u64;
        if count > 1 && body.len() > self.shared.body_limit.max_bytes() {
            return self.write_halves(path, text, lines, start);
        }

        let response = (self.post)(path, &body)?;
        if count > 1 && response.status == TOO_LARGE {
            self.shared.body_limit.record_refusal(body.len());
            return self.write_halves(path, text, lines, start);
        }

        let is_v1 = !path.starts_with(BUCKET_PATH);
        let rejected_count = match response.status {
            204 => 0,
            TOO_LARGE => count,
            // In a partial write, the node stores the valid lines of the request.
            400 if is_v1 && response.code.concerns_lines() => {
                let reported_count = response
                    .rejected_lines
                    .unwrap_or_else(|| parse_rejected_count(&response.message));
                reported_count.clamp(1, count)
            }
            404 if is_v1 => {
                let message = response.message;
                return Err(ConnectionError::Rejected(format!(
                    "{message}; create it with `hyperbytedb query 'CREATE DATABASE …'`"
                )));
            }
            status => {
                let message = response.message;
                return Err(ConnectionError::Rejected(format!("{status}: {message}")));
            }
        };

        // Split even if all lines were rejected with parse errors, since each line has its own reason.
        let is_mixed = rejected_count < count || response.code == FailureCode::Malformed;
        if rejected_count > 0 && count > 1 && is_mixed && self.should_bisect() {
            return self.write_halves(path, text, lines, start);
        }

        self.shared
            .written
            .fetch_add(count - rejected_count, Ordering::Relaxed);
        if rejected_count == 0 {
            return Ok(());
        }

        self.shared.rejections.lock().add(rejected_count, &body);
        self.shared.reject(
            extract_reason(&response.message),
            first.number,
            rejected_count,
            &body,
        )
    }

    fn write_halves(
        &mut self,
        path: &str,
        text: &Bytes,
        lines: &[BatchLine],
        start: usize,
    ) -> Result<(), ConnectionError> {
        let (first_half, second_half) = lines.split_at(lines.len() / 2);
        let middle = first_half.last().map_or(start, |line| line.end);
        self.write_lines(path, text, first_half, start)?;
        self.write_lines(path, text, second_half, middle)
    }

    fn should_bisect(&self) -> bool {
        let mut rejected = self.shared.rejected.lock();
        rejected.should_bisect()
    }
}

/// The reason in a message, without the line that it refers to. It is only shown, and decides nothing.
pub fn extract_reason(message: &str) -> &str {
    let message = message.strip_prefix("partial write: ").unwrap_or(message);
    let message = message
        .rsplit_once(" dropped=")
        .map_or(message, |(reason, _)| reason);
    if message.starts_with("unable to parse '") {
        message
            .rsplit_once("': ")
            .map_or(message, |(_, reason)| reason)
    } else {
        message
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reason_of_a_write_error_lacks_the_line_and_the_count() {
        let partial = "partial write: field type conflict: dropped=3";
        assert_eq!(extract_reason(partial), "field type conflict:");
        let single_error = "partial write: unable to parse 'm v=': missing field value dropped=0";
        assert_eq!(extract_reason(single_error), "missing field value");
    }
}
