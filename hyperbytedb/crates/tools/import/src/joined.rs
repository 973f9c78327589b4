//! Reads the inputs of `influx write` as one text. Each has its own compression and encoding.

use std::io::{self, BufRead, Cursor, Read};
use std::path::{Path, PathBuf};
use std::vec;

use encoding_rs::Encoding;

use super::input::{InputFile, is_pipe};

/// One of several inputs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InputPart {
    Text(String),
    /// `-` is standard input.
    File {
        path: PathBuf,
        skipped: SkippedLines,
    },
}

/// The lines that are left out at the start of a file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SkippedLines {
    pub count: u64,
    /// True if nothing is left out of a file that begins with `#`.
    pub spares_annotations: bool,
}

impl InputPart {
    #[must_use]
    pub fn path(&self) -> Option<&Path> {
        match self {
            Self::Text(_) => None,
            Self::File { path, .. } => Some(path),
        }
    }
}

/// The pause before a pipe is opened. Opening waits for its first lines, and the earlier parts must not wait with it.
#[derive(Debug, thiserror::Error)]
#[error("the next input is a pipe")]
struct PipeStart;

/// Returns true for the pause that [`JoinedText`] reports once before each pipe.
pub fn is_pipe_start(error: &io::Error) -> bool {
    matches!(error.get_ref(), Some(cause) if cause.is::<PipeStart>())
}

/// The UTF-8 text of all parts, with a line break after each. A part is opened when the one before it has ended.
pub struct JoinedText {
    parts: vec::IntoIter<InputPart>,
    encoding: Option<&'static Encoding>,
    current: Box<dyn BufRead>,
    /// What is still to be left out of the current part.
    skipped: SkippedLines,
    /// True if the pause before the next part has been reported.
    has_paused: bool,
}

impl JoinedText {
    pub fn new(parts: Vec<InputPart>, encoding: Option<&'static Encoding>) -> Self {
        Self {
            parts: parts.into_iter(),
            encoding,
            current: Box::new(io::empty()),
            skipped: SkippedLines::default(),
            has_paused: false,
        }
    }

    fn open(&mut self, part: InputPart) -> io::Result<()> {
        let reader: Box<dyn BufRead> = match part {
            InputPart::Text(text) => {
                self.skipped = SkippedLines::default();
                Box::new(Cursor::new(text))
            }
            InputPart::File { path, skipped } => {
                self.skipped = skipped;
                let text = InputFile::new(&path, self.encoding).open();
                text.map_err(io::Error::other)?.reader
            }
        };
        self.current = Box::new(reader.chain(&b"\n"[..]));
        Ok(())
    }

    /// Can be called again after a pause.
    fn skip_lines(&mut self) -> io::Result<()> {
        if self.skipped.spares_annotations {
            if self.current.fill_buf()?.starts_with(b"#") {
                self.skipped.count = 0;
            }
            self.skipped.spares_annotations = false;
        }

        while self.skipped.count > 0 && self.current.skip_until(b'\n')? > 0 {
            self.skipped.count -= 1;
        }
        Ok(())
    }
}

impl Read for JoinedText {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            self.skip_lines()?;
            let byte_count = self.current.read(buffer)?;
            if byte_count > 0 || buffer.is_empty() {
                return Ok(byte_count);
            }

            let next_path = self.parts.as_slice().first().and_then(InputPart::path);
            if !self.has_paused && next_path.is_some_and(is_pipe) {
                self.has_paused = true;
                return Err(io::Error::new(io::ErrorKind::WouldBlock, PipeStart));
            }

            self.has_paused = false;
            match self.parts.next() {
                Some(part) => self.open(part)?,
                None => return Ok(0),
            }
        }
    }
}
