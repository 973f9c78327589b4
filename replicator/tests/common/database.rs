//! A model of a database as replicators see it: a WAL, watermarks, and a schema that is a list of strings.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicU64, Ordering};

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::{Request as HttpRequest, Response as HttpResponse};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use hyper_util::service::TowerToHyperService;
use parking_lot::Mutex;
use prost::Message;
use proto::config::DATABASE_SOCKET;
use proto::entry::{EntryHeader, EntryKind};
use proto::frame::{self, header};
use proto::limits::CheckLimits;
use proto::v1::change::Kind as ChangeKind;
use proto::v1::database_server::{Database, DatabaseServer};
use proto::v1::follow_item::Item;
use proto::v1::log_entry::Payload;
use proto::v1::*;
use proto::{ClusterError, ErrorCode, NodeId, WalId};
use replicator::clock::SystemClock;
use replicator::config::Config;
use replicator::sockets::{Listener, Sockets};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_stream::Stream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::clock::DatabaseClock;
use super::points::{self, PointKey, PointStore, Tombstone, VersionedValue};

type Origin = (u32, u64);

/// The state on disk, which survives a stop.
#[derive(Debug, Default, Clone, PartialEq)]
pub struct DiskState {
    pub local_entries: Vec<(u64, Bytes)>,
    pub truncated_through: u64,
    pub last_position: u64,
    pub watermarks: BTreeMap<Origin, u64>,
    pub gaps: BTreeMap<Origin, Vec<(u64, u64)>>,
    pub stored_positions: BTreeMap<Origin, Vec<u64>>,
    pub applied: Option<RaftPosition>,
    pub membership: Option<Membership>,
    pub membership_position: Option<RaftPosition>,
    pub cluster_id: Bytes,
    pub changes: Vec<String>,
    pub member_list: MemberList,
    pub results: Vec<(Bytes, ApplyResult)>,
    pub is_syncing: bool,
    pub points: PointStore,
    /// The newest version that the database has assigned or seen.
    pub max_version: u64,
    /// The version of the last schema change.
    pub schema_version: u64,
}

/// Records events across all databases, for checking invariants.
#[derive(Debug, Default)]
pub struct ClusterObserver {
    /// The applied entries of the Raft log, by index: term and content.
    pub applied_entries: Mutex<BTreeMap<u64, (u64, String)>>,
    /// All deletes so far.
    pub deletes: Mutex<Vec<Tombstone>>,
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
    wal_end: watch::Sender<u64>,
    /// If set, the model also reports its gaps and lets anti-entropy close them.
    pub observer: Option<Arc<ClusterObserver>>,
    /// If true, the model acknowledges every fourth request without storing its entries.
    pub drops_writes: bool,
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
            wal_end: watch::Sender::new(0),
            observer: None,
            drops_writes: false,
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

    /// Loses all data, and gets a new catalog.
    pub fn wipe(&self) {
        *self.disk.lock() = DiskState::default();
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
        self.progress.lock().acknowledged
    }

    fn receive(&self, headers: &hyper::HeaderMap, body: Bytes) -> Result<u64, (u16, u64)> {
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

    fn apply_entry(&self, entry: &LogEntry) -> ApplyResult {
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
        if let Some(observer) = &self.observer {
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
                ChangeKind::SetClusterId(command) if disk.cluster_id.is_empty() => {
                    disk.cluster_id = command.cluster_id;
                }
                ChangeKind::SetClusterId(_) => {}
                ChangeKind::SetMembers(command) => {
                    for added in command.add {
                        disk.member_list
                            .removed
                            .retain(|member| member.cluster_addr != added.cluster_addr);
                        disk.member_list.added.push(added);
                    }
                    for removed in command.remove {
                        disk.member_list
                            .added
                            .retain(|member| member.cluster_addr != removed.cluster_addr);
                        disk.member_list.removed.push(removed);
                    }
                }
                ChangeKind::CreateDatabase(command) if disk.changes.contains(&command.name) => {
                    result.code = ErrorCode::SchemaRefused.text().to_string();
                    result.message = "database already exists".into();
                }
                ChangeKind::CreateDatabase(command) => disk.changes.push(command.name),
                other => disk.changes.push(format!("{other:?}")),
            },
        }
        disk.results
            .push((entry.request_id.clone(), result.clone()));
        result
    }

    fn state_response(&self) -> StateResponse {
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
                durable: disk.last_position,
                visible: disk.last_position,
                ..Positions::default()
            }),
            applied: disk.applied,
            membership: disk.membership.clone(),
            membership_at: disk.membership_position,
            member_list: Some(disk.member_list.clone()),
            entry_format: 2,
            schema_index: disk.applied.map_or(0, |applied| applied.index),
            syncing: disk.is_syncing,
            version,
            purged_below: disk.points.purged_below,
            watermarks,
            gaps,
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
    (watermarks.collect(), gaps.collect())
}

/// A running database.
pub struct ModelServer {
    tasks: JoinSet<()>,
    socket: Option<std::path::PathBuf>,
}

/// Listens on a socket file, or on the configured address.
async fn listen_local(
    config: &Config,
    sockets: &dyn Sockets,
) -> (Box<dyn Listener>, Option<std::path::PathBuf>) {
    let address = &config.cluster.database_grpc_addr;
    if !address.is_empty() {
        return (sockets.listen(address).await.unwrap(), None);
    }
    let socket = std::path::PathBuf::from(config.cluster.socket_path(DATABASE_SOCKET));
    let listener = replicator::server::bind_unix(&socket).unwrap();
    (Box::new(listener), Some(socket))
}

impl ModelServer {
    pub async fn start(config: &Config, model: DatabaseModel, sockets: &dyn Sockets) -> Self {
        model.clock.restart();
        let (local_listener, socket) = listen_local(config, sockets).await;
        let http_listener = sockets.listen(&config.cluster.cluster_addr).await.unwrap();
        let mut tasks = JoinSet::new();
        let grpc_model = model.clone();
        tasks.spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                let (stream, _) = local_listener.accept().await.unwrap();
                let service = DatabaseServer::new(ModelService(grpc_model.clone()))
                    .max_decoding_message_size(64 << 20);
                let service = TowerToHyperService::new(service);
                connections.spawn(async move {
                    let builder = auto::Builder::new(TokioExecutor::new());
                    let _ended = builder
                        .serve_connection(TokioIo::new(stream), service)
                        .await;
                });
            }
        });
        let replicator_addr = config.cluster.replicator_address();
        tasks.spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                let (stream, _) = http_listener.accept().await.unwrap();
                let (model, addr) = (model.clone(), replicator_addr.clone());
                let service = hyper::service::service_fn(move |request| {
                    let (model, addr) = (model.clone(), addr.clone());
                    async move {
                        Ok::<_, std::convert::Infallible>(handle_http(&model, &addr, request).await)
                    }
                });
                connections.spawn(async move {
                    let builder = auto::Builder::new(TokioExecutor::new());
                    let _ended = builder
                        .serve_connection(TokioIo::new(stream), service)
                        .await;
                });
            }
        });
        Self { tasks, socket }
    }

    pub async fn stop(mut self) {
        self.tasks.shutdown().await;
        if let Some(socket) = self.socket {
            std::fs::remove_file(socket).unwrap();
        }
    }
}

async fn handle_http(
    model: &DatabaseModel,
    replicator_addr: &str,
    request: HttpRequest<Incoming>,
) -> HttpResponse<Full<Bytes>> {
    let (head, body) = request.into_parts();
    if head.uri.path() == "/cluster/nodes" {
        let body =
            format!(r#"{{"nodes":[{{"self":true,"replicator_addr":"{replicator_addr}"}}]}}"#);
        return HttpResponse::new(Full::new(body.into()));
    }
    let body = body.collect().await.unwrap().to_bytes();
    model.requests.fetch_add(1, Ordering::Relaxed);
    let outcome = match model.reject_status.load(Ordering::Relaxed) {
        0 => model.receive(&head.headers, body),
        status => Err((status, 0)),
    };
    let (status, watermark) = match outcome {
        Ok(watermark) => (204, watermark),
        Err(rejection) => rejection,
    };
    let mut builder = HttpResponse::builder().status(status);
    if status == 204 || status == 409 {
        builder = builder.header(header::WATERMARK, watermark);
    }
    builder.body(Full::default()).unwrap()
}

/// Encodes the part of a snapshot other than the list of changes: the cluster id, the version below which tombstones
/// are purged, and the deletes. `RemovedMember` is used only as a container for them.
fn encode_snapshot_state(disk: &DiskState) -> Vec<RemovedMember> {
    let id = disk.cluster_id.iter().map(|byte| format!("{byte:02x}"));
    let id = RemovedMember {
        cluster_addr: id.collect(),
        ..RemovedMember::default()
    };
    let versions = RemovedMember {
        raft_id: disk.points.purged_below,
        db_id: disk.schema_version,
        ..RemovedMember::default()
    };
    let deletes = disk.points.tombstones.iter().map(|delete| RemovedMember {
        raft_id: delete.version,
        db_id: u64::from(delete.series),
        ..RemovedMember::default()
    });
    [id, versions].into_iter().chain(deletes).collect()
}

fn install_snapshot_state(disk: &mut DiskState, removed: &[RemovedMember]) {
    disk.schema_version = removed[0].db_id;
    for delete in &removed[1..] {
        let delete = Tombstone {
            version: delete.raft_id,
            series: delete.db_id as u8,
        };
        if !disk.points.tombstones.contains(&delete) {
            disk.points.tombstone(delete);
        }
    }
    disk.points.purge(removed[0].raft_id);
}

struct ModelService(DatabaseModel);

type ResponseStream<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl Database for ModelService {
    type FollowStream = ResponseStream<FollowItem>;
    type SnapshotStream = ResponseStream<SnapshotChunk>;
    type RowsStream = ResponseStream<RowsChunk>;

    async fn tables(&self, _: Request<TablesRequest>) -> Result<Response<TablesResponse>, Status> {
        let id = TableId {
            database: "db".into(),
            policy: "rp".into(),
            measurement: "m".into(),
        };
        let has_points = !self.0.disk.lock().points.values.is_empty();
        let table = ComparedTable {
            id: Some(id),
            ..ComparedTable::default()
        };
        Ok(Response::new(TablesResponse {
            schema_index: self.0.state_response().schema_index,
            tables: has_points.then_some(table).into_iter().collect(),
        }))
    }

    async fn digests(
        &self,
        request: Request<DigestsRequest>,
    ) -> Result<Response<DigestsResponse>, Status> {
        let schema_index = self.0.state_response().schema_index;
        let disk = self.0.disk.lock();
        let scopes = request.into_inner().scopes;
        let cells = scopes.iter().map(|scope| disk.points.cells(scope));
        Ok(Response::new(DigestsResponse {
            schema_index,
            cells: cells.collect(),
        }))
    }

    async fn series_digests(
        &self,
        _: Request<SeriesDigestsRequest>,
    ) -> Result<Response<SeriesDigestsResponse>, Status> {
        Ok(Response::new(SeriesDigestsResponse::default()))
    }

    async fn rows(
        &self,
        request: Request<RowsRequest>,
    ) -> Result<Response<Self::RowsStream>, Status> {
        let request = request.into_inner();
        let schema_index = self.0.state_response().schema_index;
        let disk = self.0.disk.lock();
        let payload = disk
            .points
            .encode_hours((request.from_hour, request.to_hour));
        let chunk = RowsChunk {
            entries: vec![payload.into()],
            schema_index,
            purged_below: disk.points.purged_below,
        };
        Ok(Response::new(Box::pin(tokio_stream::iter([Ok(chunk)]))))
    }

    async fn merge_rows(
        &self,
        request: Request<RowsChunk>,
    ) -> Result<Response<MergeRowsResponse>, Status> {
        let chunk = request.into_inner();
        let mut disk = self.0.disk.lock();
        if chunk.purged_below < disk.points.purged_below {
            let message = "a tombstone that may cover these rows was purged";
            return Err(ClusterError::new(ErrorCode::NotReady, message).into());
        }
        let mut rows = 0;
        for (key, value) in chunk.entries.iter().flat_map(|entry| points::decode(entry)) {
            disk.max_version = disk.max_version.max(value.version);
            disk.points.put(key, value);
            rows += 1;
        }
        Ok(Response::new(MergeRowsResponse { rows }))
    }

    async fn close_gaps(
        &self,
        request: Request<CloseGapsRequest>,
    ) -> Result<Response<CloseGapsResponse>, Status> {
        if self.0.observer.is_none() {
            // Leave the gaps open, because tests without an observer inspect them afterwards.
            return Err(Status::unimplemented("gaps stay"));
        }
        let mut disk = self.0.disk.lock();
        for watermark in request.into_inner().through {
            let origin = (watermark.origin_node, watermark.log_id);
            let gaps = disk.gaps.entry(origin).or_default();
            gaps.retain(|(_, end)| *end > watermark.position);
        }
        disk.gaps.retain(|_, gaps| !gaps.is_empty());
        Ok(Response::new(CloseGapsResponse {}))
    }

    async fn set_syncing(
        &self,
        request: Request<SetSyncingRequest>,
    ) -> Result<Response<SetSyncingResponse>, Status> {
        self.0.disk.lock().is_syncing = request.into_inner().syncing;
        Ok(Response::new(SetSyncingResponse {}))
    }

    async fn renew(&self, _: Request<RenewRequest>) -> Result<Response<RenewResponse>, Status> {
        self.0.disk.lock().is_syncing = true;
        self.0.catalog_id.fetch_add(0x100, Ordering::Relaxed);
        self.0.wal_id.fetch_add(0x100, Ordering::Relaxed);
        Ok(Response::new(RenewResponse {}))
    }

    async fn state(&self, _: Request<StateRequest>) -> Result<Response<StateResponse>, Status> {
        Ok(Response::new(self.0.state_response()))
    }

    async fn follow(
        &self,
        request: Request<FollowRequest>,
    ) -> Result<Response<Self::FollowStream>, Status> {
        let request = request.into_inner();
        if request.log_id != self.0.wal_id() {
            return Err(ClusterError::new(ErrorCode::OtherLog, "WAL id mismatch").into());
        }
        let (items, receiver) = mpsc::channel(4);
        let model = self.0.clone();
        tokio::spawn(async move {
            let mut wal_end = model.wal_end.subscribe();
            let mut after = request.after;
            loop {
                wal_end.mark_unchanged();
                let wal_read = {
                    let disk = model.disk.lock();
                    let later_entries = disk
                        .local_entries
                        .iter()
                        .filter(|(position, _)| *position > after);
                    let entries: Vec<_> = later_entries.take(100).cloned().collect();
                    (disk.truncated_through, entries)
                };
                if wal_read.0 > after {
                    let gap = FollowGap {
                        after,
                        through: wal_read.0,
                    };
                    after = wal_read.0;
                    let item = FollowItem {
                        item: Some(Item::Gap(gap)),
                    };
                    if items.send(Ok(item)).await.is_err() {
                        return;
                    }
                    continue;
                }
                let Some((last, _)) = wal_read.1.last() else {
                    tokio::select! {
                        changed = wal_end.changed() => if changed.is_err() { return },
                        () = items.closed() => return,
                    }
                    continue;
                };
                after = *last;
                let entries = wal_read
                    .1
                    .into_iter()
                    .map(|(position, data)| Entry { position, data });
                let entries = Entries {
                    entries: entries.collect(),
                };
                let item = FollowItem {
                    item: Some(Item::Entries(entries)),
                };
                if items.send(Ok(item)).await.is_err() {
                    return;
                }
            }
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(receiver))))
    }

    async fn progress(
        &self,
        request: Request<Streaming<ProgressUpdate>>,
    ) -> Result<Response<ProgressResponse>, Status> {
        let mut updates = request.into_inner();
        while let Some(update) = updates.message().await? {
            update.check()?;
            if let Some(clock) = update.clock {
                self.0.clock.set_cluster_time(clock);
            }
            *self.0.progress.lock() = update;
        }
        Ok(Response::new(ProgressResponse {}))
    }

    async fn apply(
        &self,
        request: Request<ApplyRequest>,
    ) -> Result<Response<ApplyResponse>, Status> {
        let request = request.into_inner();
        request.check()?;
        let results = request
            .entries
            .iter()
            .map(|entry| self.0.apply_entry(entry))
            .collect();
        Ok(Response::new(ApplyResponse { results }))
    }

    async fn snapshot(
        &self,
        _: Request<SnapshotRequest>,
    ) -> Result<Response<Self::SnapshotStream>, Status> {
        let disk = self.0.disk.lock().clone();
        let content = MemberList {
            added: disk
                .changes
                .iter()
                .map(|change| ListedMember {
                    node_id: 0,
                    cluster_addr: change.clone(),
                })
                .collect(),
            removed: encode_snapshot_state(&disk),
        };
        let data = content.encode_to_vec();
        let header = SnapshotHeader {
            applied: disk.applied,
            membership: disk.membership,
            membership_at: disk.membership_position,
            bytes: data.len() as u64,
        };
        let chunks = [
            SnapshotChunk {
                header: Some(header),
                data: Bytes::new(),
            },
            SnapshotChunk {
                header: None,
                data: data.into(),
            },
        ];
        Ok(Response::new(Box::pin(tokio_stream::iter(chunks.map(Ok)))))
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<SnapshotChunk>>,
    ) -> Result<Response<InstallSnapshotResponse>, Status> {
        let mut chunks = request.into_inner();
        let mut header = None;
        let mut data = Vec::new();
        while let Some(chunk) = chunks.message().await? {
            header = header.or(chunk.header);
            data.extend_from_slice(&chunk.data);
        }
        let header = header.unwrap();
        assert_eq!(header.bytes, data.len() as u64);
        let content = MemberList::decode(data.as_slice()).unwrap();
        let mut disk = self.0.disk.lock();
        disk.changes = content
            .added
            .into_iter()
            .map(|member| member.cluster_addr)
            .collect();
        let text = &content.removed[0].cluster_addr;
        let byte = |offset: usize| u8::from_str_radix(&text[offset..offset + 2], 16).unwrap();
        disk.cluster_id = (0..text.len())
            .step_by(2)
            .map(byte)
            .collect::<Vec<_>>()
            .into();
        install_snapshot_state(&mut disk, &content.removed[1..]);
        disk.applied = header.applied;
        disk.membership = header.membership;
        disk.membership_position = header.membership_at;
        Ok(Response::new(InstallSnapshotResponse {
            applied: disk.applied,
        }))
    }
}
