//! Sources that report when they wait for more input.
//!
//! When no input has arrived for a while, a source such as a pipe may fail a read with [`io::ErrorKind::WouldBlock`].
//! That is a pause: it lets the consumer act on what it has read so far. This crate's text readers return the error to
//! their caller, and the next read continues where they were.
//!
//! A source must wait for input before it reports another pause, because a consumer may read again at once, and would
//! otherwise spin.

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
