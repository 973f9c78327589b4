//! Opens files as UTF-8 text: decompresses them, converts their encoding and detects their format.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read, Seek, Write};
use std::path::{Path, PathBuf};

use client::output::CommandError;
use encoding_rs::Encoding;
use file_formats::FileFormat;
use flate2::read::MultiGzDecoder;

const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b];
const BUFFER_BYTES: usize = 1 << 20;

/// A file, or standard input.
pub struct InputFile {
    path: PathBuf,
    encoding: Option<&'static Encoding>,
    /// A copy of the text, if the original cannot be read twice.
    copy: Option<File>,
}

/// The text of a file, with the reader positioned at its start.
pub struct InputText {
    pub format: FileFormat,
    /// True if one of the first lines is valid line protocol.
    pub has_points: bool,
    /// True for an export of HyperbyteDB.
    pub is_own_export: bool,
    pub reader: Box<dyn BufRead>,
    /// The size in bytes, if known.
    pub length: Option<u64>,
}

impl InputFile {
    pub fn new(path: &Path, encoding: Option<&'static Encoding>) -> Self {
        Self {
            path: path.to_path_buf(),
            encoding,
            copy: None,
        }
    }

    /// Wraps an uploaded file. `name` is empty if the file name is unknown.
    ///
    /// # Errors
    /// When there is no disk space for a copy.
    pub fn from_upload(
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

    /// The name to use in error messages.
    pub fn name(&self) -> String {
        match self.path.to_str() {
            Some("-") => "standard input".to_string(),
            Some("") => "the file".to_string(),
            _ => self.path.display().to_string(),
        }
    }

    /// The name of the file without its directory and extensions; `None` for a pipe, whose name is meaningless.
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
    pub fn error(&self, error: impl std::fmt::Display) -> CommandError {
        format!("{}: {error}", self.name()).into()
    }

    /// Opens the text.
    ///
    /// # Errors
    /// When the file does not exist.
    pub fn open(&self) -> Result<InputText, CommandError> {
        if let Some(copy) = &self.copy {
            let mut copy = copy.try_clone()?;
            copy.rewind()?;
            return self.decode(Box::new(copy), None);
        }
        if self.path.to_str() == Some("-") {
            return self.decode(Box::new(io::stdin()), None);
        }
        let file = File::open(&self.path).map_err(|error| self.error(error))?;
        let metadata = file.metadata()?;
        if metadata.is_dir() {
            return Err(self.error("is a directory; specify a file"));
        }
        self.decode(Box::new(file), metadata.is_file().then_some(metadata.len()))
    }

    fn decode(
        &self,
        mut source: Box<dyn Read>,
        length: Option<u64>,
    ) -> Result<InputText, CommandError> {
        let with_name = |error: io::Error| self.error(error);
        let mut magic = Vec::new();
        let read_result = source
            .by_ref()
            .take(GZIP_MAGIC.len() as u64)
            .read_to_end(&mut magic);
        read_result.map_err(with_name)?;
        let is_gzip = magic == GZIP_MAGIC;
        let source = Cursor::new(magic).chain(source);
        let source: Box<dyn Read> = if is_gzip {
            Box::new(MultiGzDecoder::new(BufReader::new(source)))
        } else {
            Box::new(source)
        };
        let text = file_formats::TextReader::new(source, self.encoding).map_err(with_name)?;
        Ok(InputText {
            format: text.format(),
            has_points: text.has_points(),
            is_own_export: text.is_own_export(),
            reader: Box::new(BufReader::with_capacity(BUFFER_BYTES, text)),
            length: length.filter(|_| !is_gzip),
        })
    }

    /// Makes sure that the text can be read again, by copying it to a temporary file if it comes from a pipe.
    ///
    /// # Errors
    /// When there is no disk space for the copy.
    pub fn make_rereadable(&mut self, mut text: InputText) -> Result<(), CommandError> {
        if self.copy.is_none() && (self.path.to_str() == Some("-") || !self.path.is_file()) {
            let mut copy = tempfile::tempfile()?;
            io::copy(&mut text.reader, &mut copy).map_err(|error| self.error(error))?;
            (self.copy, self.encoding) = (Some(copy), None);
        }
        Ok(())
    }
}
