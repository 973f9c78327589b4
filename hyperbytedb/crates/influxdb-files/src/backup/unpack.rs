//! Unpacks the files of a shard. TSM files need random access, which archives do not give.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader, Read, Write};
use std::path::{Path, PathBuf};

use flate2::bufread::MultiGzDecoder;

use crate::files::Files;
use crate::log::Log;
use crate::tombstones::Tombstones;
use crate::tsm::{self, TsmFile};
use crate::{Damage, Error, Reason};

/// The contents of a shard's archives, by the name of the file without its extension. The path is the one for messages.
#[derive(Debug, Default)]
struct Unpacked {
    tsm: BTreeMap<String, (PathBuf, File)>,
    tombstones: BTreeMap<String, Tombstones>,
    damages: Vec<Damage>,
}

/// Unpacks archives; of two files with the same name the one of the later archive stays. The unpacked files have no
/// names, so that nothing is left behind, however the process ends.
pub(crate) fn unpack(archives: &[PathBuf], scratch: &Path) -> Result<Files, Error> {
    let mut unpacked = Unpacked::default();
    for archive in archives {
        let file = File::open(archive).map_err(Error::read(archive))?;
        let mut file = BufReader::with_capacity(1 << 16, file);
        let is_compressed = io::BufRead::fill_buf(&mut file)
            .map_err(Error::read(archive))?
            .starts_with(&[0x1f, 0x8b]);
        if is_compressed {
            unpacked.read(archive, MultiGzDecoder::new(file), scratch)?;
        } else {
            unpacked.read(archive, file, scratch)?;
        }
    }
    let Unpacked {
        tsm,
        mut tombstones,
        mut damages,
    } = unpacked;
    let mut files = Vec::new();
    for (name, (path, file)) in tsm {
        let tombstones = tombstones.remove(&name).unwrap_or_default();
        match TsmFile::new(path, file, tombstones) {
            Ok(file) => files.push(file),
            Err(damage) => damages.push(damage),
        }
    }
    files.sort_by_cached_key(|file| tsm::written(&file.path));
    // InfluxDB flushes the write-ahead log before a backup.
    let wal = PathBuf::new();
    Ok(Files::new(files, Log::default(), wal, damages))
}

impl Unpacked {
    /// Reads an archive as far as it is whole.
    fn read(&mut self, path: &Path, archive: impl Read, scratch: &Path) -> Result<(), Error> {
        let mut archive = tar::Archive::new(archive);
        let damage = |offset, error: io::Error| Damage {
            offset,
            ..Damage::of_file(path.to_path_buf(), error.into())
        };
        let entries = match archive.entries() {
            Ok(entries) => entries,
            Err(error) => {
                self.damages.push(damage(0, error));
                return Ok(());
            }
        };
        let mut offset = 0;
        for entry in entries {
            let result = entry.and_then(|mut entry| {
                offset = entry.raw_header_position();
                self.read_entry(path, &mut entry, scratch)
            });
            match result {
                Ok(Ok(())) => {}
                Ok(Err(source)) => {
                    return Err(Error::Unpack {
                        archive: path.to_path_buf(),
                        scratch: scratch.to_path_buf(),
                        source,
                    });
                }
                // Where one entry cannot be read, no other can be found.
                Err(error) => {
                    self.damages.push(damage(offset, error));
                    break;
                }
            }
        }
        Ok(())
    }

    /// Reads one file. The outer error is one of the archive, the inner one of the scratch directory.
    fn read_entry(
        &mut self,
        archive: &Path,
        entry: &mut tar::Entry<'_, impl Read>,
        scratch: &Path,
    ) -> io::Result<io::Result<()>> {
        let path = entry.path()?.into_owned();
        let path = archive.join(path.file_name().unwrap_or_default());
        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        match path.extension().and_then(|kind| kind.to_str()) {
            Some("tsm") => {
                let file = match tempfile::tempfile_in(scratch) {
                    Ok(file) => file,
                    Err(error) => return Ok(Err(error)),
                };
                if let Err(error) = copy(entry, &file)? {
                    return Ok(Err(error));
                }
                self.tsm.insert(name.into_owned(), (path.clone(), file));
            }
            Some("tombstone") => {
                let (tombstones, reason) = Tombstones::read(BufReader::new(entry));
                self.tombstones.insert(name.into_owned(), tombstones);
                let damage = |reason: Reason| Damage::of_file(path.clone(), reason);
                self.damages.extend(reason.map(damage));
            }
            _ => {}
        }
        Ok(Ok(()))
    }
}

/// Copies an entry to a file. The outer error is one of reading, the inner one of writing.
fn copy(entry: &mut tar::Entry<'_, impl Read>, mut file: &File) -> io::Result<io::Result<()>> {
    let mut buffer = vec![0; 1 << 16];
    let mut missing = entry.size();
    while missing > 0 {
        let count = entry.read(&mut buffer)?;
        if count == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if let Err(error) = file.write_all(&buffer[..count]) {
            return Ok(Err(error));
        }
        missing = missing.saturating_sub(count as u64);
    }
    Ok(Ok(()))
}
