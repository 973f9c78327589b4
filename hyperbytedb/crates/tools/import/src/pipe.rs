//! Reads a pipe or a terminal, and reports [pauses](file_formats::pause) and signals instead of blocking.

use std::fs::File;
use std::io::{self, Read};
use std::thread;
use std::time::Duration;

use client::output::warn;
use crossbeam_channel::{RecvTimeoutError, Sender, bounded};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, ioctl_fionread};

use super::signals;

/// The time between two reports of the same pause.
const PAUSE_INTERVAL: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 100_000_000,
};
/// Most pipes of CSV end within this time, and need no notice.
const NOTICE_DELAY: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PipeState {
    Flowing,
    /// The pause has been reported, so the next read may wait.
    Paused,
    /// A signal has arrived. The bytes that were in the pipe then are still read.
    Stopping {
        remaining_bytes: u64,
    },
    /// A terminal would wait for more input after its end.
    Ended,
}

/// The reason why a pipe is not read to its end.
#[derive(Debug, thiserror::Error)]
#[error("stopped by a signal")]
struct StoppedBySignal;

pub struct PipeReader {
    file: File,
    state: PipeState,
}

impl PipeReader {
    /// # Errors
    /// When signals cannot be caught.
    pub fn new(file: File) -> io::Result<Self> {
        signals::listen()?;
        Ok(Self {
            file,
            state: PipeState::Flowing,
        })
    }

    /// Returns true if a read would not block. Waits for a moment if the pause is known already.
    fn is_readable(&self) -> io::Result<bool> {
        let timeout = match self.state {
            PipeState::Paused => PAUSE_INTERVAL,
            _ => Timespec::default(),
        };
        let mut descriptors = [PollFd::new(&self.file, PollFlags::IN)];
        match poll(&mut descriptors, Some(&timeout)) {
            Ok(ready_count) => Ok(ready_count > 0),
            Err(Errno::INTR) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    fn read_remainder(&mut self, buffer: &mut [u8], remaining_bytes: u64) -> io::Result<usize> {
        let byte_count = (&self.file).take(remaining_bytes).read(buffer)?;
        if byte_count == 0 {
            return Err(io::Error::other(StoppedBySignal));
        }

        self.state = PipeState::Stopping {
            remaining_bytes: remaining_bytes - byte_count as u64,
        };
        Ok(byte_count)
    }
}

impl Read for PipeReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if buffer.is_empty() || self.state == PipeState::Ended {
            return Ok(0);
        }
        if let PipeState::Stopping { remaining_bytes } = self.state {
            return self.read_remainder(buffer, remaining_bytes);
        }

        let is_readable = self.is_readable()?;
        if signals::has_arrived() {
            // A device that cannot count its bytes has none that are known to be lost.
            let remaining_bytes = ioctl_fionread(&self.file).unwrap_or(0);
            return self.read_remainder(buffer, remaining_bytes);
        }
        if !is_readable {
            self.state = PipeState::Paused;
            return Err(io::ErrorKind::WouldBlock.into());
        }

        let byte_count = self.file.read(buffer)?;
        self.state = match byte_count {
            0 => PipeState::Ended,
            _ => PipeState::Flowing,
        };
        Ok(byte_count)
    }
}

/// Tells the user that nothing is written before the pipe ends, unless it is dropped soon.
pub struct WaitNotice {
    _cancellation: Sender<()>,
}

impl WaitNotice {
    pub fn start() -> Self {
        let (cancellation, cancelled) = bounded(0);
        thread::spawn(move || {
            if cancelled.recv_timeout(NOTICE_DELAY) == Err(RecvTimeoutError::Timeout) {
                warn(
                    "waiting for the end of the input, because CSV is read completely before anything is written; \
                     line protocol is written as it arrives",
                );
            }
        });
        Self {
            _cancellation: cancellation,
        }
    }
}
