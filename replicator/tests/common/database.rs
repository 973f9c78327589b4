//! A model of a database as replicators see it: a WAL, watermarks, and a schema that is a list of strings.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicU32, AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use proto::entry::{EntryHeader, EntryKind};
use proto::frame::{self, header};
use proto::member::MemberState;
use proto::v1::change::Kind as ChangeKind;
use proto::v1::log_entry::Payload;
use proto::v1::*;
use proto::{ErrorCode, NodeId, WalId};
use replicator::clock::SystemClock;
use tokio::sync::watch;

use super::clock::DatabaseClock;
use super::losses::Losses;
use super::points::{self, PointKey, PointStore, Tombstone, VersionedValue};

type Origin = (u32, u64);

/// The state on disk, which survives a stop.
#[derive(Debug, Default, Clone, PartialEq)]
pub struct DiskState {
    pub local_entries: Vec<(u64, Bytes)>,
    pub truncated_through: u64,
    /// The entries up to this one are in files.
    pub flushed: u64,
    pub last_position: u64,
    pub watermarks: BTreeMap<Origin, u64>,
    pub gaps: BTreeMap<Origin, Vec<(u64, u64)>>,
    /// The positions up to which peers have entries that their origins may never deliver.
    pub undelivered: BTreeMap<Origin, u64>,
    pub stored_positions: BTreeMap<Origin, Vec<u64>>,
    pub applied: Option<RaftPosition>,
    pub membership: Option<Membership>,
    pub membership_position: Option<RaftPosition>,
    pub cluster_id: Bytes,
    pub changes: Vec<String>,
    pub member_list: MemberList,
    pub results: Vec<(Bytes, ApplyResult)>,
    pub is_syncing: bool,
    pub losses: Losses,
    pub points: PointStore,
    /// The newest version that the database has assigned or seen.
    pub max_version: u64,
    /// The version of the last schema change.
    pub schema_version: u64,
    /// When the first database was created; 0 if there is none. Copies of one schema have the same time.
    pub schema_since_ms: u64,
    pub fence: Option<Fence>,
}

/// A copy of the disks, with their ids.
pub struct DatabaseImage(DiskState, u64, u64);

/// Records events across all databases, for checking invariants.
#[derive(Debug, Default)]
pub struct ClusterObserver {
    /// The applied entries of the Raft log, by index: term and content.
    pub applied_entries: Mutex<BTreeMap<u64, (u64, String)>>,
    /// All deletes so far.
    pub deletes: Mutex<Vec<Tombstone>>,
    /// If true, a second cluster may be founded, which has a Raft log of its own.
    pub allows_split: bool,
}

/// A model of a database. Clones share its state.
#[derive(Clone)]
pub struct DatabaseModel {
    pub node_id: u32,
    wal_id: Arc<AtomicU64>,
    catalog_id: Arc<AtomicU64>,
    pub disk: Arc<Mutex<DiskState>>,
    pub progress: Arc<Mutex<ProgressUpdate>>,
    /// The status with which `/write` rejects requests; 0 if it accepts them.
    pub reject_status: Arc<AtomicU16>,
    pub requests: Arc<AtomicU64>,
    /// Changes when the database starts, or finds that it lacks points.
    pub syncing_round: Arc<AtomicU64>,
    /// The highest protocol number that it knows. It knows the one before that too.
    pub protocol: Arc<AtomicU32>,
    pub(super) wal_end: watch::Sender<u64>,
    /// If set, the model also reports its gaps and lets anti-entropy close them.
    pub observer: Option<Arc<ClusterObserver>>,
    /// If true, the model acknowledges every fourth request without storing its entries.
    pub drops_writes: bool,
    /// If true, the model takes over a peer's losses whenever it closes a gap.
    pub always_inherits: bool,
    pub clock: DatabaseClock,
}

impl DatabaseModel {
    pub fn new(node_id: u32) -> Self {
        let node = u64::from(node_id);
        Self {
            node_id,
            wal_id: Arc::new(AtomicU64::new(0x1000 + node)),
            catalog_id: Arc::new(AtomicU64::new(0x2000 + node)),
            disk: Arc::default(),
            progress: Arc::default(),
            reject_status: Arc::default(),
            requests: Arc::default(),
            syncing_round: Arc::default(),
            protocol: Arc::new(AtomicU32::new(proto::protocol::PROTOCOL_VERSIONS.max)),
            wal_end: watch::Sender::new(0),
            observer: None,
            drops_writes: false,
            always_inherits: false,
            clock: DatabaseClock::new(Arc::new(SystemClock)),
        }
    }

    pub fn db_id(&self) -> u64 {
        self.catalog_id.load(Ordering::Relaxed)
    }

    /// The watermark of another node's WAL: the position up to which this database has its entries.
    pub fn watermark(&self, wal_id: u64) -> u64 {
        let disk = self.disk.lock();
        let mut watermarks = disk.watermarks.iter();
        let entry = watermarks.find(|((_, id), _)| *id == wal_id);
        entry.map_or(0, |(_, position)| *position)
    }

    pub fn wal_id(&self) -> u64 {
        self.wal_id.load(Ordering::Relaxed)
    }

    /// Appends `count` entries of `bytes` bytes each, as a client's writes would. Returns the position of the last one.
    pub fn write(&self, count: usize, bytes: usize) -> u64 {
        let mut disk = self.disk.lock();
        for _ in 0..count {
            let position = disk.last_position + 1;
            let payload: Vec<u8> = (0..bytes)
                .map(|index| (index as u64 ^ position) as u8)
                .collect();
            let previous_position = disk
                .local_entries
                .last()
                .map_or(0, |(position, _)| *position);
            let entry = EntryHeader {
                version: (u64::from(u32::MAX) << 40) + position,
                flags: 0,
                kind: EntryKind::Batch,
                origin_node: NodeId(0),
                origin_wal: WalId(0),
                origin_position: 0,
                previous_position,
                schema_index: 0,
                database: "db",
                policy: "rp",
                payload: &payload,
            };
            disk.local_entries.push((position, entry.encode().into()));
            disk.last_position = position;
        }
        let last = disk.last_position;
        drop(disk);
        self.wal_end.send_replace(last);
        last
    }

    /// Appends one entry with points, as a client's write would. Returns its position and the written points.
    pub fn write_points(
        &self,
        points: &[(PointKey, u64)],
    ) -> (u64, Vec<(PointKey, VersionedValue)>) {
        let mut disk = self.disk.lock();
        let version = next_version(&mut disk, self.clock.now_ms());
        let values = points.iter().map(|(key, value)| {
            (
                *key,
                VersionedValue {
                    version,
                    value: *value,
                },
            )
        });
        let values: Vec<(PointKey, VersionedValue)> = values.collect();
        let position = disk.last_position + 1;
        let entry = EntryHeader {
            version,
            flags: 0,
            kind: EntryKind::Batch,
            origin_node: NodeId(0),
            origin_wal: WalId(0),
            origin_position: 0,
            previous_position: disk
                .local_entries
                .last()
                .map_or(0, |(position, _)| *position),
            schema_index: 0,
            database: "db",
            policy: "rp",
            payload: &points::encode(values.iter().copied()),
        };
        disk.local_entries.push((position, entry.encode().into()));
        disk.last_position = position;
        for (key, value) in &values {
            disk.points.put(*key, *value);
        }
        drop(disk);
        self.wal_end.send_replace(position);
        (position, values)
    }

    /// A new version, above all that the database has seen.
    pub fn next_version(&self) -> u64 {
        next_version(&mut self.disk.lock(), self.clock.now_ms())
    }

    /// Loses all disks: the database gets a new catalog and a new WAL.
    pub fn lose_disks(&self) {
        let rule = self.disk.lock().points.rule;
        self.wipe();
        self.disk.lock().points.rule = rule;
        self.wal_id.fetch_add(0x100, Ordering::Relaxed);
    }

    /// Loses the WAL after a flush. The new one begins at the flushed position.
    pub fn lose_wal(&self) {
        let last_position = self.disk.lock().last_position;
        self.truncate(last_position);
        self.wal_id.fetch_add(0x100, Ordering::Relaxed);
    }

    /// Gives the catalog and the WAL new ids, and asks for an initial sync.
    pub fn renew(&self) {
        self.start_syncing(&mut self.disk.lock());
        self.catalog_id.fetch_add(0x100, Ordering::Relaxed);
        self.wal_id.fetch_add(0x100, Ordering::Relaxed);
    }

    pub(super) fn start_syncing(&self, disk: &mut DiskState) {
        disk.is_syncing = true;
        self.syncing_round.fetch_add(1, Ordering::Relaxed);
    }

    pub fn image(&self) -> DatabaseImage {
        DatabaseImage(self.disk.lock().clone(), self.db_id(), self.wal_id())
    }

    /// Goes back to an earlier state of the disks.
    pub fn reset_to(&self, DatabaseImage(disk, db_id, wal_id): DatabaseImage) {
        *self.disk.lock() = disk;
        *self.progress.lock() = ProgressUpdate::default();
        self.catalog_id.store(db_id, Ordering::Relaxed);
        self.wal_id.store(wal_id, Ordering::Relaxed);
    }

    pub fn member_state(&self) -> MemberState {
        let disk = self.disk.lock();
        MemberState::new(
            !disk.cluster_id.is_empty(),
            disk.is_syncing,
            disk.fence.as_ref(),
        )
    }

    /// Loses all data, and gets a new catalog.
    pub fn wipe(&self) {
        *self.disk.lock() = DiskState::default();
        *self.progress.lock() = ProgressUpdate::default();
        self.catalog_id.fetch_add(0x100, Ordering::Relaxed);
    }

    /// Truncates the WAL, whether or not any peer has its entries.
    pub fn truncate(&self, through: u64) {
        let mut disk = self.disk.lock();
        disk.truncated_through = disk.truncated_through.max(through);
        disk.local_entries
            .retain(|(position, _)| *position > through);
    }

    pub fn local_positions(&self) -> Vec<u64> {
        self.disk
            .lock()
            .local_entries
            .iter()
            .map(|(position, _)| *position)
            .collect()
    }

    pub fn stored_positions(&self, wal_id: u64) -> Vec<u64> {
        let disk = self.disk.lock();
        let entry = disk
            .stored_positions
            .iter()
            .find(|((_, id), _)| *id == wal_id);
        entry.map(|(_, stored)| stored.clone()).unwrap_or_default()
    }

    pub fn gaps(&self, wal_id: u64) -> Vec<(u64, u64)> {
        let disk = self.disk.lock();
        let entry = disk.gaps.iter().find(|((_, id), _)| *id == wal_id);
        entry.map(|(_, gaps)| gaps.clone()).unwrap_or_default()
    }

    pub fn changes(&self) -> Vec<String> {
        self.disk.lock().changes.clone()
    }

    pub fn acknowledged(&self) -> u64 {
        let progress = self.progress.lock();
        // Positions in an earlier WAL mean nothing.
        if progress.log_id == self.wal_id() {
            progress.acknowledged
        } else {
            0
        }
    }

    pub(super) fn receive(
        &self,
        headers: &hyper::HeaderMap,
        body: Bytes,
    ) -> Result<u64, (u16, u64)> {
        let header_text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
        let header_number =
            |name: &str| header_text(name).and_then(|value| value.parse::<u64>().ok());
        let bad_request = (400, 0);
        if header_text(header::CLUSTER_SECRET) != Some("s3cret") {
            return Err((403, 0));
        }
        assert_eq!(header_text("content-type"), Some(frame::CONTENT_TYPE));
        assert_eq!(header_text(header::REPLICATED), Some("true"));
        let node = header_number(header::ORIGIN_NODE).ok_or(bad_request)? as u32;
        let wal_id = header_text(header::ORIGIN_WAL)
            .and_then(|text| text.parse::<WalId>().ok())
            .ok_or(bad_request)?;
        let after = header_number(header::AFTER).ok_or(bad_request)?;
        let through = header_number(header::THROUGH).ok_or(bad_request)?;
        let is_compressed = header_text("content-encoding") == Some(frame::ZSTD);
        let frames = frame::decode(body, is_compressed, 64 << 20).map_err(|_| bad_request)?;
        let mut disk = self.disk.lock();
        let cluster_id = disk.cluster_id.iter().map(|byte| format!("{byte:02x}"));
        let cluster_id: String = cluster_id.collect();
        match header_text(header::CLUSTER).unwrap_or_default() {
            // Only entries with points, which tests write under an observer, wait for the cluster's schema.
            _ if cluster_id.is_empty() && self.observer.is_none() => {}
            sender if cluster_id.is_empty() || sender.is_empty() => return Err((503, 0)),
            sender if sender != cluster_id => return Err((403, 0)),
            _ => {}
        }
        let origin = (node, wal_id.0);
        let mut watermark = disk.watermarks.get(&origin).copied().unwrap_or(0);
        if after > watermark {
            if header_text(header::GAP) != Some("true") {
                return Err((409, watermark));
            }
            disk.gaps
                .entry(origin)
                .or_default()
                .push((watermark, after));
            watermark = after;
        }
        let drops_write = self.drops_writes && self.requests.load(Ordering::Relaxed) % 4 == 1;
        for frame in frames {
            let entry = EntryHeader::decode(&frame.entry).map_err(|_| bad_request)?;
            assert!(!entry.is_replicated());
            if frame.position <= watermark || drops_write {
                continue;
            }
            let points = points::decode(entry.payload);
            if !points.is_empty() && entry.version <= disk.points.purged_below {
                // A purged tombstone may have hidden this point.
                let gaps = disk.gaps.entry(origin).or_default();
                gaps.push((frame.position - 1, frame.position));
                continue;
            }
            disk.stored_positions
                .entry(origin)
                .or_default()
                .push(frame.position);
            for (key, value) in points {
                disk.max_version = disk.max_version.max(value.version);
                disk.points.put(key, value);
            }
        }
        watermark = watermark.max(through);
        disk.watermarks.insert(origin, watermark);
        Ok(watermark)
    }

    pub(super) fn apply_entry(&self, entry: &LogEntry) -> ApplyResult {
        let mut disk = self.disk.lock();
        let position = entry.at.unwrap();
        let mut result = ApplyResult {
            index: position.index,
            version: entry.version,
            ..ApplyResult::default()
        };
        if disk
            .applied
            .is_some_and(|applied| applied.index >= position.index)
        {
            return result;
        }
        if let Some(observer) = self.observer.as_ref().filter(|it| !it.allows_split) {
            let content = (position.term, format!("{:?}", entry.payload));
            let mut applied_entries = observer.applied_entries.lock();
            let first_content = applied_entries
                .entry(position.index)
                .or_insert_with(|| content.clone());
            assert_eq!(
                *first_content, content,
                "node {} applied a different entry at index {}",
                self.node_id, position.index
            );
        }
        let expected = disk.applied.map_or(1, |applied| applied.index + 1);
        assert_eq!(position.index, expected, "entry indexes are consecutive");
        disk.applied = Some(position);
        let duplicate = disk.results.iter().find(|(id, _)| *id == entry.request_id);
        if let Some((_, result)) = duplicate
            && !entry.request_id.is_empty()
        {
            return result.clone();
        }
        match entry.payload.clone().unwrap() {
            Payload::Blank(_) => {}
            Payload::Membership(membership) => {
                disk.membership = Some(membership);
                disk.membership_position = Some(position);
            }
            Payload::Change(change) => match change.kind.unwrap() {
                ChangeKind::Delete(delete) => {
                    let version = entry.version.max(disk.schema_version + 1);
                    disk.schema_version = version;
                    disk.max_version = disk.max_version.max(version);
                    result.version = version;
                    let series = match delete.measurements {
                        Some(delete::Measurements::Measurement(name)) => name.parse().unwrap(),
                        _ => 0,
                    };
                    let delete = Tombstone { version, series };
                    disk.points.tombstone(delete);
                    if let Some(observer) = &self.observer {
                        observer.deletes.lock().push(delete);
                    }
                }
                ChangeKind::PurgeTombstones(purge) => disk.points.purge(purge.below),
                ChangeKind::SetClusterId(command) if disk.cluster_id == command.replaces => {
                    disk.cluster_id = command.cluster_id;
                }
                ChangeKind::SetClusterId(_) => {}
                ChangeKind::SetMembers(command) => disk.member_list.update(command),
                ChangeKind::CreateDatabase(command) if disk.changes.contains(&command.name) => {
                    result.code = ErrorCode::SchemaRefused.text().to_string();
                    result.message = "database already exists".into();
                }
                ChangeKind::CreateDatabase(command) => {
                    if disk.schema_since_ms == 0 {
                        disk.schema_since_ms = (entry.version >> 22).max(1);
                    }
                    disk.changes.push(command.name);
                }
                other => disk.changes.push(format!("{other:?}")),
            },
        }
        disk.results
            .push((entry.request_id.clone(), result.clone()));
        result
    }

    pub(super) fn state_response(&self) -> StateResponse {
        let mut disk = self.disk.lock();
        // Like a real database, the model assigns no version before its clock is known to be correct.
        let version = if self.clock.is_time_known() {
            next_version(&mut disk, self.clock.now_ms())
        } else {
            0
        };
        let (watermarks, gaps) = match self.observer {
            Some(_) => watermarks_and_gaps(&disk),
            None => (Vec::new(), Vec::new()),
        };
        StateResponse {
            node_id: self.node_id,
            db_id: self.catalog_id.load(Ordering::Relaxed),
            log_id: self.wal_id(),
            cluster_id: disk.cluster_id.clone(),
            positions: Some(Positions {
                truncated: disk.truncated_through,
                flushed: disk.flushed,
                durable: disk.last_position,
                visible: disk.last_position,
                ..Positions::default()
            }),
            applied: disk.applied,
            membership: disk.membership.clone(),
            membership_at: disk.membership_position,
            member_list: Some(disk.member_list.clone()),
            schema_index: disk.applied.map_or(0, |applied| applied.index),
            syncing: disk.is_syncing || !disk.losses.lost.is_empty(),
            lacks_only_files: !disk.is_syncing,
            syncing_round: self.syncing_round.load(Ordering::Relaxed),
            protocol: self.protocol.load(Ordering::Relaxed),
            min_protocol: self.protocol.load(Ordering::Relaxed).saturating_sub(1),
            shared_through: Some(disk.last_position),
            version,
            purged_below: disk.points.purged_below,
            watermarks,
            gaps,
            fence: disk.fence.clone(),
            schema_since_ms: disk.schema_since_ms,
            has_own_schema: disk.cluster_id.is_empty() && disk.schema_since_ms != 0,
            ..StateResponse::default()
        }
    }
}

fn next_version(disk: &mut DiskState, now_ms: u64) -> u64 {
    // Round the time, so that different nodes occasionally assign equal versions.
    disk.max_version = (disk.max_version + 1).max((now_ms & !63) << 22);
    disk.max_version
}

/// The watermarks of other nodes' WALs, and the gaps in them.
fn watermarks_and_gaps(disk: &DiskState) -> (Vec<Watermark>, Vec<Gap>) {
    let watermarks = disk
        .watermarks
        .iter()
        .map(|((node, wal_id), position)| Watermark {
            origin_node: *node,
            log_id: *wal_id,
            position: *position,
        });
    let gaps = disk.gaps.iter().flat_map(|((node, wal_id), gaps)| {
        gaps.iter().map(|(after, through)| Gap {
            origin_node: *node,
            log_id: *wal_id,
            after: *after,
            through: *through,
        })
    });
    let undelivered = disk.undelivered.iter().map(|(origin, through)| Gap {
        origin_node: origin.0,
        log_id: origin.1,
        after: disk.watermarks.get(origin).copied().unwrap_or(0),
        through: *through,
    });
    let undelivered = undelivered.filter(|gap| gap.after < gap.through);
    (watermarks.collect(), gaps.chain(undelivered).collect())
}
