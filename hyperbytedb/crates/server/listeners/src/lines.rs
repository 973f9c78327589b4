//! Cuts a byte stream into whole lines of bounded length.

use memchr::{memchr, memrchr};

pub struct LineSplitter {
    max_line_bytes: usize,
    /// The start of a line whose end has not arrived.
    partial_line: Vec<u8>,
    /// The current line is too long, and is being skipped.
    is_skipping: bool,
}

/// The result of [`LineSplitter::push`].
#[derive(Debug, Default)]
pub struct Lines {
    /// Whole lines, each with its newline.
    pub text: Vec<u8>,
    /// The number of lines that exceeded the limit.
    pub too_long: usize,
}

impl LineSplitter {
    /// The limit excludes the newline.
    pub fn new(max_line_bytes: usize) -> Self {
        Self {
            max_line_bytes,
            partial_line: Vec::new(),
            is_skipping: false,
        }
    }

    /// Returns the lines that `input` completes.
    pub fn push(&mut self, input: &[u8]) -> Lines {
        let mut lines = Lines::default();
        // A line that lies within one piece cannot be too long, so only the ends of the pieces need a check.
        for piece in input.chunks(self.max_line_bytes + 1) {
            let Some(first) = memchr(b'\n', piece) else {
                self.extend_line(piece, &mut lines);
                continue;
            };
            let last = memrchr(b'\n', piece).unwrap_or(first);
            self.extend_line(&piece[..first], &mut lines);
            if !std::mem::take(&mut self.is_skipping) {
                lines.text.extend(std::mem::take(&mut self.partial_line));
                lines.text.push(b'\n');
            }
            lines.text.extend_from_slice(&piece[first + 1..=last]);
            self.extend_line(&piece[last + 1..], &mut lines);
        }
        lines
    }

    /// Returns the last line if it has no newline, and otherwise nothing.
    pub fn finish(self) -> Vec<u8> {
        self.partial_line
    }

    fn extend_line(&mut self, bytes: &[u8], lines: &mut Lines) {
        if self.is_skipping {
            return;
        }
        if self.partial_line.len() + bytes.len() > self.max_line_bytes {
            self.partial_line = Vec::new();
            self.is_skipping = true;
            lines.too_long += 1;
        } else {
            self.partial_line.extend_from_slice(bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn lines_do_not_depend_on_how_the_stream_is_cut(
            reads in prop::collection::vec("[ab\n]{0,30}", 0..10),
            max_line_bytes in 1..8_usize,
        ) {
            let mut splitter = LineSplitter::new(max_line_bytes);
            let (mut text, mut too_long) = (Vec::new(), 0);
            for read in &reads {
                let lines = splitter.push(read.as_bytes());
                prop_assert!(lines.text.is_empty() || lines.text.ends_with(b"\n"));
                text.extend(lines.text);
                too_long += lines.too_long;
            }
            text.extend(splitter.finish());

            let stream = reads.concat();
            let (kept, skipped): (Vec<_>, Vec<_>) = stream
                .split_inclusive('\n')
                .partition(|line| line.trim_end().len() <= max_line_bytes);
            prop_assert_eq!(text, kept.concat().into_bytes());
            prop_assert_eq!(too_long, skipped.len());
        }
    }
}
