//! Reads the text of a file after inspecting its beginning.

use std::io::{self, Cursor, Read};

use encoding_rs::Encoding;

use crate::pause::is_pause;
use crate::recognize::{has_points, is_own_export, is_recognizable};
use crate::{FileFormat, Utf8Reader, recognize};

/// The number of bytes to inspect.
const HEAD_BYTES: u64 = 64 << 10;

/// Reads a file as UTF-8 with newline-terminated lines, whatever program wrote it. A read error within the first
/// bytes is deferred until the bytes before it have been returned.
pub struct TextReader<R> {
    head: Cursor<Vec<u8>>,
    deferred_error: Option<io::Error>,
    rest: Utf8Reader<R>,
    /// True if lines end with `\r` alone, as on old Macs.
    has_cr_line_endings: bool,
}

impl<R: Read> TextReader<R> {
    /// Reads the beginning of a file. `explicit_encoding` is its encoding if it has no byte order mark. If the
    /// source [pauses](crate::pause), it is read only until its format shows.
    ///
    /// # Errors
    /// When nothing can be read.
    pub fn new(source: R, explicit_encoding: Option<&'static Encoding>) -> io::Result<Self> {
        let mut rest = Utf8Reader::new(source, explicit_encoding)?;
        let mut head = Vec::new();
        let mut limited = rest.by_ref().take(HEAD_BYTES);
        let read_result = loop {
            match limited.read_to_end(&mut head) {
                Err(error) if is_pause(&error) && !is_recognizable(&head) => {}
                result => break result,
            }
        };

        let has_cr_line_endings = head.contains(&b'\r') && !head.contains(&b'\n');
        if has_cr_line_endings {
            replace_cr_with_lf(&mut head);
        }
        Ok(Self {
            head: Cursor::new(head),
            deferred_error: read_result.err(),
            rest,
            has_cr_line_endings,
        })
    }

    /// The format of the file.
    #[must_use]
    pub fn format(&self) -> FileFormat {
        recognize(self.head.get_ref())
    }

    /// Returns true if one of the first lines is valid line protocol.
    #[must_use]
    pub fn has_points(&self) -> bool {
        has_points(self.head.get_ref())
    }

    /// Returns true if the file is an export of HyperbyteDB.
    #[must_use]
    pub fn is_own_export(&self) -> bool {
        is_own_export(self.head.get_ref())
    }
}

fn replace_cr_with_lf(text: &mut [u8]) {
    for byte in text.iter_mut().filter(|byte| **byte == b'\r') {
        *byte = b'\n';
    }
}

impl<R: Read> Read for TextReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let byte_count = self.head.read(buffer)?;
        if byte_count > 0 || buffer.is_empty() {
            return Ok(byte_count);
        }
        if let Some(error) = self.deferred_error.take() {
            return Err(error);
        }
        let byte_count = self.rest.read(buffer)?;
        if self.has_cr_line_endings {
            replace_cr_with_lf(&mut buffer[..byte_count]);
        }
        Ok(byte_count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cr_line_endings_become_newlines() {
        let line = "m v=1 1";
        let lines = |ending: &str| [line, ending].concat().repeat(20_000);
        for (line_ending, expected) in [("\r", "\n"), ("\n", "\n"), ("\r\n", "\r\n")] {
            let (input, mut output) = (lines(line_ending), String::new());
            let mut text = TextReader::new(input.as_bytes(), None).unwrap();
            assert_eq!(text.format(), FileFormat::LineProtocol);
            text.read_to_string(&mut output).unwrap();
            assert!(output == lines(expected), "{line_ending:?}");
        }
    }

    /// Pauses before each byte.
    struct SlowReader<'a> {
        rest: &'a [u8],
        has_paused: bool,
    }

    impl Read for SlowReader<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            self.has_paused = !self.has_paused;
            if self.has_paused {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            self.rest.by_ref().take(1).read(buffer)
        }
    }

    #[test]
    fn slow_source_is_inspected_until_its_format_shows() {
        for (head, format) in [
            ("cpu,host=a v=1\n", FileFormat::LineProtocol),
            ("m v=1\r\n", FileFormat::LineProtocol),
            ("m v=1\rm", FileFormat::LineProtocol),
            ("3,5\nm v=1\n", FileFormat::LineProtocol),
            ("m s=\"a\nb\"\n", FileFormat::LineProtocol),
            ("# A title\ntime,v\n", FileFormat::Csv),
            ("#datatype measurement,long\n", FileFormat::Csv),
        ] {
            let input = format!("{head}the rest\n");
            let mut source = SlowReader {
                rest: input.as_bytes(),
                has_paused: false,
            };
            let text = TextReader::new(&mut source, None).unwrap();
            assert_eq!(text.format(), format, "{head:?}");
            assert_eq!(source.rest, b"the rest\n", "{head:?}");
        }
    }

    #[test]
    fn read_error_is_returned_after_preceding_bytes() {
        struct FailingReader;
        impl Read for FailingReader {
            fn read(&mut self, _buffer: &mut [u8]) -> io::Result<usize> {
                Err(io::Error::other("cut"))
            }
        }
        let mut output = Vec::new();
        let mut text = TextReader::new(b"m v=1 1\nm".chain(FailingReader), None).unwrap();
        assert_eq!(
            text.read_to_end(&mut output).unwrap_err().to_string(),
            "cut"
        );
        assert_eq!(output, b"m v=1 1\nm");
    }
}
