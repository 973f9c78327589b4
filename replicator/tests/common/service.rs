//! The gRPC service of a model database.

use std::pin::Pin;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use prost::Message;
use proto::limits::CheckLimits;
use proto::v1::database_server::Database;
use proto::v1::follow_item::Item;
use proto::v1::*;
use proto::{ClusterError, ErrorCode};
use tokio::sync::mpsc;
use tokio_stream::Stream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::database::DatabaseModel;
use super::points;
use super::schema::SchemaModel;

pub struct ModelService(pub DatabaseModel);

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
        let state = self.0.state_response();
        Ok(Response::new(TablesResponse {
            schema_index: state.schema_index,
            completeness: self.0.disk.lock().completeness(!state.gaps.is_empty()),
            tables: has_points.then_some(table).into_iter().collect(),
            ..TablesResponse::default()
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
        disk.warn_of_losses(&request.get_ref().damaged_sources);
        for watermark in request.into_inner().through {
            let origin = (watermark.origin_node, watermark.log_id);
            let gaps = disk.gaps.entry(origin).or_default();
            gaps.retain(|(_, end)| *end > watermark.position);
            let received = disk.watermarks.get(&origin).copied().unwrap_or(0);
            let undelivered = disk.undelivered.get(&origin).copied().unwrap_or(0);
            let through = undelivered.min(watermark.position);
            if through > received {
                // Their points have arrived as rows, which the final comparison checks.
                disk.watermarks.insert(origin, through);
                let stored = disk.stored_positions.entry(origin).or_default();
                stored.extend(received + 1..=through);
            }
        }
        disk.gaps.retain(|_, gaps| !gaps.is_empty());
        Ok(Response::new(CloseGapsResponse {}))
    }

    async fn open_gaps(
        &self,
        request: Request<OpenGapsRequest>,
    ) -> Result<Response<OpenGapsResponse>, Status> {
        let mut disk = self.0.disk.lock();
        for watermark in request.into_inner().through {
            let origin = (watermark.origin_node, watermark.log_id);
            let through = disk.undelivered.entry(origin).or_default();
            *through = watermark.position.max(*through);
        }
        Ok(Response::new(OpenGapsResponse {}))
    }

    async fn settle_losses(
        &self,
        request: Request<SettleLossesRequest>,
    ) -> Result<Response<SettleLossesResponse>, Status> {
        let mut disk = self.0.disk.lock();
        let is_source_damaged = disk.settle_losses(request.get_ref(), self.0.always_inherits);
        Ok(Response::new(SettleLossesResponse { is_source_damaged }))
    }

    async fn clear_losses(
        &self,
        _: Request<ClearLossesRequest>,
    ) -> Result<Response<AcceptedLosses>, Status> {
        Err(Status::unimplemented(
            "a cluster must heal without an operator",
        ))
    }

    async fn set_syncing(
        &self,
        request: Request<SetSyncingRequest>,
    ) -> Result<Response<SetSyncingResponse>, Status> {
        let (request, mut disk) = (request.into_inner(), self.0.disk.lock());
        if request.syncing {
            self.0.start_syncing(&mut disk);
        } else if request.round == self.0.syncing_round.load(Ordering::Relaxed) {
            disk.is_syncing = false;
        }
        Ok(Response::new(SetSyncingResponse {}))
    }

    async fn renew(&self, _: Request<RenewRequest>) -> Result<Response<RenewResponse>, Status> {
        self.0.renew();
        Ok(Response::new(RenewResponse {}))
    }

    async fn set_fence(
        &self,
        request: Request<SetFenceRequest>,
    ) -> Result<Response<SetFenceResponse>, Status> {
        self.0.disk.lock().fence = request.into_inner().fence;
        Ok(Response::new(SetFenceResponse {}))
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
        let data = SchemaModel::of(&disk).encode_to_vec();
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
        let mut disk = self.0.disk.lock();
        let schema = SchemaModel::decode(data.as_slice()).unwrap();
        if schema.set_aside_untrusted(&mut disk) {
            self.0.start_syncing(&mut disk);
        }
        schema.install(&mut disk);
        disk.applied = header.applied;
        disk.membership = header.membership;
        disk.membership_position = header.membership_at;
        Ok(Response::new(InstallSnapshotResponse {
            applied: disk.applied,
        }))
    }
}
