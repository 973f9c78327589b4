//! Streams the node's own WAL entries as they become durable.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use proto::v1::follow_item::Item;
use proto::v1::{Entries, Entry, FollowGap, FollowItem, FollowRequest};
use proto::{ClusterError, ErrorCode};
use tokio::sync::mpsc;
use tokio_stream::Stream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::cluster::Cluster;
use super::convert::{run_blocking, storage_status};

/// The number of entry bytes in one item.
const CHUNK_BYTES: usize = 1 << 20;
/// The number of items that may wait to be sent.
const ITEM_QUEUE_CAPACITY: usize = 4;
/// How often the WAL position is reported while the WAL grows only by entries from other nodes.
const ADVANCE_INTERVAL: Duration = Duration::from_millis(500);

/// Follows the WAL from a position.
///
/// # Errors
/// When the request refers to another WAL.
pub fn follow(
    cluster: Arc<Cluster>,
    request: FollowRequest,
) -> Result<impl Stream<Item = Result<FollowItem, Status>>, Status> {
    let wal_id = cluster.engine.identity().wal_id;
    if request.log_id != wal_id.0 {
        let message = format!(
            "this node's WAL has ID {wal_id}, not {:016x}: it was lost or restored; restart replication",
            request.log_id
        );
        return Err(ClusterError::new(ErrorCode::OtherLog, message).into());
    }

    cluster
        .follow_generation
        .send_modify(|generation| *generation += 1);
    let generation = *cluster.follow_generation.borrow();
    // Reset the byte count left over from the previous stream.
    cluster
        .progress
        .send_modify(|progress| progress.consumed_bytes = 0);

    let (sender, receiver) = mpsc::channel(ITEM_QUEUE_CAPACITY);
    tokio::spawn(async move {
        let mut generations = cluster.follow_generation.subscribe();
        let superseded = async {
            generations
                .wait_for(|latest| *latest != generation)
                .await
                .map(drop)
        };

        let result = tokio::select! {
            _ = superseded => {
                Err(ClusterError::new(ErrorCode::Superseded, "superseded by a newer Follow stream").into())
            }
            result = stream_entries(&cluster, &request, &sender) => result,
        };

        if let Err(status) = result {
            // The receiver may be gone.
            let _ignored = sender.send(Err(status)).await;
        }
    });

    Ok(ReceiverStream::new(receiver))
}

/// Sends new entries until the receiver is gone.
async fn stream_entries(
    cluster: &Arc<Cluster>,
    request: &FollowRequest,
    sender: &mpsc::Sender<Result<FollowItem, Status>>,
) -> Result<(), Status> {
    let mut after = request.after;
    let mut sent_bytes = 0_u64;
    let mut positions = cluster.engine.watch_positions();
    let mut progress = cluster.progress.subscribe();

    loop {
        let engine = cluster.engine.clone();
        let batch = run_blocking(move || {
            engine
                .local_entries(after, CHUNK_BYTES)
                .map_err(|error| storage_status(&error))
        })
        .await?;

        let mut items = Vec::new();
        if let Some(gap) = batch.gap {
            items.push(Item::Gap(FollowGap {
                after: gap.after,
                through: gap.through,
            }));
        }
        if !batch.entries.is_empty() {
            let entries = batch.entries.into_iter().map(|(position, data)| {
                sent_bytes += data.len() as u64;
                Entry { position, data }
            });
            items.push(Item::Entries(Entries {
                entries: entries.collect(),
            }));
        }
        let is_idle = items.is_empty();
        if is_idle && batch.through > after {
            items.push(Item::Advance(batch.through));
        }
        after = batch.through;
        cluster.streamed_through.fetch_max(after, Ordering::SeqCst);

        for item in items {
            let item = FollowItem { item: Some(item) };
            if sender.send(Ok(item)).await.is_err() {
                return Ok(());
            }
        }

        // Stay at most one window ahead of what the replicator has consumed.
        let window = request.window_bytes.max(CHUNK_BYTES as u64);
        if sent_bytes >= window {
            let window_open = async {
                let changed =
                    progress.wait_for(|progress| sent_bytes < progress.consumed_bytes + window);
                changed.await.map(drop)
            };
            tokio::select! {
                _ = window_open => {}
                () = sender.closed() => return Ok(()),
            }
        }

        if is_idle {
            let new_entries = async {
                let changed =
                    positions.wait_for(|current| current.local > after && current.durable > after);
                changed.await.map(drop)
            };
            tokio::select! {
                _ = new_entries => {}
                () = sender.closed() => return Ok(()),
                () = tokio::time::sleep(ADVANCE_INTERVAL) => {}
            }
        }
    }
}
