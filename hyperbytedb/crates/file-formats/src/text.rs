//! Reads the text of a file after inspecting its beginning.

use std::io::{self, Cursor, Read};

use encoding_rs::Encoding;

use crate::recognize::has_points;
use crate::{Format, Utf8, recognize};

/// The number of bytes to inspect.
const HEAD_BYTES: u64 = 64 << 10;

/// Reads a file as UTF-8 whose lines end with a newline, whatever program wrote it. An error within the first bytes is
/// returned only after these bytes have been read.
pub struct Text<R> {
    head: Cursor<Vec<u8>>,
    broken: Option<io::Error>,
    rest: Utf8<R>,
    /// True if lines end with `\r` alone, as on old Macs.
    is_old_mac: bool,
}

impl<R: Read> Text<R> {
    /// Reads the beginning of a file. `told` is its encoding if it has no byte order mark.
    ///
    /// # Errors
    /// When nothing can be read.
    pub fn new(source: R, told: Option<&'static Encoding>) -> io::Result<Self> {
        let mut rest = Utf8::new(source, told)?;
        let mut head = Vec::new();
        let read = rest.by_ref().take(HEAD_BYTES).read_to_end(&mut head);
        let is_old_mac = head.contains(&b'\r') && !head.contains(&b'\n');
        if is_old_mac {
            end_lines(&mut head);
        }
        Ok(Self {
            head: Cursor::new(head),
            broken: read.err(),
            rest,
            is_old_mac,
        })
    }

    /// The format of the file.
    #[must_use]
    pub fn format(&self) -> Format {
        recognize(self.head.get_ref())
    }

    /// Returns true if one of the first lines is valid line protocol.
    #[must_use]
    pub fn has_points(&self) -> bool {
        has_points(self.head.get_ref())
    }
}

fn end_lines(text: &mut [u8]) {
    for byte in text.iter_mut().filter(|byte| **byte == b'\r') {
        *byte = b'\n';
    }
}

impl<R: Read> Read for Text<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.head.read(buffer)?;
        if read > 0 || buffer.is_empty() {
            return Ok(read);
        }
        if let Some(error) = self.broken.take() {
            return Err(error);
        }
        let read = self.rest.read(buffer)?;
        if self.is_old_mac {
            end_lines(&mut buffer[..read]);
        }
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_end_with_a_newline_wherever_they_were_written() {
        let line = "m v=1 1";
        let lines = |end: &str| [line, end].concat().repeat(20_000);
        for (end, wanted) in [("\r", "\n"), ("\n", "\n"), ("\r\n", "\r\n")] {
            let (given, mut read) = (lines(end), String::new());
            let mut text = Text::new(given.as_bytes(), None).unwrap();
            assert_eq!(text.format(), Format::LineProtocol);
            text.read_to_string(&mut read).unwrap();
            assert!(read == lines(wanted), "{end:?}");
        }
    }

    #[test]
    fn what_breaks_off_is_read_as_far_as_it_is_there() {
        struct Broken;
        impl Read for Broken {
            fn read(&mut self, _buffer: &mut [u8]) -> io::Result<usize> {
                Err(io::Error::other("cut"))
            }
        }
        let mut read = Vec::new();
        let mut text = Text::new(b"m v=1 1\nm".chain(Broken), None).unwrap();
        assert_eq!(text.read_to_end(&mut read).unwrap_err().to_string(), "cut");
        assert_eq!(read, b"m v=1 1\nm");
    }
}
