//! Replaces files, and tests for them where an error cannot be returned.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::PermissionsExt;
use std::path::{self, Path};

/// The mode that `File::create` asks for. The umask narrows it.
const NEW_FILE_MODE: u32 = 0o666;

/// What a power cut may leave of a file that has just been replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AfterPowerCut {
    /// Nothing is synced, so the file may even be empty.
    Anything,
    /// The content is synced, but not the directory, which some network file systems refuse.
    OldOrNew,
    New,
}

/// Replaces a file at once with what `write` puts into a new one, whose mode and owner it may also set.
///
/// The new file is `PATH.new` until it is complete. That name is fixed, so that kills cannot pile up such files. Only one
/// process at a time may therefore replace a file.
///
/// # Errors
/// When a step fails. Unless that is the sync of the directory, the old file is kept.
pub fn replace_file(
    path: &Path,
    after_power_cut: AfterPowerCut,
    write: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<()> {
    let temporary = path::absolute(path)?.with_added_extension("new");
    let (Some(directory), Some(name)) = (temporary.parent(), temporary.file_name()) else {
        return Err(ErrorKind::IsADirectory.into());
    };

    // A leftover is not reused, because it may be root's, or a link.
    match fs::remove_file(&temporary) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut file = tempfile::Builder::new()
        .prefix(name)
        .rand_bytes(0)
        .permissions(Permissions::from_mode(NEW_FILE_MODE))
        .tempfile_in(directory)?;

    write(file.as_file_mut())?;
    if after_power_cut != AfterPowerCut::Anything {
        file.as_file().sync_all()?;
    }

    // The file is closed first, because a network share may refuse to rename an open one.
    file.into_temp_path().persist(path)?;
    if after_power_cut == AfterPowerCut::New {
        File::open(directory)?.sync_all()?;
    }
    Ok(())
}

/// Names the path and the cause, which the library's own message leaves out.
#[must_use]
pub fn walk_error(error: walkdir::Error) -> io::Error {
    match (error.path(), error.io_error()) {
        (Some(path), Some(cause)) => {
            io::Error::new(cause.kind(), format!("{}: {cause}", path.display()))
        }
        _ => error.into(),
    }
}

/// Returns true if this process can see something at a path. It is for places that the process can do without, and for
/// the wording of messages. Never conclude from `false` that something may be removed or overwritten.
#[must_use]
pub fn is_visible(path: impl AsRef<Path>) -> bool {
    fs::metadata(path).is_ok()
}

/// Returns false only if there certainly is nothing at a path.
#[must_use]
pub fn may_exist(path: impl AsRef<Path>) -> bool {
    !fs::metadata(path)
        .is_err_and(|error| matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory))
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn replacement_removes_a_leftover_without_following_it_and_has_the_usual_mode() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.json");
        let other = directory.path().join("other");
        fs::write(&other, "other").unwrap();
        symlink(&other, directory.path().join("a.json.new")).unwrap();

        replace_file(&path, AfterPowerCut::New, |file| file.write_all(b"new")).unwrap();

        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert_eq!(fs::read(&other).unwrap(), b"other");
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 2);
        assert_eq!(
            path.metadata().unwrap().permissions(),
            other.metadata().unwrap().permissions()
        );
    }

    #[test]
    fn error_of_a_walk_names_its_path_and_its_cause() {
        let directory = tempfile::tempdir().unwrap();
        let mut walk = walkdir::WalkDir::new(directory.path().join("gone")).into_iter();

        let error = walk_error(walk.next().unwrap().unwrap_err());

        assert_eq!(error.kind(), ErrorKind::NotFound);
        assert!(error.to_string().contains("gone: No such file"), "{error}");
    }

    #[test]
    fn failed_replacement_leaves_only_the_old_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a");
        fs::write(&path, "old").unwrap();

        let result = replace_file(&path, AfterPowerCut::Anything, |file| {
            file.write_all(b"half")?;
            Err(ErrorKind::StorageFull.into())
        });

        assert_eq!(result.unwrap_err().kind(), ErrorKind::StorageFull);
        assert_eq!(fs::read(&path).unwrap(), b"old");
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
    }

    #[test]
    fn path_that_cannot_be_examined_may_exist_but_is_not_visible() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("file"), "").unwrap();
        symlink("loop", directory.path().join("loop")).unwrap();

        for (name, expected) in [
            ("file", (true, true)),
            ("loop", (true, false)),
            ("absent", (false, false)),
            ("file/below", (false, false)),
        ] {
            let path = directory.path().join(name);
            assert_eq!((may_exist(&path), is_visible(&path)), expected, "{name}");
        }
    }
}
