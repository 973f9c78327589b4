//! Writes the lines of the access log on a thread of its own, so that a request never waits for the log's disk.
//!
//! Requests append to a bounded buffer, which the thread takes as a whole. Lines that do not fit into the buffer, or
//! that cannot be written, are counted in a metric and reported in the process log.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use daemon::throttle::WarningThrottle;
use http_server::layers::names::ACCESS_LOG_DROPPED;
use parking_lot::{Condvar, Mutex};

/// The buffer takes no more lines beyond this size, which is about 20,000 typical ones.
const MAX_BUFFER_BYTES: usize = 4 << 20;
/// The longest that a shutdown waits for the last lines.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The handle of the thread. Dropping it writes the remaining lines.
pub struct LogWriter(Arc<SharedBuffer>);

#[derive(Default)]
struct SharedBuffer {
    state: Mutex<BufferState>,
    /// Signals new lines, a request to close, and the end of the thread.
    changed: Condvar,
    loss_warnings: Mutex<WarningThrottle>,
}

#[derive(Default)]
struct BufferState {
    lines: Vec<u8>,
    is_closing: bool,
    is_finished: bool,
}

impl LogWriter {
    pub fn start(output: impl Write + Send + 'static) -> io::Result<Self> {
        let shared = Arc::<SharedBuffer>::default();
        let writer = Self(shared.clone());
        let thread = std::thread::Builder::new().name("access-log".to_string());
        thread.spawn(move || shared.write_until_closed(output))?;
        Ok(writer)
    }

    /// Queues a line, which must end with a newline.
    pub fn append(&self, line: &str) {
        let mut state = self.0.state.lock();
        let has_room = state.lines.len() < MAX_BUFFER_BYTES;
        if has_room {
            state.lines.extend_from_slice(line.as_bytes());
        }
        drop(state);
        if has_room {
            self.0.changed.notify_all();
        } else if self.0.count_lost(1) {
            // The process log may be the very output that is stuck.
            let warn = || warn_about_loss("its output is too slow");
            // Without a thread there is no warning, but the metric still counts the loss.
            let _detached = std::thread::Builder::new().spawn(warn);
        }
    }
}

impl Drop for LogWriter {
    fn drop(&mut self) {
        let SharedBuffer { state, changed, .. } = &*self.0;
        let mut state = state.lock();
        state.is_closing = true;
        changed.notify_all();
        changed.wait_while_for(&mut state, |state| !state.is_finished, CLOSE_TIMEOUT);
    }
}

impl SharedBuffer {
    fn write_until_closed(&self, output: impl Write) {
        let mut output = LineOutput {
            output,
            is_mid_line: false,
        };
        while let Some(lines) = self.take_lines() {
            let mut unwritten = lines.as_slice();
            if let Err(error) = output.write(&mut unwritten) {
                let lost = unwritten.iter().filter(|byte| **byte == b'\n').count();
                if self.count_lost(lost) {
                    warn_about_loss(&error.to_string());
                }
            }
        }
        self.state.lock().is_finished = true;
        self.changed.notify_all();
    }

    /// Waits for lines; `None` once the log is closing and has none left.
    fn take_lines(&self) -> Option<Vec<u8>> {
        let mut state = self.state.lock();
        self.changed.wait_while(&mut state, |state| {
            state.lines.is_empty() && !state.is_closing
        });
        Some(std::mem::take(&mut state.lines)).filter(|lines| !lines.is_empty())
    }

    /// Returns true if a warning is due.
    fn count_lost(&self, lines: usize) -> bool {
        metrics::counter!(ACCESS_LOG_DROPPED).increment(lines as u64);
        self.loss_warnings.lock().is_due()
    }
}

fn warn_about_loss(cause: &str) {
    tracing::warn!(
        cause,
        "the access log is losing lines; check logging.access_log_path. {ACCESS_LOG_DROPPED} counts them"
    );
}

/// An output on which every line starts on a line of its own, even after a full disk has cut one short.
struct LineOutput<W> {
    output: W,
    is_mid_line: bool,
}

impl<W: Write> LineOutput<W> {
    /// After an error, `lines` is the part that was not written.
    fn write(&mut self, lines: &mut &[u8]) -> io::Result<()> {
        if self.is_mid_line {
            self.output.write_all(b"\n")?;
            self.is_mid_line = false;
        }
        while !lines.is_empty() {
            match self.output.write(lines) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => {
                    self.is_mid_line = lines[written - 1] != b'\n';
                    *lines = &lines[written..];
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Cursor;

    #[test]
    fn line_after_a_full_disk_starts_on_a_new_line() {
        let mut output = LineOutput {
            output: Cursor::new(Box::<[u8]>::from([0; 6])),
            is_mid_line: false,
        };
        let mut lines = &b"one\ntwo\nthree\n"[..];
        assert!(output.write(&mut lines).is_err());
        assert_eq!(lines, b"o\nthree\n");
        output.output = Cursor::new(Box::from([0; 6]));
        output.write(&mut &b"four\n"[..]).unwrap();
        assert_eq!(&**output.output.get_ref(), b"\nfour\n");
    }
}
