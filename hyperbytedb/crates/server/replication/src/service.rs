//! The gRPC service `hyperbytedb.v1.Database`, which the replicator calls.

use std::pin::Pin;
use std::sync::Arc;

use proto::limits::CheckLimits;
use proto::protocol::PROTOCOL_VERSIONS;
use proto::v1::database_server::Database;
use proto::v1::{
    AcceptedLosses, ApplyRequest, ApplyResponse, ClearLossesRequest, CloseGapsRequest,
    CloseGapsResponse, DigestsRequest, DigestsResponse, FollowItem, FollowRequest, Gap,
    InstallSnapshotResponse, MemberList, MergeRowsResponse, OpenGapsRequest, OpenGapsResponse,
    Positions, ProgressResponse, ProgressUpdate, RenewRequest, RenewResponse, RowsChunk,
    RowsRequest, SeriesDigestsRequest, SeriesDigestsResponse, SetFenceRequest, SetFenceResponse,
    SetSyncingRequest, SetSyncingResponse, SettleLossesRequest, SettleLossesResponse,
    SnapshotChunk, SnapshotRequest, StateRequest, StateResponse, TablesRequest, TablesResponse,
    Watermark,
};
use storage::{Engine, Version};
use tokio_stream::Stream;
use tonic::{Request, Response, Status, Streaming};

use super::cluster::Cluster;
use super::convert::{
    cluster_id, decode_from_catalog, encode_for_catalog, membership, raft_position, run_blocking,
    storage_status,
};
use super::member::decode_fence;
use super::{anti_entropy, apply, follow, last_runs, progress, snapshot};

/// Serves the replicator's calls.
pub struct DatabaseService {
    cluster: Arc<Cluster>,
}

impl DatabaseService {
    #[must_use]
    pub fn new(cluster: Arc<Cluster>) -> Self {
        Self { cluster }
    }

    async fn change_engine(
        &self,
        change: impl FnOnce(&Engine) -> storage::Result<()> + Send + 'static,
    ) -> Result<(), Status> {
        let engine = self.cluster.engine.clone();
        run_blocking(move || change(&engine).map_err(|error| storage_status(&error))).await
    }

    fn state_response(&self) -> Result<StateResponse, Status> {
        let engine = &self.cluster.engine;
        let applied = engine.last_applied();

        // Every later write gets a higher version than the one taken here, so take one only after the clock has been
        // synchronized.
        let has_cluster_time = self.cluster.progress.borrow().has_cluster_time;
        // With streams, a promise outlasts restarts. Without a majority, the cluster time may be just this node's wrong
        // clock, and no cursor could move anyway. The earlier promises still hold.
        let has_streams = engine.with_schema(|schema| schema.streams().next().is_some());
        let may_promise = has_cluster_time && (!has_streams || self.cluster.reaches_majority());

        // Read this before the WAL position, so that any concurrent write has both a higher position and a higher
        // version than those reported.
        let write_position = may_promise.then(|| engine.promise_write_position());
        let wal_state = engine.replication_position();
        let (visible, version) =
            write_position.unwrap_or((wal_state.positions.visible, Version::ZERO));

        let identity = engine.identity();
        let watermarks = engine.watermarks();
        let (membership, membership_at) = membership(&applied)?;
        let oldest_creation = engine.with_schema(|schema| {
            let databases = schema.databases.values().map(|database| database.created);
            databases
                .chain(schema.users.iter().map(|user| user.created))
                .min()
        });
        let syncing_round = engine.syncing_round();
        let facts = engine.member_facts();
        let purged_below = engine.purged_below();

        let gaps = engine.gaps().into_iter().map(|(origin, gap)| Gap {
            origin_node: origin.node as u32,
            log_id: origin.wal_id.0,
            after: gap.after,
            through: gap.through,
        });

        Ok(StateResponse {
            node_id: self.cluster.config.node_id,
            db_id: identity.catalog_id.0,
            log_id: identity.wal_id.0,
            cluster_id: cluster_id(&applied),
            positions: Some(Positions {
                truncated: wal_state.positions.truncated,
                acknowledged: wal_state.acknowledged,
                flushed: wal_state.positions.flushed,
                durable: wal_state.positions.durable,
                visible,
            }),
            applied: raft_position(&applied),
            membership,
            membership_at,
            gaps: gaps.collect(),
            watermarks: watermarks
                .iter()
                .map(|origin| Watermark {
                    origin_node: origin.node as u32,
                    log_id: origin.wal_id.0,
                    position: origin.watermark.through,
                })
                .collect(),
            member_list: Some(decode_from_catalog::<MemberList>(
                applied.members.as_deref(),
            )?),
            has_own_schema: applied.cluster_id.is_none() && oldest_creation.is_some(),
            is_open: self.cluster.is_open,
            requires_credentials: self.cluster.requires_credentials && engine.is_secured(),
            schema_index: applied.schema_index,
            last_runs: last_runs::collect(&self.cluster),
            syncing: engine.is_syncing(),
            version: version.0,
            purged_below: purged_below.map_err(|error| storage_status(&error))?.0,
            fence: facts.as_ref().and_then(decode_fence),
            syncing_round,
            schema_since_ms: oldest_creation.map_or(0, |version| version.millis().max(1)),
            runs_settled_ns: engine.runs_settled_ns(),
            lacks_only_files: facts.is_some_and(|facts| !facts.is_in_initial_sync),
            shared_through: Some(self.cluster.shared_through()),
            protocol: PROTOCOL_VERSIONS.max,
            min_protocol: PROTOCOL_VERSIONS.min,
            is_secured: engine.is_secured(),
            release: env!("CARGO_PKG_VERSION").to_string(),
        })
    }
}

type ResponseStream<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl Database for DatabaseService {
    type FollowStream = ResponseStream<FollowItem>;
    type SnapshotStream = ResponseStream<SnapshotChunk>;
    type RowsStream = ResponseStream<RowsChunk>;

    async fn state(
        &self,
        _request: Request<StateRequest>,
    ) -> Result<Response<StateResponse>, Status> {
        let service = Self::new(self.cluster.clone());
        let state = run_blocking(move || service.state_response()).await?;
        Ok(Response::new(state))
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
        progress::receive_updates(&self.cluster, request.into_inner()).await?;
        Ok(Response::new(ProgressResponse {}))
    }

    async fn apply(
        &self,
        request: Request<ApplyRequest>,
    ) -> Result<Response<ApplyResponse>, Status> {
        let request = request.into_inner();
        request.check().map_err(Status::from)?;
        let cluster = self.cluster.clone();
        let results = run_blocking(move || apply::apply(&cluster, request)).await?;
        Ok(Response::new(ApplyResponse { results }))
    }

    async fn snapshot(
        &self,
        _request: Request<SnapshotRequest>,
    ) -> Result<Response<Self::SnapshotStream>, Status> {
        let engine = self.cluster.engine.clone();
        let chunks = run_blocking(move || snapshot::to_chunks(&engine)).await?;
        Ok(Response::new(Box::pin(tokio_stream::iter(
            chunks.into_iter().map(Ok),
        ))))
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<SnapshotChunk>>,
    ) -> Result<Response<InstallSnapshotResponse>, Status> {
        let snapshot = snapshot::from_chunks(request.into_inner()).await?;
        let engine = self.cluster.engine.clone();
        let applied = run_blocking(move || {
            engine
                .install_schema(&snapshot)
                .map_err(|error| storage_status(&error))?;
            Ok(raft_position(&engine.last_applied()))
        })
        .await?;
        Ok(Response::new(InstallSnapshotResponse { applied }))
    }

    async fn tables(
        &self,
        request: Request<TablesRequest>,
    ) -> Result<Response<TablesResponse>, Status> {
        let engine = self.cluster.engine.clone();
        let request = request.into_inner();
        let tables = run_blocking(move || anti_entropy::list_tables(&engine, request)).await?;
        Ok(Response::new(tables))
    }

    async fn digests(
        &self,
        request: Request<DigestsRequest>,
    ) -> Result<Response<DigestsResponse>, Status> {
        let engine = self.cluster.engine.clone();
        let request = request.into_inner();
        request.check().map_err(Status::from)?;
        let digests = run_blocking(move || anti_entropy::digests(&engine, request)).await?;
        Ok(Response::new(digests))
    }

    async fn series_digests(
        &self,
        request: Request<SeriesDigestsRequest>,
    ) -> Result<Response<SeriesDigestsResponse>, Status> {
        let engine = self.cluster.engine.clone();
        let request = request.into_inner();
        let digests = run_blocking(move || anti_entropy::series_digests(&engine, request)).await?;
        Ok(Response::new(digests))
    }

    async fn rows(
        &self,
        request: Request<RowsRequest>,
    ) -> Result<Response<Self::RowsStream>, Status> {
        let request = request.into_inner();
        request.check().map_err(Status::from)?;
        let rows = anti_entropy::stream_rows(self.cluster.engine.clone(), request)?;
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
        anti_entropy::close_gaps(engine, request.into_inner()).await?;
        Ok(Response::new(CloseGapsResponse {}))
    }

    async fn open_gaps(
        &self,
        request: Request<OpenGapsRequest>,
    ) -> Result<Response<OpenGapsResponse>, Status> {
        let request = request.into_inner();
        request.check().map_err(Status::from)?;
        self.change_engine(move |engine| anti_entropy::open_gaps(engine, &request.through))
            .await?;
        Ok(Response::new(OpenGapsResponse {}))
    }

    async fn settle_losses(
        &self,
        request: Request<SettleLossesRequest>,
    ) -> Result<Response<SettleLossesResponse>, Status> {
        let fetch = anti_entropy::decode_fetch(request.get_ref())?;
        let engine = self.cluster.engine.clone();
        let settle = move || {
            engine
                .settle_losses(&fetch)
                .map_err(|error| storage_status(&error))
        };
        let is_source_damaged = run_blocking(settle).await?;
        Ok(Response::new(SettleLossesResponse { is_source_damaged }))
    }

    async fn clear_losses(
        &self,
        request: Request<ClearLossesRequest>,
    ) -> Result<Response<AcceptedLosses>, Status> {
        let engine = self.cluster.engine.clone();
        let clear = move || anti_entropy::clear_losses(&engine, request.into_inner());
        run_blocking(clear).await.map(Response::new)
    }

    async fn set_syncing(
        &self,
        request: Request<SetSyncingRequest>,
    ) -> Result<Response<SetSyncingResponse>, Status> {
        let SetSyncingRequest { syncing, round } = request.into_inner();
        self.change_engine(move |engine| {
            if syncing {
                engine.start_syncing()
            } else {
                engine.finish_syncing(round)
            }
        })
        .await?;
        Ok(Response::new(SetSyncingResponse {}))
    }

    async fn renew(
        &self,
        _request: Request<RenewRequest>,
    ) -> Result<Response<RenewResponse>, Status> {
        self.change_engine(Engine::reset_identity).await?;
        // The progress of other nodes refers to the previous WAL.
        let progress = &self.cluster.progress;
        progress.send_modify(|progress| progress.peers.clear());
        tracing::error!(
            "this node's disks were reset to an earlier state: it answers no queries until it has fetched the \
             missing data from other nodes"
        );
        Ok(Response::new(RenewResponse {}))
    }

    async fn set_fence(
        &self,
        request: Request<SetFenceRequest>,
    ) -> Result<Response<SetFenceResponse>, Status> {
        let fence = request.into_inner().fence;
        let record = fence.as_ref().map(encode_for_catalog);
        self.change_engine(|engine| engine.set_fence(record))
            .await?;
        let state = self.cluster.member_state().name();
        match fence {
            Some(fence) => tracing::error!("this node's state is {state}: {}", fence.reason),
            None => tracing::info!("this node's state is {state}"),
        }
        Ok(Response::new(SetFenceResponse {}))
    }
}
