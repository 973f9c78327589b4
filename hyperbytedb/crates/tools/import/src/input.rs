//! Opens files as UTF-8 text: decompresses them, converts their encoding and detects their format.

use std::fs::{self, File, Metadata};
use std::io::{self, BufRead, BufReader, Cursor, Read, Seek, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use client::output::CommandError;
use encoding_rs::Encoding;
use file_formats::FileFormat;
use file_formats::pause::WithoutPauses;
use file_formats::recognize::{ZIP_MAGIC, recognize};
use file_formats::workbook::ConvertedSheet;
use flate2::read::MultiGzDecoder;

use super::joined::{InputPart, JoinedText};
use super::pipe::PipeReader;
use super::signals;

const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b];
const ARROW_START: &[u8] = b"ARRO";
/// The start of an archive, in which its first names show whether it is a workbook.
const ARCHIVE_HEAD_BYTES: u64 = 64 << 10;
const BUFFER_BYTES: usize = 1 << 20;
const POINT_AS_PATH_ADVICE: &str = "points come from a file or from standard input, as in \
    `echo 'weather v=1' | hyperbytedb write --db DATABASE`";

/// A file, standard input, or several inputs that are read as one.
pub struct InputFile {
    path: PathBuf,
    /// Unless it is empty, these inputs take the place of `path`.
    parts: Vec<InputPart>,
    encoding: Option<&'static Encoding>,
    /// A copy of the text, if the original cannot be read twice.
    copy: Option<File>,
    /// Set if `copy` is the CSV of a workbook's sheet.
    pub sheet: Option<ConvertedSheet>,
    /// For an upload, the size to which its body may expand.
    pub upload_limit: Option<u64>,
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

impl InputText {
    fn verbatim(format: FileFormat, source: impl Read + 'static) -> Self {
        Self {
            format,
            has_points: false,
            is_own_export: false,
            reader: Box::new(BufReader::with_capacity(BUFFER_BYTES, source)),
            length: None,
        }
    }
}

impl InputFile {
    pub fn new(path: &Path, encoding: Option<&'static Encoding>) -> Self {
        Self {
            path: path.to_path_buf(),
            parts: Vec::new(),
            encoding,
            copy: None,
            sheet: None,
            upload_limit: None,
        }
    }

    /// Joins inputs.
    ///
    /// # Errors
    /// When a file cannot be opened, so that nothing is written of the files before it.
    pub fn from_parts(
        parts: Vec<InputPart>,
        encoding: Option<&'static Encoding>,
    ) -> Result<Self, CommandError> {
        if let [InputPart::File { path, skipped }] = parts.as_slice()
            && skipped.count == 0
        {
            return Ok(Self::new(path, encoding));
        }

        // To open a named pipe and close it again would end its writer.
        let paths = parts.iter().filter_map(InputPart::path);
        for path in paths.filter(|path| !is_pipe(path)) {
            Self::new(path, encoding).open_file()?;
        }
        Ok(Self {
            parts,
            ..Self::new(Path::new(""), encoding)
        })
    }

    /// Wraps an uploaded file. `name` is empty if the file name is unknown.
    ///
    /// # Errors
    /// When there is no disk space for a copy.
    pub fn from_upload(
        name: &str,
        content: &[u8],
        limit: u64,
        encoding: Option<&'static Encoding>,
    ) -> io::Result<Self> {
        let mut copy = tempfile::tempfile()?;
        copy.write_all(content)?;
        Ok(Self {
            path: name.into(),
            parts: Vec::new(),
            encoding,
            copy: Some(copy),
            sheet: None,
            upload_limit: Some(limit),
        })
    }

    /// Makes the CSV of a sheet the text of this input.
    pub fn replace_by_sheet(&mut self, csv: File, sheet: ConvertedSheet) {
        self.copy = Some(csv);
        self.sheet = Some(sheet);
    }

    /// The name to use in error messages.
    pub fn name(&self) -> String {
        match self.path.to_str() {
            _ if !self.parts.is_empty() => "the input".to_string(),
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
        if is_pipe {
            return None;
        }
        let stem = self.uncompressed_name().file_stem()?;
        Some(stem.to_string_lossy().into_owned())
    }

    fn paths(&self) -> Vec<&Path> {
        if self.copy.is_some() {
            Vec::new()
        } else if self.parts.is_empty() {
            vec![&self.path]
        } else {
            self.parts.iter().filter_map(InputPart::path).collect()
        }
    }

    /// Returns true if a read may have to wait for another program.
    pub fn has_pipe(&self) -> bool {
        self.paths().into_iter().any(is_pipe)
    }

    /// Returns true if the input is standard input or has a pipe, and so can be read only once.
    pub fn is_stream(&self) -> bool {
        self.has_pipe() || self.paths().into_iter().any(is_standard_input)
    }

    /// Returns true if `path` is a regular file that is read, under whatever name.
    pub fn reads(&self, path: &Path) -> bool {
        let identity = |path: &Path| {
            let metadata = read_metadata(path).ok().filter(Metadata::is_file)?;
            Some((metadata.dev(), metadata.ino()))
        };
        let wanted = identity(path);
        wanted.is_some()
            && self
                .paths()
                .into_iter()
                .any(|input| identity(input) == wanted)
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
        if is_gzip && let Some(stem) = self.path.file_stem() {
            Path::new(stem)
        } else {
            &self.path
        }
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
            if self.sheet.is_some() {
                return Ok(InputText::verbatim(FileFormat::Csv, copy));
            }
            return self.decode(Box::new(copy), None, self.encoding);
        }
        if !self.parts.is_empty() {
            let text = JoinedText::new(self.parts.clone(), self.encoding);
            return self.decode(Box::new(text), None, None);
        }

        let (file, metadata) = self.open_file()?;
        if !metadata.is_file() {
            return self.decode(Box::new(PipeReader::new(file)?), None, self.encoding);
        }
        let length = if is_standard_input(&self.path) {
            None
        } else {
            Some(metadata.len())
        };
        self.decode(Box::new(file), length, self.encoding)
    }

    fn open_file(&self) -> Result<(File, Metadata), CommandError> {
        let file = if is_standard_input(&self.path) {
            standard_input()
        } else {
            File::open(&self.path)
        };
        let file = file.map_err(|error| {
            if looks_like_a_point(&self.path) {
                return self.error(format!("{error}; {POINT_AS_PATH_ADVICE}"));
            }
            self.error(error)
        })?;

        let metadata = file.metadata()?;
        if metadata.is_dir() {
            return Err(self.error("is a directory; specify a file"));
        }
        Ok((file, metadata))
    }

    fn decode(
        &self,
        mut source: Box<dyn Read>,
        length: Option<u64>,
        encoding: Option<&'static Encoding>,
    ) -> Result<InputText, CommandError> {
        let with_name = |error: io::Error| self.error(error);
        let magic = read_start(&mut source, GZIP_MAGIC.len() as u64).map_err(with_name)?;
        let is_gzip = magic == GZIP_MAGIC;
        let source = Cursor::new(magic).chain(source);
        let mut source: Box<dyn Read> = if is_gzip {
            Box::new(MultiGzDecoder::new(BufReader::new(source)))
        } else {
            Box::new(source)
        };

        let mut head = read_start(&mut source, ZIP_MAGIC.len() as u64).map_err(with_name)?;
        if head == ZIP_MAGIC {
            head.extend(read_start(&mut source, ARCHIVE_HEAD_BYTES).map_err(with_name)?);
            let format = recognize(&head);
            return Ok(InputText::verbatim(format, Cursor::new(head).chain(source)));
        }

        // A pipe must not wait for more bytes than it takes to rule this out.
        if head == ARROW_START {
            head.extend(read_start(&mut source, 2).map_err(with_name)?);
        }
        if recognize(&head) == FileFormat::Columnar {
            return Ok(InputText {
                length: length.filter(|_| !is_gzip),
                ..InputText::verbatim(FileFormat::Columnar, Cursor::new(head).chain(source))
            });
        }

        let source = Cursor::new(head).chain(source);
        let text = file_formats::TextReader::new(source, encoding).map_err(with_name)?;
        Ok(InputText {
            format: text.format(),
            has_points: text.has_points(),
            is_own_export: text.is_own_export(),
            reader: Box::new(BufReader::with_capacity(BUFFER_BYTES, text)),
            length: if is_gzip { None } else { length },
        })
    }

    /// Makes sure that the text can be read again, by copying it to a temporary file if it comes from a pipe. If a
    /// signal ends the pipe, the copy has its complete lines, and the reason is returned.
    ///
    /// # Errors
    /// When there is no disk space for the copy.
    pub fn make_rereadable(&mut self, text: InputText) -> Result<Option<io::Error>, CommandError> {
        if !self.is_stream() {
            return Ok(None);
        }

        let mut copy = tempfile::tempfile()?;
        let mut source = WithoutPauses(text.reader);
        let mut buffer = vec![0; BUFFER_BYTES];
        let mut complete_bytes = 0;
        let interruption = loop {
            let chunk = match source.read(&mut buffer) {
                Ok(0) => break None,
                Ok(byte_count) => &buffer[..byte_count],
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) if signals::has_arrived() => {
                    copy.set_len(complete_bytes)?;
                    break Some(error);
                }
                Err(error) => return Err(self.error(error)),
            };
            if let Some(index) = memchr::memrchr(b'\n', chunk) {
                complete_bytes = copy.stream_position()? + index as u64 + 1;
            }
            copy.write_all(chunk).map_err(|error| self.error(error))?;
        };

        self.copy = Some(copy);
        self.encoding = None;
        Ok(interruption)
    }
}

fn read_start(source: &mut dyn Read, length: u64) -> io::Result<Vec<u8>> {
    let mut start = Vec::new();
    WithoutPauses(source).take(length).read_to_end(&mut start)?;
    Ok(start)
}

fn is_standard_input(path: &Path) -> bool {
    path == Path::new("-")
}

/// Returns true for a path that has a space and then an equals sign, as line protocol does.
fn looks_like_a_point(path: &Path) -> bool {
    let parts = path.to_str().and_then(|text| text.split_once(' '));
    parts.is_some_and(|(_, fields)| fields.contains('='))
}

/// Standard input without the buffer of [`io::stdin`], in which bytes would hide from `poll`.
fn standard_input() -> io::Result<File> {
    Ok(io::stdin().as_fd().try_clone_to_owned()?.into())
}

fn read_metadata(path: &Path) -> io::Result<Metadata> {
    if is_standard_input(path) {
        standard_input()?.metadata()
    } else {
        fs::metadata(path)
    }
}

/// Terminals and devices count as pipes.
pub fn is_pipe(path: &Path) -> bool {
    read_metadata(path).is_ok_and(|metadata| !metadata.is_file() && !metadata.is_dir())
}
