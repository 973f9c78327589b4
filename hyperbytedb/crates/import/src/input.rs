//! Opens files as UTF-8 text: decompresses them, converts their encoding and detects their format.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read, Seek, Write};
use std::path::{Path, PathBuf};

use client::output::Failed;
use encoding_rs::Encoding;
use file_formats::Format;
use flate2::read::MultiGzDecoder;

const GZIP: &[u8] = &[0x1f, 0x8b];
const BUFFER_BYTES: usize = 1 << 20;

/// A file, or standard input.
pub struct Input {
    path: PathBuf,
    encoding: Option<&'static Encoding>,
    /// A copy of the text, if the original cannot be read twice.
    copy: Option<File>,
}

/// The text of a file from its start.
pub struct Text {
    pub format: Format,
    /// True if one of the first lines is valid line protocol.
    pub has_points: bool,
    pub text: Box<dyn BufRead>,
    /// The size in bytes, if known.
    pub length: Option<u64>,
}

impl Input {
    pub fn new(path: &Path, encoding: Option<&'static Encoding>) -> Self {
        Self {
            path: path.to_path_buf(),
            encoding,
            copy: None,
        }
    }

    /// A file that was received, with its name; the name is empty if it is unknown.
    ///
    /// # Errors
    /// When there is no disk space for a copy.
    pub fn received(
        name: &str,
        content: &[u8],
        encoding: Option<&'static Encoding>,
    ) -> io::Result<Self> {
        let mut copy = tempfile::tempfile()?;
        copy.write_all(content)?;
        Ok(Self {
            path: name.into(),
            encoding,
            copy: Some(copy),
        })
    }

    /// The name in error messages.
    pub fn name(&self) -> String {
        match self.path.to_str() {
            Some("-") => "standard input".to_string(),
            Some("") => "the file".to_string(),
            _ => self.path.display().to_string(),
        }
    }

    /// The name of the file without its directory and extensions; `None` for a pipe, whose name means nothing.
    pub fn stem(&self) -> Option<String> {
        let is_pipe = self.path == Path::new("-")
            || self.path.starts_with("/dev/fd")
            || self.path == Path::new("/dev/stdin")
            || self.path.starts_with("/proc");
        let stem = self.uncompressed_name().file_stem().filter(|_| !is_pipe)?;
        Some(stem.to_string_lossy().into_owned())
    }

    pub fn has_csv_extension(&self) -> bool {
        let extension = self.uncompressed_name().extension().unwrap_or_default();
        extension.eq_ignore_ascii_case("csv") || extension.eq_ignore_ascii_case("tsv")
    }

    fn uncompressed_name(&self) -> &Path {
        let is_gzip = self
            .path
            .extension()
            .is_some_and(|extension| extension.eq_ignore_ascii_case("gz"));
        self.path
            .file_stem()
            .filter(|_| is_gzip)
            .map_or(&self.path, Path::new)
    }

    /// An error that contains the name of the file.
    pub fn failed(&self, error: impl std::fmt::Display) -> Failed {
        format!("{}: {error}", self.name()).into()
    }

    /// Opens the text.
    ///
    /// # Errors
    /// When the file does not exist.
    pub fn open(&self) -> Result<Text, Failed> {
        if let Some(copy) = &self.copy {
            let mut copy = copy.try_clone()?;
            copy.rewind()?;
            return self.begin(Box::new(copy), None);
        }
        if self.path.to_str() == Some("-") {
            return self.begin(Box::new(io::stdin()), None);
        }
        let file = File::open(&self.path).map_err(|error| self.failed(error))?;
        let found = file.metadata()?;
        if found.is_dir() {
            return Err(self.failed("is a directory; specify a file"));
        }
        self.begin(Box::new(file), found.is_file().then_some(found.len()))
    }

    fn begin(&self, mut source: Box<dyn Read>, length: Option<u64>) -> Result<Text, Failed> {
        let named = |error: io::Error| self.failed(error);
        let mut first = Vec::new();
        let begin = source
            .by_ref()
            .take(GZIP.len() as u64)
            .read_to_end(&mut first);
        begin.map_err(named)?;
        let is_packed = first == GZIP;
        let source = Cursor::new(first).chain(source);
        let source: Box<dyn Read> = match is_packed {
            true => Box::new(MultiGzDecoder::new(BufReader::new(source))),
            false => Box::new(source),
        };
        let text = file_formats::Text::new(source, self.encoding).map_err(named)?;
        Ok(Text {
            format: text.format(),
            has_points: text.has_points(),
            text: Box::new(BufReader::with_capacity(BUFFER_BYTES, text)),
            length: length.filter(|_| !is_packed),
        })
    }

    /// Makes sure that the text can be read again, by copying it to a temporary file if it comes from a pipe.
    ///
    /// # Errors
    /// When there is no disk space for the copy.
    pub fn keep(&mut self, mut text: Text) -> Result<(), Failed> {
        if self.copy.is_none() && (self.path.to_str() == Some("-") || !self.path.is_file()) {
            let mut copy = tempfile::tempfile()?;
            io::copy(&mut text.text, &mut copy).map_err(|error| self.failed(error))?;
            (self.copy, self.encoding) = (Some(copy), None);
        }
        Ok(())
    }
}
