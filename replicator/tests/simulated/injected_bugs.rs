//! Deliberate bugs, such as disks that acknowledge writes without storing them. The simulation must detect each one,
//! which shows that its checks work.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::RwLock;
use proto::WalId;
use proto::frame::Frame;
use replicator::hints::{HintError, HintStore, HintedWal, MemoryHintStore};
use replicator::raft::disk::{DiskBatch, KeyValue, MemoryDisk, RaftDisk};
use replicator::replication::state::HintRange;

/// A deliberate bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InjectedBug {
    None,
    /// Hints are acknowledged but not on disk.
    Hints,
    /// The Raft log and its votes are acknowledged but not on disk.
    Raft,
    /// Databases report a watermark ahead of the entries that they have.
    Watermarks,
    /// Deletes also remove newer values.
    Deletes,
    /// Tombstones are purged at once, while values that they hide may still arrive.
    Purges,
    /// Among values with the same version, the last to arrive wins.
    Ties,
    /// A replicator that has lost its disk keeps its Raft identity.
    Identity,
    /// Databases trust their wall clocks.
    Clocks,
    /// A database that was reset keeps the points whose delete it has missed.
    Resets,
    /// A database that closes a gap takes over the losses of its source.
    Losses,
}

impl InjectedBug {
    pub const ALL: [Self; 11] = [
        Self::None,
        Self::Hints,
        Self::Raft,
        Self::Watermarks,
        Self::Deletes,
        Self::Purges,
        Self::Ties,
        Self::Identity,
        Self::Clocks,
        Self::Resets,
        Self::Losses,
    ];

    /// A seed that has detected the bug. A change to the replicator may alter its run, which only costs a search.
    pub fn known_seed(self) -> u64 {
        match self {
            Self::Deletes => 15,
            Self::Purges => 28,
            Self::Ties => 29,
            Self::Clocks => 2,
            Self::Identity => 3,
            _ => 0,
        }
    }
}

/// One out of this many writes is lost.
const LOSS_PERIOD: u64 = 4;

/// The hint log of a node.
pub struct SimulatedHintStore {
    inner: RwLock<MemoryHintStore>,
    drops_writes: bool,
    write_count: AtomicU64,
}

impl SimulatedHintStore {
    pub fn new(bug: InjectedBug) -> Self {
        Self {
            inner: RwLock::default(),
            drops_writes: bug == InjectedBug::Hints,
            write_count: AtomicU64::new(0),
        }
    }

    /// Replaces the disk with an empty one.
    pub fn wipe(&self) {
        *self.inner.write() = MemoryHintStore::default();
    }

    pub fn image(&self) -> MemoryHintStore {
        let (disk, image) = (self.inner.read(), MemoryHintStore::default());
        for hinted in disk.wals().unwrap() {
            let frames = disk.read(hinted.wal_id, 0, usize::MAX).unwrap();
            image.append(hinted.wal_id, hinted.range, &frames).unwrap();
        }
        image
    }

    pub fn reset_to(&self, image: MemoryHintStore) {
        *self.inner.write() = image;
    }
}

impl HintStore for SimulatedHintStore {
    fn wals(&self) -> Result<Vec<HintedWal>, HintError> {
        self.inner.read().wals()
    }

    fn append(&self, wal_id: WalId, range: HintRange, frames: &[Frame]) -> Result<(), HintError> {
        let write_index = self.write_count.fetch_add(1, Ordering::Relaxed);
        let frames = if self.drops_writes && write_index % LOSS_PERIOD == 1 {
            &[]
        } else {
            frames
        };
        self.inner.read().append(wal_id, range, frames)
    }

    fn read(&self, wal_id: WalId, after: u64, max_bytes: usize) -> Result<Vec<Frame>, HintError> {
        self.inner.read().read(wal_id, after, max_bytes)
    }

    fn truncate(&self, wal_id: WalId, through: u64, remove_all: bool) -> Result<(), HintError> {
        self.inner.read().truncate(wal_id, through, remove_all)
    }

    fn size_bytes(&self) -> u64 {
        self.inner.read().size_bytes()
    }
}

/// A Raft disk that keeps two copies of its content: what the process sees, and what would survive a crash.
pub struct SimulatedRaftDisk {
    visible: RwLock<MemoryDisk>,
    durable: RwLock<MemoryDisk>,
    drops_writes: bool,
    write_count: AtomicU64,
}

impl SimulatedRaftDisk {
    pub fn new(bug: InjectedBug) -> Self {
        Self {
            visible: RwLock::default(),
            durable: RwLock::default(),
            drops_writes: bug == InjectedBug::Raft,
            write_count: AtomicU64::new(0),
        }
    }

    /// Drops the content that did not survive the crash of the process.
    pub fn restart(&self) {
        *self.visible.write() = self.image();
    }

    /// A copy of the content that would survive a crash.
    pub fn image(&self) -> MemoryDisk {
        let image = MemoryDisk::default();
        let puts = self.durable.read().scan(&[], &[0xff; 17]).unwrap();
        let batch = DiskBatch {
            puts,
            delete_range: None,
        };
        image.write(batch).unwrap();
        image
    }

    pub fn reset_to(&self, image: MemoryDisk) {
        *self.durable.write() = image;
    }

    /// Replaces the disk with an empty one.
    pub fn wipe(&self) {
        *self.durable.write() = MemoryDisk::default();
    }
}

impl RaftDisk for SimulatedRaftDisk {
    fn write(&self, batch: DiskBatch) -> io::Result<()> {
        let write_index = self.write_count.fetch_add(1, Ordering::Relaxed);
        if !self.drops_writes || write_index % LOSS_PERIOD != 1 {
            let (puts, delete_range) = (batch.puts.clone(), batch.delete_range.clone());
            self.durable
                .read()
                .write(DiskBatch { puts, delete_range })?;
        }
        self.visible.read().write(batch)
    }

    fn get(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        self.visible.read().get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> io::Result<Vec<KeyValue>> {
        self.visible.read().scan(from, to)
    }

    fn last(&self, from: &[u8], to: &[u8]) -> io::Result<Option<KeyValue>> {
        self.visible.read().last(from, to)
    }
}
