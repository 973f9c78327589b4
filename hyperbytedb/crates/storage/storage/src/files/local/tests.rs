use super::*;

/// Counts directory syncs.
#[derive(Default)]
struct SyncCounter(std::sync::atomic::AtomicUsize);

impl FaultInjector for SyncCounter {
    fn before(&self, effect: &'static str) -> io::Result<()> {
        if effect == "directory sync" {
            self.0.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        }
        Ok(())
    }
}

#[test]
fn empty_directories_can_be_removed_during_concurrent_writes() {
    let root = tempfile::tempdir().unwrap();
    let store = LocalStore::open(root.path(), Arc::new(NoFaults)).unwrap();
    let write_and_remove = |writer: usize| {
        for number in 0..500 {
            let name = format!("db/rp/m/2024-01-01/{writer}-{number}.parquet");
            let (pending, file) = store.create(&name).unwrap();
            pending.publish(&file).unwrap();
            store.remove(&name).unwrap();
        }
    };
    std::thread::scope(|scope| {
        for writer in 0..4 {
            scope.spawn(move || write_and_remove(writer));
        }
    });
    assert!(!store.path("db").exists());
    // Files of other programs stay.
    let empty = [
        "db/rp/m/2024-01-01",
        "db/rp/n/2024-01-01",
        "lost+found",
        SUMMARY_DIRECTORY,
    ];
    for directory in empty {
        fs::create_dir_all(store.path(directory)).unwrap();
    }
    fs::write(store.path("db/rp/n/kept"), "").unwrap();
    store.remove_empty_directories(&store.listing().unwrap());
    let paths = [
        "db/rp/m",
        "db/rp/n/2024-01-01",
        "db/rp/n/kept",
        "lost+found",
        SUMMARY_DIRECTORY,
    ];
    let exists = paths.map(|name| store.path(name).exists());
    assert_eq!(exists, [false, false, true, true, true]);
    let listing = store.listing().unwrap();
    assert_eq!(listing.others(), [PathBuf::from("db/rp/n/kept")]);
}

#[test]
fn no_file_is_created_during_a_sweep() {
    let root = tempfile::tempdir().unwrap();
    let store = LocalStore::open(root.path(), Arc::new(NoFaults)).unwrap();
    let sweep = store.begin_sweep();
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| store.create("1.parquet").unwrap());
        // A channel without capacity accepts a message only from a thread that waits for it.
        test_support::wait::until_true("the writer waits", || {
            assert!(!writer.is_finished(), "the writer did not wait");
            sweep.try_send(()).is_ok()
        });
        writer.join().unwrap();
    });
    drop(sweep);
    store.create("2.parquet").unwrap();
}

#[test]
fn each_ancestor_directory_is_synced_once() {
    let root = tempfile::tempdir().unwrap();
    let counter = Arc::new(SyncCounter::default());
    let store = LocalStore::open(root.path(), counter.clone()).unwrap();
    let names = ["01/1", "01/2", "02/3"].map(|name| format!("db/rp/m/2024-01-{name}.parquet"));
    for name in &names {
        let (pending, file) = store.create(name).unwrap();
        pending.publish(&file).unwrap();
        assert!(store.path(name).is_file());
    }
    let synced = || counter.0.swap(0, std::sync::atomic::Ordering::Relaxed);
    assert_eq!(synced(), 0);
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    store.sync_directories(names[..1].iter().copied()).unwrap();
    // Syncs db/rp/m/day, db/rp/m, db/rp, db and the root.
    assert_eq!(synced(), 5);
    store.sync_directories(names.iter().copied()).unwrap();
    assert_eq!(synced(), 6);
    store.sync_directories(std::iter::empty()).unwrap();
    assert_eq!(synced(), 0);
}
