//! The gRPC service `hyperbytedb.v1.Database`, which the replicator calls.

use std::pin::Pin;
use std::sync::Arc;

use proto::limits::Check;
use proto::v1::database_server::Database;
use proto::v1::{
    ApplyRequest, ApplyResponse, CloseGapsRequest, CloseGapsResponse, DigestsRequest,
    DigestsResponse, FollowItem, FollowRequest, Gap, InstallSnapshotResponse, MemberList,
    MergeRowsResponse, Positions, ProgressResponse, ProgressUpdate, RenewRequest, RenewResponse,
    RowsChunk, RowsRequest, SeriesDigestsRequest, SeriesDigestsResponse, SetSyncingRequest,
    SetSyncingResponse, SnapshotChunk, SnapshotRequest, StateRequest, StateResponse, TablesRequest,
    TablesResponse, Watermark,
};
use storage::Version;
use tokio_stream::Stream;
use tonic::{Request, Response, Status, Streaming};

use super::cluster::Cluster;
use super::convert::{blocking, cluster_id, membership, of_text, raft_position, storage_error};
use super::{anti_entropy, apply, follow, last_runs, progress, snapshot};

/// The format of WAL entries that this version reads and writes.
const ENTRY_FORMAT: u32 = 2;

/// Serves the replicator's calls.
pub struct DatabaseService {
    cluster: Arc<Cluster>,
}

impl DatabaseService {
    #[must_use]
    pub fn new(cluster: Arc<Cluster>) -> Self {
        Self { cluster }
    }
}

impl DatabaseService {
    fn state_response(&self) -> Result<StateResponse, Status> {
        let engine = &self.cluster.engine;
        let applied = engine.applied();
        // All later versions will be above the one requested here, so the clock must be known to be right.
        let knows_time = self.cluster.progress.borrow().knows_time;
        // Read before the position, so that writes in the meantime are above both.
        let written = knows_time.then(|| engine.written());
        let feed = engine.feed_position();
        let (visible, version) = written.unwrap_or((feed.positions.visible, Version::ZERO));
        let identity = engine.identity();
        let watermarks = engine.watermarks();
        let (membership, membership_at) = membership(&applied)?;
        let has_schema =
            engine.with_schema(|schema| !schema.databases.is_empty() || !schema.users.is_empty());
        let gaps = watermarks.iter().flat_map(|held| {
            held.watermark.gaps.iter().map(|gap| Gap {
                origin_node: held.node as u32,
                log_id: held.log,
                after: gap.after,
                through: gap.through,
            })
        });
        Ok(StateResponse {
            node_id: self.cluster.config.node_id,
            db_id: identity.db_id,
            log_id: identity.log_id,
            cluster_id: cluster_id(&applied),
            positions: Some(Positions {
                truncated: feed.positions.truncated,
                acknowledged: feed.acknowledged,
                flushed: feed.positions.flushed,
                durable: feed.positions.durable,
                visible,
            }),
            applied: raft_position(&applied),
            membership,
            membership_at,
            gaps: gaps.collect(),
            watermarks: watermarks
                .iter()
                .map(|held| Watermark {
                    origin_node: held.node as u32,
                    log_id: held.log,
                    position: held.watermark.through,
                })
                .collect(),
            entry_format: ENTRY_FORMAT,
            member_list: Some(of_text::<MemberList>(applied.members.as_deref())?),
            has_own_schema: applied.index == 0 && has_schema,
            schema_index: applied.schema_index,
            last_runs: last_runs::told(&self.cluster),
            syncing: engine.is_syncing(),
            version: version.0,
            purged_below: applied.purged_below.0,
        })
    }
}

type Items<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl Database for DatabaseService {
    type FollowStream = Items<FollowItem>;
    type SnapshotStream = Items<SnapshotChunk>;
    type RowsStream = Items<RowsChunk>;

    async fn state(
        &self,
        _request: Request<StateRequest>,
    ) -> Result<Response<StateResponse>, Status> {
        self.state_response().map(Response::new)
    }

    async fn follow(
        &self,
        request: Request<FollowRequest>,
    ) -> Result<Response<Self::FollowStream>, Status> {
        let items = follow::follow(self.cluster.clone(), request.into_inner())?;
        Ok(Response::new(Box::pin(items)))
    }

    async fn progress(
        &self,
        request: Request<Streaming<ProgressUpdate>>,
    ) -> Result<Response<ProgressResponse>, Status> {
        progress::take(&self.cluster, request.into_inner()).await?;
        Ok(Response::new(ProgressResponse {}))
    }

    async fn apply(
        &self,
        request: Request<ApplyRequest>,
    ) -> Result<Response<ApplyResponse>, Status> {
        let request = request.into_inner();
        request.check().map_err(Status::from)?;
        let cluster = self.cluster.clone();
        let results = blocking(move || apply::apply(&cluster, request)).await?;
        Ok(Response::new(ApplyResponse { results }))
    }

    async fn snapshot(
        &self,
        _request: Request<SnapshotRequest>,
    ) -> Result<Response<Self::SnapshotStream>, Status> {
        let engine = self.cluster.engine.clone();
        let chunks = blocking(move || snapshot::chunks(&engine)).await?;
        Ok(Response::new(Box::pin(tokio_stream::iter(
            chunks.into_iter().map(Ok),
        ))))
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<SnapshotChunk>>,
    ) -> Result<Response<InstallSnapshotResponse>, Status> {
        let snapshot = snapshot::collect(request.into_inner()).await?;
        let engine = self.cluster.engine.clone();
        let applied = blocking(move || {
            engine
                .install_schema(&snapshot)
                .map_err(|error| storage_error(&error))?;
            Ok(raft_position(&engine.applied()))
        })
        .await?;
        Ok(Response::new(InstallSnapshotResponse { applied }))
    }

    async fn tables(
        &self,
        request: Request<TablesRequest>,
    ) -> Result<Response<TablesResponse>, Status> {
        let (engine, request) = (self.cluster.engine.clone(), request.into_inner());
        let tables = blocking(move || anti_entropy::tables(&engine, request)).await?;
        Ok(Response::new(tables))
    }

    async fn digests(
        &self,
        request: Request<DigestsRequest>,
    ) -> Result<Response<DigestsResponse>, Status> {
        let (engine, request) = (self.cluster.engine.clone(), request.into_inner());
        request.check().map_err(Status::from)?;
        let digests = blocking(move || anti_entropy::digests(&engine, request)).await?;
        Ok(Response::new(digests))
    }

    async fn series_digests(
        &self,
        request: Request<SeriesDigestsRequest>,
    ) -> Result<Response<SeriesDigestsResponse>, Status> {
        let (engine, request) = (self.cluster.engine.clone(), request.into_inner());
        let digests = blocking(move || anti_entropy::series_digests(&engine, request)).await?;
        Ok(Response::new(digests))
    }

    async fn rows(
        &self,
        request: Request<RowsRequest>,
    ) -> Result<Response<Self::RowsStream>, Status> {
        let request = request.into_inner();
        request.check().map_err(Status::from)?;
        let rows = anti_entropy::rows(self.cluster.engine.clone(), request)?;
        Ok(Response::new(Box::pin(rows)))
    }

    async fn merge_rows(
        &self,
        request: Request<RowsChunk>,
    ) -> Result<Response<MergeRowsResponse>, Status> {
        let rows = anti_entropy::merge_rows(&self.cluster.engine, request.into_inner()).await?;
        Ok(Response::new(MergeRowsResponse { rows }))
    }

    async fn close_gaps(
        &self,
        request: Request<CloseGapsRequest>,
    ) -> Result<Response<CloseGapsResponse>, Status> {
        let engine = self.cluster.engine.clone();
        anti_entropy::close_gaps(engine, request.into_inner().through).await?;
        Ok(Response::new(CloseGapsResponse {}))
    }

    async fn set_syncing(
        &self,
        request: Request<SetSyncingRequest>,
    ) -> Result<Response<SetSyncingResponse>, Status> {
        let (engine, is_syncing) = (self.cluster.engine.clone(), request.into_inner().syncing);
        let set = move || {
            engine
                .set_syncing(is_syncing)
                .map_err(|error| storage_error(&error))
        };
        blocking(set).await?;
        Ok(Response::new(SetSyncingResponse {}))
    }

    async fn renew(
        &self,
        _request: Request<RenewRequest>,
    ) -> Result<Response<RenewResponse>, Status> {
        let engine = self.cluster.engine.clone();
        blocking(move || engine.renew().map_err(|error| storage_error(&error))).await?;
        // The progress of other nodes refers to the previous WAL.
        self.cluster
            .progress
            .send_modify(|progress| progress.peers.clear());
        tracing::error!(
            "this node's disks were reset to an earlier state: it answers no queries until it has fetched the \
             missing data from other nodes"
        );
        Ok(Response::new(RenewResponse {}))
    }
}
