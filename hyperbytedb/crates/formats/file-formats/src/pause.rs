//! Sources that report when they wait for more input.
//!
//! A pipe fails a read with [`io::ErrorKind::WouldBlock`] to let its consumer act on what has arrived. The readers of
//! this crate's text pass that on, and continue where they were. Such a source must not report pauses in a busy loop.

use std::io::{self, Read};

/// Returns true if a read has failed only because nothing has arrived yet.
#[must_use]
pub fn is_pause(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::WouldBlock
}

/// Waits through the pauses of a source, for a consumer that has nothing to do in them.
pub struct WithoutPauses<R>(pub R);

impl<R: Read> Read for WithoutPauses<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            match self.0.read(buffer) {
                Err(error) if is_pause(&error) => {}
                result => return result,
            }
        }
    }
}
