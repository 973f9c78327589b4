//! The data disk goes away while the node checks an evicted file.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{fs, io};

use ownership::Writer;
use storage::{PendingBytes, RemoteStore, TimeSpan};
use test_support::wait;

use super::{open, open_with_evicted_files};
use crate::common::{batch, float, table, write};

/// A bucket whose objects have the right lengths and the wrong bytes. Its first listing takes the data files away.
struct RottenBucket {
    lengths: HashMap<String, u64>,
    database: PathBuf,
    away: PathBuf,
    listings: AtomicUsize,
}

impl RemoteStore for RottenBucket {
    fn request_range(&self, _path: &str, _offset: u64, length: u64) -> PendingBytes {
        Box::new(move || Ok(vec![0; length as usize]))
    }

    fn list_owned(&self, _prefix: &str, _node: &Writer) -> io::Result<HashMap<String, u64>> {
        if self.listings.fetch_add(1, Ordering::SeqCst) == 0 {
            fs::rename(&self.database, &self.away)?;
        }
        Ok(self.lengths.clone())
    }
}

#[test]
fn check_of_an_evicted_file_writes_nothing_beneath_an_unmounted_disk_and_resumes_once_that_is_back()
{
    let directory = tempfile::tempdir().unwrap();
    drop(open_with_evicted_files(directory.path(), |engine| {
        write(engine, batch("m", &[("a", 1, &[("v", float(1.0))])]));
        engine.flush().unwrap();
    }));
    let objects = fs::read_dir(directory.path()).unwrap().map(|entry| {
        let entry = entry.unwrap();
        let path = entry.file_name().to_string_lossy().replace('+', "/");
        (path, entry.metadata().unwrap().len())
    });
    let bucket = Arc::new(RottenBucket {
        lengths: objects.collect(),
        database: directory.path().join("node/data/db"),
        away: directory.path().join("away"),
        listings: AtomicUsize::new(0),
    });
    let engine = open(&directory.path().join("node"), Some(bucket.clone())).unwrap();

    let view = engine.read_view(&table("m"), TimeSpan::ALL).unwrap();
    assert!(view.unwrap().merge_slice(TimeSpan::ALL, &[0]).is_err());
    wait::until_true("the first check has ended", || {
        bucket.listings.load(Ordering::SeqCst) > 1 || engine.corrupt_files().is_some()
    });
    assert!(!bucket.database.exists());

    fs::rename(&bucket.away, &bucket.database).unwrap();
    wait::until_true("the file is known to be corrupt", || {
        engine.corrupt_files().is_some()
    });
}
