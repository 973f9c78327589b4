//! Follows the database's WAL as entries become durable.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use proto::limits::FOLLOW_WINDOW_BYTES;
use proto::v1::follow_item::Item;
use proto::v1::{FollowItem, FollowRequest};
use proto::{ClusterError, ErrorCode};

use crate::database::LocalDatabase;
use crate::replication::shared::SharedQueue;
use crate::replication::state::WalItem;

const RETRY_DELAY: Duration = Duration::from_millis(200);

/// The reason why the reader stopped following a WAL.
#[derive(Debug, PartialEq, Eq)]
pub enum FollowEnd {
    /// The database has a new WAL.
    WalReplaced,
}

/// Follows the WAL until the database has a new one. `consumed_bytes` counts the bytes of the current stream.
pub async fn run(
    database: &LocalDatabase,
    queue: &Arc<SharedQueue>,
    consumed_bytes: &AtomicU64,
) -> FollowEnd {
    loop {
        match follow(database, queue, consumed_bytes).await {
            Ok(()) => tracing::debug!("the database closed the WAL stream; reconnecting"),
            Err(error) if error.code == ErrorCode::OtherLog => return FollowEnd::WalReplaced,
            Err(error) => tracing::debug!(%error, "the WAL stream failed; reconnecting"),
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

async fn follow(
    database: &LocalDatabase,
    queue: &Arc<SharedQueue>,
    consumed_bytes: &AtomicU64,
) -> Result<(), ClusterError> {
    let mut rewinds = queue.rewind_request.subscribe();
    let rewind_position = *rewinds.borrow_and_update();
    if let Some(after) = rewind_position {
        rewind(database, queue, after).await?;
    }
    queue.rewind_request.send_replace(None);
    rewinds.mark_unchanged();
    consumed_bytes.store(0, Ordering::Relaxed);
    let request = FollowRequest {
        log_id: queue.wal_id.0,
        after: queue.read(|queue| queue.read_through()),
        window_bytes: FOLLOW_WINDOW_BYTES,
    };
    let mut items = database.follow(request).await?;
    let mut changes = queue.subscribe();
    loop {
        while !queue.read(|queue| queue.has_capacity()) {
            let changed = changes.changed();
            if tokio::time::timeout(RETRY_DELAY, changed).await.is_err() {
                tracing::trace!("the ring is full");
            }
        }
        tokio::select! {
            item = items.message() => match item? {
                Some(item) => enqueue(queue, item, consumed_bytes),
                None => return Ok(()),
            },
            changed = rewinds.changed() => {
                if changed.is_err() || rewinds.borrow().is_some() {
                    return Ok(());
                }
            }
        }
    }
}

fn enqueue(queue: &SharedQueue, item: FollowItem, consumed_bytes: &AtomicU64) {
    let now = queue.now_ms();
    match item.item {
        Some(Item::Entries(entries)) => {
            let bytes: usize = entries.entries.iter().map(|entry| entry.data.len()).sum();
            queue.update(|queue| {
                for entry in entries.entries {
                    queue.push(entry.position, WalItem::Entry(entry.data), now);
                }
            });
            consumed_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        }
        Some(Item::Advance(through)) => queue.update(|queue| queue.advance(through)),
        Some(Item::Gap(gap)) => {
            tracing::error!(
                after = gap.after,
                through = gap.through,
                "the database's WAL no longer has entries that were not read yet: a gap is reported to peers"
            );
            queue.update(|queue| queue.push(gap.through, WalItem::Gap, now));
        }
        None => {}
    }
}

/// Rewinds the queue to `after`, or to the oldest position that the WAL still has.
async fn rewind(
    database: &LocalDatabase,
    queue: &SharedQueue,
    after: u64,
) -> Result<(), ClusterError> {
    let state = database.state().await?;
    if state.log_id != queue.wal_id.0 {
        return Ok(());
    }
    let truncated = state.positions.map_or(0, |positions| positions.truncated);
    let from = after.max(truncated);
    let lowest = queue.read(|queue| queue.lowest_available());
    if from < lowest {
        tracing::info!(from, lowest, "a peer lacks entries: reading the WAL again");
        queue.update(|queue| queue.rewind(from));
    }
    Ok(())
}
