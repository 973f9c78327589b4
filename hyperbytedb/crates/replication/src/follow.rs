//! Streams the node's own WAL entries as they become durable.

use std::sync::Arc;
use std::time::Duration;

use proto::v1::follow_item::Item;
use proto::v1::{Entries, Entry, FollowGap, FollowItem, FollowRequest};
use proto::{ClusterError, ErrorCode};
use tokio::sync::mpsc;
use tokio_stream::Stream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::cluster::Cluster;
use super::convert::{blocking, storage_error};

/// The number of entry bytes in one item.
const CHUNK_BYTES: usize = 1 << 20;
/// The number of items that may wait to be sent.
const QUEUE: usize = 4;
/// The interval at which the WAL position is reported while only entries of other nodes are added.
const ADVANCE_EACH: Duration = Duration::from_millis(500);

/// Follows the WAL from a position.
///
/// # Errors
/// When the request refers to another WAL.
pub fn follow(
    cluster: Arc<Cluster>,
    request: FollowRequest,
) -> Result<impl Stream<Item = Result<FollowItem, Status>>, Status> {
    let log_id = cluster.engine.identity().log_id;
    if request.log_id != log_id {
        let message = format!(
            "this node's WAL has ID {log_id:016x}, not {:016x}: it was lost or restored; restart replication",
            request.log_id
        );
        return Err(ClusterError::new(ErrorCode::OtherLog, message).into());
    }
    cluster.follow.send_modify(|number| *number += 1);
    let number = *cluster.follow.borrow();
    // Reset the count of the previous stream.
    cluster
        .progress
        .send_modify(|progress| progress.consumed = 0);
    let (items, receiver) = mpsc::channel(QUEUE);
    tokio::spawn(async move {
        let mut newer = cluster.follow.subscribe();
        let superseded = async { newer.wait_for(|latest| *latest != number).await.map(drop) };
        let ended = tokio::select! {
            _ = superseded => {
                Err(ClusterError::new(ErrorCode::Superseded, "superseded by a newer Follow stream").into())
            }
            ended = send_all(&cluster, &request, &items) => ended,
        };
        if let Err(status) = ended {
            // The receiver may be gone.
            let _gone = items.send(Err(status)).await;
        }
    });
    Ok(ReceiverStream::new(receiver))
}

/// Sends new entries until the receiver is gone.
async fn send_all(
    cluster: &Arc<Cluster>,
    request: &FollowRequest,
    items: &mpsc::Sender<Result<FollowItem, Status>>,
) -> Result<(), Status> {
    let mut after = request.after;
    let mut sent = 0_u64;
    let mut positions = cluster.engine.watch_positions();
    let mut progress = cluster.progress.subscribe();
    loop {
        let engine = cluster.engine.clone();
        let found = blocking(move || {
            engine
                .own_entries(after, CHUNK_BYTES)
                .map_err(|error| storage_error(&error))
        })
        .await?;
        let mut parts = Vec::new();
        if let Some(gap) = found.gap {
            parts.push(Item::Gap(FollowGap {
                after: gap.after,
                through: gap.through,
            }));
        }
        if !found.entries.is_empty() {
            let entries = found.entries.into_iter().map(|(position, data)| {
                sent += data.len() as u64;
                Entry { position, data }
            });
            parts.push(Item::Entries(Entries {
                entries: entries.collect(),
            }));
        }
        let is_idle = parts.is_empty();
        if is_idle && found.through > after {
            parts.push(Item::Advance(found.through));
        }
        after = found.through;
        for item in parts {
            let item = FollowItem { item: Some(item) };
            if items.send(Ok(item)).await.is_err() {
                return Ok(());
            }
        }
        let window = request.window_bytes.max(CHUNK_BYTES as u64);
        if sent >= window {
            let taken = async {
                let taken = progress.wait_for(|progress| sent < progress.consumed + window);
                taken.await.map(drop)
            };
            tokio::select! {
                _ = taken => {}
                () = items.closed() => return Ok(()),
            }
        }
        if is_idle {
            let comes = async {
                let comes = positions.wait_for(|now| now.own > after && now.durable > after);
                comes.await.map(drop)
            };
            tokio::select! {
                _ = comes => {}
                () = items.closed() => return Ok(()),
                () = tokio::time::sleep(ADVANCE_EACH) => {}
            }
        }
    }
}
