//! Where an export of line protocol goes. A file gets its name, or replaces an earlier export, only when it is whole.

use std::fs::File;
use std::io::{self, BufWriter, IsTerminal, Write};
use std::path::Path;

use flate2::Compression;
use flate2::write::GzEncoder;

use super::replacement::Replacement;

/// Touches nothing before the first byte.
pub(super) struct ExportOutput<'a> {
    /// `-` is standard output.
    path: &'a Path,
    is_compressed: bool,
    encoder: Option<Encoder>,
    replacement: Option<Replacement>,
}

enum Encoder {
    Plain(Box<dyn Write>),
    Gzip(Box<GzEncoder<Box<dyn Write>>>),
}

impl<'a> ExportOutput<'a> {
    pub fn new(path: &'a Path, is_compressed: bool) -> Self {
        Self {
            path,
            is_compressed,
            encoder: None,
            replacement: None,
        }
    }

    pub fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        let encoder = self.take_or_open()?;
        match self.encoder.insert(encoder) {
            Encoder::Plain(out) => out.write_all(bytes),
            Encoder::Gzip(out) => out.write_all(bytes),
        }
    }

    /// Makes the export take the place of an earlier one, even if it is empty.
    pub fn finish(mut self) -> io::Result<()> {
        match self.take_or_open()? {
            Encoder::Plain(mut out) => out.flush()?,
            Encoder::Gzip(out) => out.finish()?.flush()?,
        }

        self.replacement.map_or(Ok(()), Replacement::commit)
    }

    /// Ends an export that has failed. Output that cannot be taken back gets `last_line`.
    pub fn break_off(mut self, last_line: &str) {
        // Even an empty standard output would pass for an export, because the shell has created its file.
        let is_visible =
            self.encoder.is_some() || self.is_standard_output() && !io::stdout().is_terminal();
        if is_visible && self.replacement.is_none() {
            // The output itself may be what has failed, and the first error is the one to report.
            let _ignored = self
                .write_all(last_line.as_bytes())
                .and_then(|()| self.finish());
        }
    }

    fn is_standard_output(&self) -> bool {
        self.path == Path::new("-")
    }

    fn take_or_open(&mut self) -> io::Result<Encoder> {
        if let Some(encoder) = self.encoder.take() {
            return Ok(encoder);
        }

        let out = self.open().map_err(|error| {
            io::Error::new(error.kind(), format!("{}: {error}", self.path.display()))
        })?;
        Ok(if self.is_compressed {
            Encoder::Gzip(Box::new(GzEncoder::new(out, Compression::fast())))
        } else {
            Encoder::Plain(out)
        })
    }

    fn open(&mut self) -> io::Result<Box<dyn Write>> {
        if self.is_standard_output() {
            return Ok(Box::new(io::stdout().lock()));
        }

        self.replacement = Replacement::begin(self.path)?;
        let file = match &self.replacement {
            Some(replacement) => replacement.file().try_clone()?,
            None => File::create(self.path)?,
        };
        Ok(Box::new(BufWriter::new(file)))
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::fd::AsRawFd;
    use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
    use std::path::PathBuf;

    use tempfile::TempDir;

    use super::*;

    fn earlier_export() -> (TempDir, PathBuf) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("nightly");
        fs::write(&path, "yesterday").unwrap();
        (directory, path)
    }

    fn export(path: &Path, text: &str) {
        let mut output = ExportOutput::new(path, false);
        output.write_all(text.as_bytes()).unwrap();
        output.finish().unwrap();
    }

    #[test]
    fn export_that_breaks_off_leaves_only_the_earlier_file() {
        let (directory, path) = earlier_export();
        for is_compressed in [false, true] {
            ExportOutput::new(&path, is_compressed)
                .write_all(b"tod")
                .unwrap();

            assert_eq!(fs::read(&path).unwrap(), b"yesterday");
            assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
        }
    }

    #[test]
    fn new_file_appears_only_when_it_is_whole_and_has_the_mode_of_the_umask() {
        let (directory, earlier) = earlier_export();
        let path = directory.path().join("monday");
        let link = directory.path().join("link");
        symlink("monday", &link).unwrap();

        let mut output = ExportOutput::new(&link, false);
        output.write_all(b"tod").unwrap();
        assert!(!path.exists());
        output.break_off("broken");
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 2);

        export(&link, "today");
        assert_eq!(fs::read(&path).unwrap(), b"today");
        assert_eq!(
            path.metadata().unwrap().mode(),
            earlier.metadata().unwrap().mode()
        );
    }

    #[test]
    fn temporary_file_of_a_killed_export_is_replaced_but_that_of_a_running_one_is_not() {
        let (directory, path) = earlier_export();
        fs::write(
            directory.path().join("nightly.part"),
            "left by a killed export",
        )
        .unwrap();

        let mut first = ExportOutput::new(&path, false);
        first.write_all(b"first").unwrap();
        let error = ExportOutput::new(&path, false)
            .write_all(b"second")
            .unwrap_err();
        assert!(error.to_string().contains("another export"), "{error}");

        first.finish().unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"first");
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
    }

    #[test]
    fn replaced_file_keeps_its_mode_and_its_links() {
        let (directory, path) = earlier_export();
        fs::set_permissions(&path, Permissions::from_mode(0o640)).unwrap();

        let symbolic = directory.path().join("symbolic");
        symlink("nightly", &symbolic).unwrap();
        export(&symbolic, "today");
        assert_eq!(fs::read(&path).unwrap(), b"today");

        let hard = directory.path().join("hard");
        fs::hard_link(&path, &hard).unwrap();
        export(&path, "now");
        assert_eq!(fs::read(&hard).unwrap(), b"now");

        assert_eq!(path.metadata().unwrap().mode() & 0o777, 0o640);
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 3);
    }

    #[test]
    fn running_export_does_not_hold_its_destination_open() {
        let (_directory, path) = earlier_export();
        let mut output = ExportOutput::new(&path, false);
        output.write_all(b"today").unwrap();

        let open_files: Vec<PathBuf> = fs::read_dir("/proc/self/fd")
            .unwrap()
            .filter_map(|entry| entry.unwrap().path().read_link().ok())
            .collect();
        let path = path.canonicalize().unwrap();
        assert!(open_files.contains(&path.with_extension("part")));
        assert!(!open_files.contains(&path));
    }

    #[test]
    fn destination_that_disappears_before_it_is_overwritten_is_created_with_its_mode() {
        let (directory, path) = earlier_export();
        fs::set_permissions(&path, Permissions::from_mode(0o664)).unwrap();
        // The second name rules out a rename.
        fs::hard_link(&path, directory.path().join("hard")).unwrap();

        let mut output = ExportOutput::new(&path, false);
        output.write_all(b"today").unwrap();
        fs::remove_file(&path).unwrap();
        output.finish().unwrap();

        assert_eq!(fs::read(&path).unwrap(), b"today");
        assert_eq!(path.metadata().unwrap().mode() & 0o777, 0o664);
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 2);
    }

    #[test]
    fn export_that_can_be_neither_renamed_nor_copied_stays_in_its_temporary_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("monday");
        let mut output = ExportOutput::new(&path, false);
        output.write_all(b"today").unwrap();
        fs::create_dir(&path).unwrap();

        let error = output.finish().unwrap_err().to_string();

        assert!(error.contains("monday.part"), "{error}");
        assert_eq!(fs::read(path.with_extension("part")).unwrap(), b"today");
    }

    #[test]
    fn file_in_a_read_only_directory_is_overwritten_only_after_the_first_byte() {
        let (directory, path) = earlier_export();
        fs::set_permissions(&directory, Permissions::from_mode(0o500)).unwrap();

        drop(ExportOutput::new(&path, true));
        assert_eq!(fs::read(&path).unwrap(), b"yesterday");

        export(&path, "today");
        assert_eq!(fs::read(&path).unwrap(), b"today");
        fs::set_permissions(&directory, Permissions::from_mode(0o700)).unwrap();
    }

    #[test]
    fn export_to_a_descriptor_reaches_the_open_file() {
        let (_directory, path) = earlier_export();
        let file = File::open(path).unwrap();

        export(Path::new(&format!("/dev/fd/{}", file.as_raw_fd())), "today");
        assert_eq!(io::read_to_string(file).unwrap(), "today");
    }
}
