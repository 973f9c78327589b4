//! Writes a result in the chosen format, without holding all of it in memory.

use std::io::{self, Write};

use clap::ValueEnum;
use client::output::escape_multiline;

use super::table::TablePager;
use crate::query::fit_to_terminal;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum ResultFormat {
    /// Aligned columns
    Table,
    /// One JSON document with the column types and the rows
    Json,
    /// One JSON object per row and line
    Jsonl,
    /// Comma-separated values with a header
    Csv,
    /// Arrow IPC stream
    Arrow,
    /// Parquet file
    Parquet,
}

impl ResultFormat {
    /// The format to ask the node for.
    pub(super) fn request_name(self) -> &'static str {
        match self {
            Self::Json => "json",
            Self::Jsonl => "jsonl",
            Self::Table | Self::Csv => "csv",
            Self::Arrow => "arrow",
            Self::Parquet => "parquet",
        }
    }

    pub(super) fn is_binary(self) -> bool {
        matches!(self, Self::Arrow | Self::Parquet)
    }
}

enum Conversion {
    Unchanged,
    /// Escapes control characters line by line, because a chunk may end inside a character.
    Escaped {
        partial_line: Vec<u8>,
    },
    Table(TablePager),
}

/// Writes the chunks of one response.
pub(super) struct ResultWriter<W> {
    out: W,
    conversion: Conversion,
}

impl<W: Write> ResultWriter<W> {
    pub(super) fn new(out: W, format: ResultFormat, is_terminal: bool) -> Self {
        let conversion = match format {
            ResultFormat::Table => Conversion::Table(TablePager::default()),
            _ if is_terminal => Conversion::Escaped {
                partial_line: Vec::new(),
            },
            _ => Conversion::Unchanged,
        };
        Self { out, conversion }
    }

    pub(super) fn write(&mut self, chunk: &[u8]) -> io::Result<()> {
        match &mut self.conversion {
            Conversion::Unchanged => self.out.write_all(chunk),
            Conversion::Escaped { partial_line } => {
                let last_newline = chunk.iter().rposition(|&byte| byte == b'\n');
                let (lines, rest) = chunk.split_at(last_newline.map_or(0, |index| index + 1));
                if !lines.is_empty() {
                    partial_line.extend_from_slice(lines);
                    write_escaped(&mut self.out, partial_line)?;
                    partial_line.clear();
                }
                partial_line.extend_from_slice(rest);
                Ok(())
            }
            Conversion::Table(pager) => {
                let pages = fit_to_terminal(pager.push(chunk));
                self.out.write_all(pages.as_bytes())
            }
        }
    }

    /// Writes what was held back. Call this only if the response is complete.
    pub(super) fn finish(self) -> io::Result<()> {
        let Self {
            mut out,
            conversion,
        } = self;
        match conversion {
            Conversion::Unchanged => {}
            Conversion::Escaped { partial_line } => write_escaped(&mut out, &partial_line)?,
            Conversion::Table(pager) => {
                out.write_all(fit_to_terminal(pager.finish()).as_bytes())?
            }
        }
        out.flush()
    }
}

fn write_escaped(out: &mut impl Write, bytes: &[u8]) -> io::Result<()> {
    out.write_all(escape_multiline(&String::from_utf8_lossy(bytes)).as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write_bytewise(text: &str, is_terminal: bool) -> String {
        let mut out = Vec::new();
        let mut writer = ResultWriter::new(&mut out, ResultFormat::Csv, is_terminal);
        for chunk in text.as_bytes().chunks(1) {
            writer.write(chunk).unwrap();
        }
        writer.finish().unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn control_characters_split_across_chunks_are_escaped_only_on_a_terminal() {
        let text = "ä\x1b[2J\n\u{9b}end";
        assert_eq!(write_bytewise(text, true), "ä\\u{1b}[2J\n\\u{9b}end");
        assert_eq!(write_bytewise(text, false), text);
    }
}
