//! The lines of a stream that have been read but not delivered. It halves a request that is refused as a whole, so that a
//! refused line costs only itself.

use hyper::StatusCode;
use points::line_protocol::PrintError;

use crate::destination::{Answer, SendError};

/// The size from which the lines are sent.
const FULL_BYTES: usize = 2 << 20;
/// A destination that refuses a larger request without reading it resets the connection, and its 413 can get lost.
const BUFFERED_BYTES: usize = 64 << 10;
/// After a request that the size limit has cut short, the limit grows by this fraction of itself.
const GROWTH_DIVISOR: usize = 8;

pub(crate) struct Outbox {
    text: Vec<u8>,
    /// Where each line ends.
    ends: Vec<usize>,
    /// The number of lines that have been delivered or refused.
    done: usize,
    /// The limits of the next request.
    max_lines: usize,
    max_bytes: usize,
    /// What has happened since [`Outbox::take_counts`].
    counts: Counts,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    pub sent: u64,
    pub refused: u64,
    /// The reason for the last refusal.
    pub reason: String,
}

impl Default for Outbox {
    fn default() -> Self {
        Self {
            text: Vec::new(),
            ends: Vec::new(),
            done: 0,
            max_lines: usize::MAX,
            max_bytes: usize::MAX,
            counts: Counts::default(),
        }
    }
}

impl Outbox {
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    pub fn is_full(&self) -> bool {
        self.text.len() >= FULL_BYTES
    }

    pub fn push(&mut self, points: &points::Table, row: usize) {
        let length = self.text.len();
        match points.write_row(row, &mut self.text) {
            Ok(()) => {
                self.text.push(b'\n');
                self.ends.push(self.text.len());
            }
            Err(error) => {
                self.text.truncate(length);
                // A new type of its field may have hidden the only value of a point.
                if !matches!(error, PrintError::NoFields) {
                    self.refuse(1, error.to_string());
                }
            }
        }
    }

    pub fn take_counts(&mut self) -> Counts {
        std::mem::take(&mut self.counts)
    }

    fn refuse(&mut self, lines: u64, reason: String) {
        self.counts.refused += lines;
        self.counts.reason = reason;
    }

    /// Sends all lines. After an error, the next call continues with those that are left.
    pub fn flush(
        &mut self,
        send: &mut dyn FnMut(&[u8]) -> Result<Answer, SendError>,
    ) -> Result<(), SendError> {
        while self.done < self.ends.len() {
            let start = self.done.checked_sub(1).map_or(0, |last| self.ends[last]);
            let waiting = &self.ends[self.done..];
            let fitting = waiting
                .partition_point(|end| end - start <= self.max_bytes)
                .max(1);
            let (lines, is_cut_short) = (fitting.min(self.max_lines), fitting < waiting.len());
            let request = &self.text[start..waiting[lines - 1]];
            let half_bytes = request.len() / 2;
            let answer = send(request).inspect_err(|error| {
                if matches!(error, SendError::Unanswered(_)) {
                    self.max_bytes = self.max_bytes.min(half_bytes.max(BUFFERED_BYTES));
                }
            })?;
            let refused = match (answer.refused_lines, answer.status) {
                (Some(refused), _) => refused.min(lines as u64),
                (None, StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE) if lines == 1 => 1,
                (None, StatusCode::BAD_REQUEST) => {
                    self.max_lines = lines / 2;
                    continue;
                }
                (None, StatusCode::PAYLOAD_TOO_LARGE) => {
                    self.max_bytes = half_bytes;
                    continue;
                }
                (None, status) if status.is_success() => {
                    self.max_lines = self.max_lines.saturating_mul(2);
                    let growth = if is_cut_short {
                        self.max_bytes / GROWTH_DIVISOR + 1
                    } else {
                        0
                    };
                    self.max_bytes = self.max_bytes.saturating_add(growth);
                    0
                }
                (None, _) => return Err(SendError::Status(Box::new(answer))),
            };
            if refused > 0 {
                self.refuse(refused, answer.message);
            }
            self.counts.sent += lines as u64 - refused;
            self.done += lines;
        }
        self.text.clear();
        self.ends.clear();
        self.done = 0;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outbox(lines: &[String]) -> Outbox {
        let mut outbox = Outbox::default();
        for line in lines {
            outbox.text.extend(line.bytes());
            outbox.ends.push(outbox.text.len());
        }
        outbox
    }

    #[test]
    fn every_line_but_the_refused_ones_arrives_once_despite_failures_and_a_size_limit() {
        let line = |number| match number % 97 {
            5 | 6 => format!("bad {number}\n"),
            50 => format!("{}\n", "long".repeat(200)),
            _ => format!("good {number}\n"),
        };
        let lines: Vec<_> = (0..1000).map(line).collect();
        let (mut outbox, mut stored, mut requests) = (outbox(&lines), String::new(), 0);
        let mut send = |request: &[u8]| {
            let text = std::str::from_utf8(request).unwrap();
            requests += 1;
            let status = match () {
                () if requests % 7 == 0 => 503,
                () if text.len() > 500 => 413,
                () if text.contains("bad") => 400,
                () => 204,
            };
            stored += if status == 204 { text } else { "" };
            Ok(Answer {
                status: StatusCode::from_u16(status).unwrap(),
                ..Answer::default()
            })
        };
        while outbox.flush(&mut send).is_err() {}
        let good: Vec<_> = lines
            .iter()
            .filter(|line| line.starts_with("good"))
            .cloned()
            .collect();
        assert_eq!(stored, good.concat());
        let counts = outbox.take_counts();
        assert_eq!(
            [counts.sent, counts.refused],
            [good.len() as u64, 1000 - good.len() as u64]
        );
        assert!(outbox.is_empty() && requests < 700, "{requests}");
    }
}
