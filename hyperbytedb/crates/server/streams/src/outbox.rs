//! The lines of a stream that have been read but not delivered. It halves a request that is refused as a whole, so that a
//! refused line costs only itself.
//!
//! A portal or a proxy may answer in the database's place, and may give every request a 400. So only a 204 counts as
//! delivery, and a single line is left out only if some other write succeeds between two refusals of it. That write is an
//! empty one. If the destination refuses it too, with a message that is not known, another line is sent instead: the last
//! stored one, or else a waiting one. If none is accepted, the stream keeps trying and shows the line's error, and an
//! update of the stream adds the newer lines.

use std::ops::Range;

use http_common::size_limit::RequestSizeLimit;
use http_common::write_response::{WriteOutcome, WriteResponse};
use points::line_protocol::PrintError;
use storage::{RefusedSpan, RefusedSpans, TimeSpan};

use crate::destination::{SendError, check_probe};

#[cfg(test)]
mod tests;

/// The size from which the lines are sent, however much memory there is.
const MAX_FULL_BYTES: usize = 2 << 20;

/// Makes a request with the given lines.
type SendFn<'a> = &'a mut dyn FnMut(&[u8]) -> Result<WriteResponse, SendError>;

pub(crate) struct Outbox {
    text: Vec<u8>,
    lines: Vec<Line>,
    /// The stored name of each measurement, with the indexes of its lines.
    measurements: Vec<(String, Range<usize>)>,
    /// The number of lines that have been delivered or refused.
    done: usize,
    /// The line that the destination has stored last, so that sending it again replaces no newer value. May be empty.
    last_stored: Vec<u8>,
    /// The size from which the lines are sent.
    full_bytes: usize,
    /// The limits of the next request.
    max_lines: usize,
    size_limit: RequestSizeLimit,
    /// What has happened since [`Outbox::take_counts`].
    counts: Counts,
}

struct Line {
    /// The offset in the text.
    end: usize,
    time: i64,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    pub sent: u64,
    pub refused: u64,
    /// The reason for the last refusal.
    pub reason: String,
    /// Where the refused lines lie.
    pub spans: RefusedSpans,
}

impl Default for Outbox {
    fn default() -> Self {
        Self {
            text: Vec::new(),
            lines: Vec::new(),
            measurements: Vec::new(),
            done: 0,
            last_stored: Vec::new(),
            full_bytes: MAX_FULL_BYTES,
            max_lines: usize::MAX,
            size_limit: RequestSizeLimit::default(),
            counts: Counts::default(),
        }
    }
}

impl Outbox {
    pub fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    pub fn is_full(&self) -> bool {
        self.text.len() >= self.full_bytes
    }

    /// Sets the size from which the lines are sent, and frees the memory that earlier ones have taken.
    pub fn set_capacity(&mut self, bytes: usize) {
        self.full_bytes = bytes.min(MAX_FULL_BYTES);
        self.text.shrink_to_fit();
        self.lines.shrink_to_fit();
    }

    /// Adds a point of the measurement with a stored name. `keeps_special` says whether it keeps the field `__special__`.
    pub fn push(
        &mut self,
        measurement: &str,
        points: &points::Table,
        row: usize,
        keeps_special: bool,
    ) {
        let time = points.times[row];
        let length = self.text.len();
        let written = if keeps_special {
            points.write_row(row, &mut self.text)
        } else {
            points.write_row_without_special(row, &mut self.text)
        };
        let Err(error) = written else {
            return self.end_line(measurement, time);
        };

        self.text.truncate(length);
        // A new type of its field may have hidden the only value of a point, or that value was the special one.
        if !matches!(error, PrintError::NoFields) {
            self.counts.refused += 1;
            self.counts.reason = error.to_string();
            self.counts.spans.add(RefusedSpan {
                measurement: Some(measurement.to_string()),
                times: TimeSpan::new(time, time),
            });
        }
    }

    fn end_line(&mut self, measurement: &str, time: i64) {
        let index = self.lines.len();
        match self.measurements.last_mut() {
            Some((name, lines)) if name == measurement => lines.end += 1,
            _ => self
                .measurements
                .push((measurement.to_string(), index..index + 1)),
        }

        self.text.push(b'\n');
        let end = self.text.len();
        self.lines.push(Line { end, time });
    }

    pub fn take_counts(&mut self) -> Counts {
        std::mem::take(&mut self.counts)
    }

    /// Sends all lines. After an error, the next call continues with those that are left.
    pub fn flush(&mut self, send: SendFn<'_>) -> Result<(), SendError> {
        while self.done < self.lines.len() {
            self.send_next(send)?;
        }

        self.text.clear();
        self.lines.clear();
        self.measurements.clear();
        self.done = 0;
        Ok(())
    }

    /// Sends as many lines as the limits allow. Then either moves past them, or lowers a limit.
    fn send_next(&mut self, send: SendFn<'_>) -> Result<(), SendError> {
        let start = self.line_range(self.done).start;
        let waiting = &self.lines[self.done..];
        let fitting = waiting
            .partition_point(|line| line.end - start <= self.size_limit.bytes())
            .max(1);
        let is_cut_short = fitting < waiting.len();
        let count = fitting.min(self.max_lines);
        let request = start..waiting[count - 1].end;

        let mut response = send(&self.text[request.clone()]).inspect_err(|error| {
            if matches!(error, SendError::Unanswered(_)) {
                self.size_limit.record_unanswered(request.len());
            }
        })?;
        if count == 1
            && matches!(
                response.outcome,
                WriteOutcome::BadRequest | WriteOutcome::TooLarge
            )
        {
            // A proxy may refuse everything for a while. The line is at fault only if a write without it succeeds between
            // two refusals.
            if !self.accepts_other_write(send)? {
                return Err(response.into());
            }
            response = send(&self.text[request.clone()])?;
        }

        let refused = match response.outcome {
            WriteOutcome::NotDatabase | WriteOutcome::Failed => return Err(response.into()),
            WriteOutcome::Stored => {
                self.max_lines = self.max_lines.saturating_mul(2);
                if is_cut_short {
                    self.size_limit.grow();
                }
                0
            }
            WriteOutcome::Partial { rejected } => rejected.min(count as u64),
            _ if count == 1 => 1,
            WriteOutcome::InvalidLines | WriteOutcome::BadRequest => {
                self.max_lines = count / 2;
                return Ok(());
            }
            WriteOutcome::TooLarge => {
                self.size_limit.record_too_large(request.len());
                return Ok(());
            }
        };

        if refused == 0 {
            self.last_stored = self.text[self.line_range(self.done + count - 1)].to_vec();
        } else {
            if matches!(
                response.outcome,
                WriteOutcome::Partial { .. } | WriteOutcome::InvalidLines
            ) {
                // The part that was stored may hold a newer value of that line.
                self.last_stored.clear();
            }
            self.counts.refused += refused;
            self.counts.reason = response.message;
            self.add_spans(self.done..self.done + count);
        }
        self.counts.sent += count as u64 - refused;
        self.done += count;
        Ok(())
    }

    /// The offsets of a line in the text.
    fn line_range(&self, index: usize) -> Range<usize> {
        let start = index.checked_sub(1).map_or(0, |last| self.lines[last].end);
        start..self.lines[index].end
    }

    /// Returns true if the destination accepts some write without the next line.
    fn accepts_other_write(&mut self, send: SendFn<'_>) -> Result<bool, SendError> {
        let probe = send(&[])?;
        if probe.accepts_probe() || probe.outcome != WriteOutcome::BadRequest {
            return check_probe(probe).map(|()| true);
        }

        // A destination may refuse empty writes in any words, so only another line can tell.
        let mut stores = |line: &[u8]| {
            let response = send(line)?;
            match response.outcome {
                WriteOutcome::NotDatabase | WriteOutcome::Failed => Err(SendError::from(response)),
                outcome => Ok(outcome == WriteOutcome::Stored),
            }
        };
        if !self.last_stored.is_empty() && stores(&self.last_stored)? {
            return Ok(true);
        }

        // Bad lines come in runs, so the search begins far away. The line that it finds is sent again in its turn.
        let mut distance = self.lines.len() - 1 - self.done;
        while distance > 0 {
            let line = &self.text[self.line_range(self.done + distance)];
            if stores(line)? {
                self.last_stored = line.to_vec();
                return Ok(true);
            }
            distance /= 2;
        }
        Ok(false)
    }

    /// Records the lines of a request, of which any may have been refused.
    fn add_spans(&mut self, request: Range<usize>) {
        for (measurement, lines) in &self.measurements {
            let common = lines.start.max(request.start)..lines.end.min(request.end);
            let times = common.map(|index| self.lines[index].time);
            if let Some(times) = times
                .map(|time| TimeSpan::new(time, time))
                .reduce(TimeSpan::hull)
            {
                self.counts.spans.add(RefusedSpan {
                    measurement: Some(measurement.clone()),
                    times,
                });
            }
        }
    }
}
