//! Where an export of line protocol goes. An earlier export in the same file outlives one that fails.

use std::fs::File;
use std::io::{self, BufWriter, ErrorKind, Seek, Write};
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::write::GzEncoder;
use rustix::fs::fgetxattr;
use tempfile::NamedTempFile;

/// These lead to files that some process holds open. It would not see a file that replaces them.
const DESCRIPTOR_PATHS: [&str; 4] = ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc"];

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
        if self.path == Path::new("-") {
            return Ok(Box::new(io::stdout().lock()));
        }

        self.replacement = Replacement::begin(self.path)?;
        let file = match &self.replacement {
            Some(replacement) => replacement.new.as_file().try_clone()?,
            None => File::create(self.path)?,
        };
        Ok(Box::new(BufWriter::new(file)))
    }
}

/// A temporary file beside the one that it is to replace. Dropping it leaves the old file as it was.
struct Replacement {
    /// Without symbolic links, so that those stay.
    path: PathBuf,
    old: File,
    new: NamedTempFile,
}

impl Replacement {
    /// Returns `None` if there is no file to protect, or its directory takes no other.
    fn begin(path: &Path) -> io::Result<Option<Self>> {
        if !path.is_file() || DESCRIPTOR_PATHS.iter().any(|start| path.starts_with(start)) {
            return Ok(None);
        }

        // This fails for a write-protected file, which a rename would replace all the same.
        let old = File::options().write(true).open(path)?;
        let path = path.canonicalize()?;
        let new = tempfile::Builder::new()
            .prefix("hyperbytedb-export-")
            .suffix(".part")
            .tempfile_in(path.with_file_name(""));

        match new {
            Ok(new) => Ok(Some(Self { path, old, new })),
            Err(error) => match error.kind() {
                ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => Ok(None),
                _ => Err(error),
            },
        }
    }

    fn commit(self) -> io::Result<()> {
        let Self { path, old, new } = self;
        new.as_file().sync_all()?;
        if !make_alike(&old, new.as_file())? {
            return overwrite(old, new);
        }

        match new.persist(path) {
            Ok(_) => Ok(()),
            // A file that is mounted into a container cannot be renamed over.
            Err(refusal) => overwrite(old, refusal.file),
        }
    }
}

/// Gives `new` the owner and the mode of `old`. Returns false if a rename would lose them, a hard link or an ACL.
fn make_alike(old: &File, new: &File) -> io::Result<bool> {
    let metadata = old.metadata()?;
    let has_acl = fgetxattr(old, "system.posix_acl_access", &mut [0_u8; 0]).is_ok();
    if metadata.nlink() > 1 || has_acl {
        return Ok(false);
    }

    let result = fchown(new, Some(metadata.uid()), Some(metadata.gid()))
        .and_then(|()| new.set_permissions(metadata.permissions()));
    Ok(result.is_ok())
}

/// Copies the finished export into the old file. If that fails, the temporary file is the only whole one, and stays.
fn overwrite(mut old: File, mut new: NamedTempFile) -> io::Result<()> {
    new.rewind()?;
    old.set_len(0)?;

    if let Err(error) = io::copy(new.as_file_mut(), &mut old).and_then(|_| old.sync_all()) {
        let (_, path) = new.keep()?;
        let message = format!("{error}; the whole export is in {}", path.display());
        return Err(io::Error::new(error.kind(), message));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::fd::AsRawFd;
    use std::os::unix::fs::{PermissionsExt, symlink};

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
