//! Decodes line protocol and writes the points to the storage engine.

use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Instant;

use auth::{Forbidden, Identity, may_use_policy};
use bytes::Bytes;
use http_server::detach::DetachOnDrop;
use http_server::layers::{Authorizable, BodyReservation, DecodedMemory};
use points::Batch;
use points::columnar::{self, ColumnarError, ColumnarOptions};
use points::excerpt::{MAX_MESSAGE_BYTES, excerpt};
use points::line_protocol::{DecodeOptions, DecodeResult, Precision, decode_with_aliases};
use replication::{Cluster, ConsistencyLevel, Duty};
use storage::{
    Action, Engine, MeasurementNames, MigratedWrite, OldNamePolicy, WriteOrigin, WriteReport,
};
use subscriber::Subscriber;
use tokio::runtime::Handle;
use tower::Service;
use tracing::Instrument;

use super::destination::WriteDestination;
use super::error::{PartialKind, WriteError};
use super::old_names::warn_if_forwarded;
use super::repairs::RepairLog;
use super::time_fields::warn_of_time_fields;
use super::v3::{self, V3Options};
use crate::clients::{LineFault, Problem, Receipt, TimeCheck};
use crate::monitor::{Statistics, metrics};

/// Bodies of at least this size are decoded on blocking threads, not on those that serve connections.
const LARGE_BODY_BYTES: usize = 64 << 10;
/// This many concurrent requests are heavy work even if each is small. Without huge pages, switching between their
/// buffers causes TLB misses.
const MANY_REQUESTS: u64 = 16;

/// A write received over HTTP, with its body decompressed.
#[derive(Debug, Clone)]
pub struct WriteRequest {
    pub identity: Identity,
    /// Where the points come from. Points that an authenticated peer has already accepted are not replicated further.
    pub origin: WriteOrigin,
    /// The [`DELIVERED_BY_HEADER`](subscriber::DELIVERED_BY_HEADER) header: the servers that have already
    /// delivered this write to subscribers.
    pub delivered_by: String,
    pub database: String,
    pub policy: Option<String>,
    pub old_names: OldNamePolicy,
    /// Set for points that a migration copies from its source server.
    pub migrated: Option<MigratedWrite>,
    pub precision: Precision,
    /// The number of nodes that must store the write.
    pub consistency: ConsistencyLevel,
    pub format: BodyFormat,
    pub body: Bytes,
    /// Set for a format whose points may take far more memory than the body.
    pub decoded_memory: Option<DecodedMemory>,
}

/// How a write has ended. One that has failed may still have stored points.
#[derive(Debug)]
#[must_use]
pub struct WriteOutcome {
    pub result: Result<(), WriteError>,
    pub receipt: Receipt,
}

/// The format of a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum BodyFormat {
    #[default]
    LineProtocol,
    /// Line protocol from an export of HyperbyteDB. A node has accepted these points before, so they may have unsigned
    /// integers and, if an admin sends them, lie outside the write window.
    ExportedLines,
    /// Line protocol with the rules of InfluxDB 2.x: it may have unsigned integers, and a line that InfluxDB cannot
    /// parse rejects all.
    LineProtocolV2,
    /// Line protocol with the rules of InfluxDB 3, which include unsigned integers.
    LineProtocolV3(V3Options),
    /// Columns in MessagePack.
    Columns,
    /// Points in MessagePack.
    Rows,
}

impl WriteRequest {
    /// Returns false for points that a server has accepted before, whose times are not this client's doing.
    fn has_new_points(&self) -> bool {
        self.origin == WriteOrigin::Local
            && self.migrated.is_none()
            && self.format != BodyFormat::ExportedLines
    }
}

impl Authorizable for WriteRequest {
    type Rejection = Forbidden;

    fn check(&self) -> Result<(), Forbidden> {
        may_use_policy(
            &self.identity,
            Action::Write,
            &self.database,
            self.policy.as_deref(),
        )
    }
}

/// InfluxDB's consistency levels.
pub struct Consistency;

impl Consistency {
    /// The number of nodes that must store a write of this level before it is acknowledged.
    ///
    /// # Errors
    /// When InfluxDB does not know the level.
    pub fn parse(level: &str) -> Result<ConsistencyLevel, WriteError> {
        match level.to_ascii_lowercase().as_str() {
            "" => Ok(ConsistencyLevel::Configured),
            "any" | "one" => Ok(ConsistencyLevel::One),
            "quorum" => Ok(ConsistencyLevel::Quorum),
            "all" => Ok(ConsistencyLevel::All),
            _ => Err(WriteError::InvalidConsistency),
        }
    }
}

#[derive(Clone)]
pub struct WriteService(Arc<WriteState>);

/// The state shared by all writes.
struct WriteState {
    engine: Arc<Engine>,
    /// `None` for a standalone node.
    cluster: Option<Arc<Cluster>>,
    max_points: usize,
    copied_tag_bytes_max: usize,
    accepts_unsigned: bool,
    subscriber: Subscriber,
    statistics: Arc<Statistics>,
    repairs: RepairLog,
    /// Registered by the first write, by which time the metrics recorder is installed.
    write_metrics: OnceLock<metrics::WriteMetrics>,
}

impl WriteService {
    /// `max_points` limits the points of one request (0 = no limit). `accepts_unsigned` accepts integers such as `42u`.
    /// See [`ColumnarOptions`] for `copied_tag_bytes_max`.
    #[must_use]
    pub fn new(
        engine: Arc<Engine>,
        cluster: Option<Arc<Cluster>>,
        max_points: usize,
        copied_tag_bytes_max: usize,
        accepts_unsigned: bool,
        subscriber: Subscriber,
        statistics: Arc<Statistics>,
    ) -> Self {
        Self(Arc::new(WriteState {
            engine,
            cluster,
            max_points: if max_points == 0 {
                usize::MAX
            } else {
                max_points
            },
            copied_tag_bytes_max,
            accepts_unsigned,
            subscriber,
            statistics,
            repairs: RepairLog::default(),
            write_metrics: OnceLock::new(),
        }))
    }

    /// Returns true if clients may write unsigned integers.
    #[must_use]
    pub fn accepts_unsigned(&self) -> bool {
        self.0.accepts_unsigned
    }

    /// See [`ColumnarOptions`].
    #[must_use]
    pub fn copied_tag_bytes_max(&self) -> usize {
        self.0.copied_tag_bytes_max
    }

    /// Stores points that did not arrive as line protocol.
    ///
    /// # Errors
    /// When the write fails. Points outside the retention policy cause a partial write.
    pub async fn store(
        &self,
        identity: Identity,
        destination: WriteDestination,
        batch: Batch,
    ) -> Result<(), WriteError> {
        self.store_reserved(identity, destination, batch, None)
            .await
    }

    /// Like [`WriteService::store`], and frees the batch's `reservation` as soon as this node has the points. The entries
    /// of peers need the same memory, and a quorum may wait for them.
    ///
    /// # Errors
    /// See [`WriteService::store`].
    pub async fn store_reserved(
        &self,
        identity: Identity,
        destination: WriteDestination,
        batch: Batch,
        reservation: Option<BodyReservation>,
    ) -> Result<(), WriteError> {
        let origin = WriteOrigin::Local;
        let report = self
            .store_batch(identity, destination, batch, origin, reservation)
            .await?;
        check_dropped(&report, 0)
    }

    /// Like [`WriteService::store_reserved`], for points that a node has accepted before. The rules for new points do
    /// not apply to them, and their names are taken literally. Points that have just expired are left out.
    ///
    /// # Errors
    /// When the write fails.
    pub async fn import(
        &self,
        identity: Identity,
        destination: WriteDestination,
        batch: Batch,
        reservation: Option<BodyReservation>,
    ) -> Result<(), WriteError> {
        let origin = WriteOrigin::Imported;
        self.store_batch(identity, destination, batch, origin, reservation)
            .await
            .map(drop)
    }

    async fn store_batch(
        &self,
        identity: Identity,
        mut destination: WriteDestination,
        batch: Batch,
        origin: WriteOrigin,
        reservation: Option<BodyReservation>,
    ) -> Result<WriteReport, WriteError> {
        let state = self.0.clone();
        // A separate task, so that a panic does not take down a caller that stores many batches.
        let task = tokio::spawn(async move {
            let consistency = destination.consistency;
            state.resolve(&identity, &mut destination, origin).await?;
            let report = state
                .write_to_engine(destination, batch, origin, "")
                .await?;
            drop(reservation);
            if let Some(cluster) = &state.cluster {
                cluster.wait_for_nodes(report.position, consistency).await?;
            }
            Ok::<_, WriteError>(report)
        });
        task.await.unwrap_or(Err(WriteError::Interrupted))
    }
}

impl WriteState {
    /// Fetches the schema from the cluster if this node does not know the database or policy, since another node may
    /// have created it.
    async fn ensure_schema_known(
        &self,
        cluster: &Arc<Cluster>,
        database: &str,
        policy: Option<&str>,
    ) -> Result<(), WriteError> {
        cluster.wait_for_cluster_time().await;
        cluster.wait_for_first_catch_up().await;
        let is_known = self.engine.with_schema(|schema| {
            let database = schema.write_target(database, self.engine.now_ns());
            database.is_ok_and(|database| database.policy(policy).is_ok())
        });
        if is_known {
            Ok(())
        } else {
            Ok(cluster.catch_up().await?)
        }
    }

    /// Authorizes a write against the current schema. Returns the renames that apply to its measurements.
    async fn resolve(
        &self,
        identity: &Identity,
        destination: &mut WriteDestination,
        origin: WriteOrigin,
    ) -> Result<Option<MeasurementNames>, WriteError> {
        if let Some(cluster) = &self.cluster {
            let database = &destination.database;
            let policy = destination.policy.as_deref();
            // Boxed, so that it does not enlarge the future that every write allocates.
            let is_known = Box::pin(self.ensure_schema_known(cluster, database, policy)).await;
            // This comes second, so that a node which is just joining has had the time to do so.
            if is_new_to_cluster(origin) {
                cluster.check_duty(Duty::WritePoints)?;
            }
            is_known?;
        }
        let now_ns = self.engine.now_ns();
        self.engine.with_schema(|schema| {
            destination.authorize(identity, schema, now_ns)?;
            // Imports and migrations use their names literally, without forwarding.
            if origin == WriteOrigin::Imported || destination.options.migrated.is_some() {
                return Ok(None);
            }

            if let Ok(database) = schema.write_target(&destination.database, now_ns) {
                warn_if_forwarded(&destination.database, database);
            }
            Ok(destination.measurement_renames(schema, now_ns))
        })
    }

    async fn write_to_engine(
        &self,
        destination: WriteDestination,
        batch: Batch,
        origin: WriteOrigin,
        delivered_by: &str,
    ) -> Result<WriteReport, WriteError> {
        let WriteDestination {
            database,
            policy,
            mut options,
            consistency,
            scheduled,
        } = destination;
        // Only durable entries are replicated, so the write would otherwise wait for the periodic sync.
        if let Some(cluster) = &self.cluster {
            options.force_sync = is_new_to_cluster(origin) && cluster.is_quorum_write(consistency);
        }

        // Only the node that accepted a point delivers it to subscribers. For migrated points, that was the source
        // server.
        let subscribed = match origin {
            WriteOrigin::Local if options.migrated.is_none() => {
                self.subscriber
                    .subscribed_target(&database, policy.as_deref(), delivered_by)
            }
            _ => None,
        };
        let filter = match scheduled {
            Some(result) if subscribed.is_some() => self.subscriber.restore_filter(result)?,
            _ => None,
        };

        let result = self
            .engine
            .write(storage::WriteRequest {
                database,
                policy,
                batch,
                origin,
                return_stored: subscribed.is_some(),
                options,
            })
            .await;
        match result {
            Ok(report) => {
                if let (Some(target), Some(batch)) = (&subscribed, &report.stored) {
                    self.subscriber.publish(target, batch, delivered_by, filter);
                }
                self.statistics.points_written.add(report.rows as u64);
                self.statistics
                    .points_dropped
                    .add(report.rejected.total() as u64);
                Ok(report)
            }
            Err(error) => {
                self.statistics.writes_failed.add(1);
                Err(error.into())
            }
        }
    }

    fn decode(
        &self,
        request: &WriteRequest,
        renames: Option<&MeasurementNames>,
        now_ns: i64,
    ) -> Result<DecodeResult, WriteError> {
        let aliases = |name: &str| renames?.forwarded(name, now_ns).map(str::to_string);
        let default_time_ns = request.precision.truncate(now_ns);
        let columnar_options = ColumnarOptions {
            precision: request.precision,
            default_time_ns,
            max_points: self.max_points,
            copied_tag_bytes_max: self.copied_tag_bytes_max,
            allow_unsigned: self.accepts_unsigned || request.origin == WriteOrigin::Imported,
            allow_stored_names: request.origin == WriteOrigin::Imported,
        };

        let batch = match request.format {
            BodyFormat::LineProtocol | BodyFormat::LineProtocolV2 | BodyFormat::ExportedLines => {
                let options = DecodeOptions {
                    precision: request.precision,
                    default_time_ns,
                    max_points: self.max_points,
                    allow_unsigned: self.accepts_unsigned
                        || request.migrated.is_some()
                        || request.format != BodyFormat::LineProtocol,
                };
                return Ok(decode_with_aliases(&request.body, &options, &aliases));
            }
            BodyFormat::LineProtocolV3(v3_options) => {
                let options = DecodeOptions {
                    precision: request.precision,
                    default_time_ns,
                    max_points: self.max_points,
                    allow_unsigned: true,
                };
                let mut decoded = decode_with_aliases(&request.body, &options, &aliases);
                v3_options.apply(&mut decoded, default_time_ns)?;
                return Ok(decoded);
            }
            BodyFormat::Columns => columnar::decode(&request.body, &columnar_options),
            BodyFormat::Rows => columnar::decode_rows(&request.body, &columnar_options, &aliases),
        };

        let batch = batch.map_err(|error| match error {
            ColumnarError::TooManyPoints(limit) => WriteError::TooManyPoints(limit),
            malformed => WriteError::Parse {
                reason: excerpt(malformed.to_string(), MAX_MESSAGE_BYTES),
                rejected: 1,
            },
        })?;
        Ok(DecodeResult {
            points: batch.rows(),
            batch,
            ..DecodeResult::default()
        })
    }

    async fn write_with_receipt(&self, request: &mut WriteRequest) -> WriteOutcome {
        let mut receipt = Receipt::default();
        let result = self.write(request, &mut receipt).await;
        WriteOutcome { result, receipt }
    }

    async fn write(
        &self,
        request: &mut WriteRequest,
        receipt: &mut Receipt,
    ) -> Result<(), WriteError> {
        self.statistics.write_bytes.add(request.body.len() as u64);
        let database = std::mem::take(&mut request.database);
        let mut destination =
            WriteDestination::new(database, request.policy.take(), request.old_names);
        destination.consistency = request.consistency;
        destination.options.migrated = request.migrated;
        destination.options.ignores_write_window =
            request.format == BodyFormat::ExportedLines && request.identity.is_admin();
        let renames = self
            .resolve(&request.identity, &mut destination, request.origin)
            .await?;

        let now_ns = self.engine.now_ns();
        let decode = || self.decode(request, renames.as_ref(), now_ns);
        let mut decoded = tracing::debug_span!("decode").in_scope(decode)?;
        if decoded.too_many_points {
            return Err(WriteError::TooManyPoints(self.max_points));
        }
        if let Some(error) = decoded.errors.first() {
            receipt.add_problem(Problem::of_line(error, now_ns));
        } else if decoded.dropped.points > 0 {
            receipt.add_problem(Problem::Malformed(LineFault::TimeKey));
        }
        if request.format == BodyFormat::LineProtocolV2 && decoded.fails_in_influxdb {
            return Err(WriteError::Parse {
                reason: decoded.error_text().unwrap_or_default(),
                rejected: decoded.lines,
            });
        }
        if decoded.points == 0 {
            return write_result(request.format, &mut decoded, None);
        }

        let batch = std::mem::take(&mut decoded.batch);
        // The body is reserved already.
        let extra_bytes = || batch.memory_bytes().saturating_sub(request.body.len());
        let reservation = request
            .decoded_memory
            .as_ref()
            .map(|memory| memory.reserve(extra_bytes()))
            .transpose()?;

        let times = if request.has_new_points() {
            TimeCheck::for_batch(&batch, request.precision, now_ns)
        } else {
            TimeCheck::default()
        };
        let is_altered =
            decoded.repaired_lines > 0 || !decoded.time_fields.measurements().is_empty();
        let altered_database = is_altered.then(|| destination.database.clone());
        let report = self
            .write_to_engine(destination, batch, request.origin, &request.delivered_by)
            .await?;
        receipt.add_outcome(report.rows, times, &report.rejected.causes());
        if let Some(database) = altered_database
            && report.rows > 0
        {
            self.repairs
                .record(&database, decoded.repaired_lines, &self.statistics);
            warn_of_time_fields(&database, &decoded.time_fields);
        }

        // The entries of peers need the same memory, and a quorum may wait for them.
        drop(reservation);
        if let Some(cluster) = self.cluster.as_ref()
            && is_new_to_cluster(request.origin)
        {
            cluster
                .wait_for_nodes(report.position, request.consistency)
                .await?;
        }
        write_result(request.format, &mut decoded, Some(&report))
    }
}

/// Returns true if no node of the cluster has the points yet.
fn is_new_to_cluster(origin: WriteOrigin) -> bool {
    matches!(origin, WriteOrigin::Local | WriteOrigin::Imported)
}

/// Returns the result that InfluxDB gives for a decoded write. `stored` is `None` if it has no points. Otherwise an
/// error about points that could not be stored takes precedence over one about lines that could not be parsed.
fn write_result(
    format: BodyFormat,
    decoded: &mut DecodeResult,
    stored: Option<&WriteReport>,
) -> Result<(), WriteError> {
    if matches!(format, BodyFormat::LineProtocolV3(_)) {
        return v3::write_result(decoded, stored);
    }
    let undecoded = decoded.failed_lines + decoded.dropped.points;
    if stored.is_none() && decoded.failed_lines > 0 {
        return Err(WriteError::Parse {
            reason: decoded.error_text().unwrap_or_default(),
            rejected: undecoded,
        });
    }
    let rejected = undecoded + stored.map_or(0, |report| report.rejected.total());
    if decoded.dropped.points > 0 {
        let dropped_by_engine = stored.map_or(0, |report| report.rejected.points);
        return Err(WriteError::Partial {
            kind: PartialKind::Dropped,
            reason: decoded.dropped.reason.clone().unwrap_or_default(),
            dropped: decoded.dropped.points + dropped_by_engine,
            rejected,
            causes: stored.map_or_else(Vec::new, |report| report.rejected.causes()),
        });
    }
    if let Some(report) = stored {
        check_dropped(report, undecoded)?;
    }
    if decoded.failed_lines > 0 {
        return Err(WriteError::Partial {
            kind: PartialKind::Malformed,
            reason: decoded.error_text().unwrap_or_default(),
            dropped: 0,
            rejected,
            causes: Vec::new(),
        });
    }
    Ok(())
}

/// Returns a partial write error if the engine dropped points. `undecoded` counts the lines that never reached it.
fn check_dropped(report: &WriteReport, undecoded: usize) -> Result<(), WriteError> {
    match report.rejected.client_report() {
        None => Ok(()),
        Some((reason, dropped)) => Err(WriteError::Partial {
            kind: match report.rejected.points {
                0 => PartialKind::Expired,
                _ => PartialKind::Dropped,
            },
            reason: reason.to_string(),
            dropped,
            rejected: undecoded + report.rejected.total(),
            causes: report.rejected.causes(),
        }),
    }
}

impl Service<WriteRequest> for WriteService {
    type Response = WriteOutcome;
    type Error = WriteError;
    /// The write continues when its client disconnects.
    type Future = DetachOnDrop<Result<WriteOutcome, WriteError>>;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<Result<(), WriteError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: WriteRequest) -> Self::Future {
        let state = self.0.clone();
        let bytes = request.body.len();
        let started = Instant::now();
        let span = tracing::debug_span!("write", bytes = bytes as i64);
        DetachOnDrop::new(async move {
            if bytes >= LARGE_BODY_BYTES || state.statistics.requests_active.get() >= MANY_REQUESTS
            {
                crate::huge_pages::resume_huge_pages();
            }
            let result = if bytes >= LARGE_BODY_BYTES {
                let runtime = Handle::current();
                let state = state.clone();
                let write = move || {
                    runtime.block_on(state.write_with_receipt(&mut request).instrument(span))
                };
                let task = tokio::task::spawn_blocking(write);
                task.await.map_err(|_| WriteError::Interrupted)
            } else {
                Ok(state
                    .write_with_receipt(&mut request)
                    .instrument(span)
                    .await)
            };
            let write_metrics = state
                .write_metrics
                .get_or_init(metrics::WriteMetrics::register);
            write_metrics.record(bytes, started.elapsed());
            result
        })
    }
}
