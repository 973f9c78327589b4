//! Runs the Raft library's own tests for log stores, and tests a failing disk.

use std::io::{self, Cursor};
use std::sync::atomic::AtomicU64;

use openraft::storage::{RaftStateMachine, Snapshot};
use openraft::testing::{StoreBuilder, Suite};
use openraft::{EntryPayload, RaftSnapshotBuilder, SnapshotMeta, StoredMembership};
use parking_lot::Mutex;

use super::*;
use crate::raft::disk::{KeyValue, MemoryDisk};
use crate::raft::types::{ProposalOutcome, RaftNode};

/// An in-memory state machine with only the state that the tests check.
#[derive(Debug, Default, Clone)]
struct MemoryStateMachine {
    applied: Option<LogId<u64>>,
    membership: StoredMembership<u64, RaftNode>,
    snapshot: Arc<Mutex<Option<SnapshotMeta<u64, RaftNode>>>>,
    snapshot_count: Arc<AtomicU64>,
}

impl RaftSnapshotBuilder<TypeConfig> for MemoryStateMachine {
    async fn build_snapshot(&mut self) -> Result<Snapshot<TypeConfig>> {
        let number = self.snapshot_count.fetch_add(1, Ordering::Relaxed);
        let meta = SnapshotMeta {
            last_log_id: self.applied,
            last_membership: self.membership.clone(),
            snapshot_id: number.to_string(),
        };
        *self.snapshot.lock() = Some(meta.clone());
        Ok(Snapshot {
            meta,
            snapshot: Box::default(),
        })
    }
}

impl RaftStateMachine<TypeConfig> for MemoryStateMachine {
    type SnapshotBuilder = Self;

    async fn applied_state(
        &mut self,
    ) -> Result<(Option<LogId<u64>>, StoredMembership<u64, RaftNode>)> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<ProposalOutcome>>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut outcomes = Vec::new();
        for entry in entries {
            self.applied = Some(*entry.get_log_id());
            if let EntryPayload::Membership(membership) = entry.payload {
                self.membership = StoredMembership::new(self.applied, membership);
            }
            outcomes.push(ProposalOutcome::default());
        }
        Ok(outcomes)
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<Cursor<Vec<u8>>>> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta<u64, RaftNode>,
        _snapshot: Box<Cursor<Vec<u8>>>,
    ) -> Result<()> {
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        *self.snapshot.lock() = Some(meta.clone());
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<TypeConfig>>> {
        Ok(self.snapshot.lock().clone().map(|meta| Snapshot {
            meta,
            snapshot: Box::default(),
        }))
    }
}

fn new_store(disk: Arc<dyn RaftDisk>) -> LogStore {
    LogStore::new(disk, watch::Sender::new(None))
}

struct MemoryStoreBuilder;

impl StoreBuilder<TypeConfig, LogStore, MemoryStateMachine> for MemoryStoreBuilder {
    async fn build(&self) -> Result<((), LogStore, MemoryStateMachine)> {
        Ok((
            (),
            new_store(Arc::new(MemoryDisk::default())),
            MemoryStateMachine::default(),
        ))
    }
}

#[test]
fn openraft_suite_passes_in_memory() {
    Suite::test_all(MemoryStoreBuilder).unwrap();
}

mod rocks {
    use super::*;
    use crate::raft::disk::RocksDisk;

    struct RocksStoreBuilder;

    impl StoreBuilder<TypeConfig, LogStore, MemoryStateMachine, tempfile::TempDir>
        for RocksStoreBuilder
    {
        async fn build(&self) -> Result<(tempfile::TempDir, LogStore, MemoryStateMachine)> {
            let directory = tempfile::tempdir().map_err(read_error)?;
            let disk = RocksDisk::open(directory.path()).map_err(read_error)?;
            Ok((
                directory,
                new_store(Arc::new(disk)),
                MemoryStateMachine::default(),
            ))
        }
    }

    #[test]
    fn openraft_suite_passes_on_disk() {
        Suite::test_all(RocksStoreBuilder).unwrap();
    }
}

/// A disk whose writes can be made to fail.
#[derive(Default)]
struct FailingDisk {
    disk: MemoryDisk,
    should_fail: AtomicBool,
}

impl RaftDisk for FailingDisk {
    fn write(&self, batch: DiskBatch) -> io::Result<()> {
        if self.should_fail.load(Ordering::Relaxed) {
            Err(io::Error::other("no space left"))
        } else {
            self.disk.write(batch)
        }
    }

    fn get(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        self.disk.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> io::Result<Vec<KeyValue>> {
        self.disk.scan(from, to)
    }

    fn last(&self, from: &[u8], to: &[u8]) -> io::Result<Option<KeyValue>> {
        self.disk.last(from, to)
    }
}

#[tokio::test]
async fn store_rejects_all_writes_after_one_has_failed() {
    let disk = Arc::new(FailingDisk::default());
    let fatal = watch::Sender::new(None);
    let mut store = LogStore::new(disk.clone(), fatal.clone());
    assert!(!store.is_initialized().unwrap());
    store.save_vote(&Vote::new(1, 1)).await.unwrap();
    assert!(store.is_initialized().unwrap());
    disk.should_fail.store(true, Ordering::Relaxed);
    assert!(store.save_vote(&Vote::new(2, 1)).await.is_err());
    assert!(
        fatal
            .borrow()
            .as_ref()
            .is_some_and(|message| message.contains("no space left"))
    );
    // The disk works again, but its content is unknown.
    disk.should_fail.store(false, Ordering::Relaxed);
    assert!(store.save_vote(&Vote::new(3, 1)).await.is_err());
    assert_eq!(store.read_vote().await.unwrap(), Some(Vote::new(1, 1)));
}
