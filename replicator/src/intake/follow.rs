//! Follows the database's WAL as entries become durable.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use proto::limits::FOLLOW_WINDOW_BYTES;
use proto::v1::follow_item::Item;
use proto::v1::{FollowItem, FollowRequest};
use proto::{ClusterError, ErrorCode};

use crate::database::Database;
use crate::feed::shared::SharedFeed;
use crate::feed::state::Content;

const RETRY: Duration = Duration::from_millis(200);

/// The reason why following ended for good.
#[derive(Debug, PartialEq, Eq)]
pub enum Ended {
    /// The database has a new WAL.
    OtherLog,
}

/// Follows the WAL until the database has a new one. `consumed_bytes` counts the bytes of the current stream.
pub async fn run(database: &Database, feed: &Arc<SharedFeed>, consumed: &AtomicU64) -> Ended {
    loop {
        match follow(database, feed, consumed).await {
            Ok(()) => tracing::debug!("the database closed the WAL stream; reconnecting"),
            Err(error) if error.code == ErrorCode::OtherLog => return Ended::OtherLog,
            Err(error) => tracing::debug!(%error, "the WAL stream failed; reconnecting"),
        }
        tokio::time::sleep(RETRY).await;
    }
}

async fn follow(
    database: &Database,
    feed: &Arc<SharedFeed>,
    consumed: &AtomicU64,
) -> Result<(), ClusterError> {
    let mut rewinds = feed.rewind.subscribe();
    let wanted = *rewinds.borrow_and_update();
    if let Some(after) = wanted {
        rewind(database, feed, after).await?;
    }
    feed.rewind.send_replace(None);
    rewinds.mark_unchanged();
    consumed.store(0, Ordering::Relaxed);
    let request = FollowRequest {
        log_id: feed.log.0,
        after: feed.read(|feed| feed.taken()),
        window_bytes: FOLLOW_WINDOW_BYTES,
    };
    let mut items = database.follow(request).await?;
    let mut changes = feed.changes();
    loop {
        while !feed.read(|feed| feed.has_room()) {
            let room = changes.changed();
            if tokio::time::timeout(RETRY, room).await.is_err() {
                tracing::trace!("the ring is full");
            }
        }
        tokio::select! {
            item = items.message() => match item? {
                Some(item) => take(feed, item, consumed),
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

fn take(feed: &SharedFeed, item: FollowItem, consumed: &AtomicU64) {
    let now = feed.now_ms();
    match item.item {
        Some(Item::Entries(entries)) => {
            let bytes: usize = entries.entries.iter().map(|entry| entry.data.len()).sum();
            feed.change(|feed| {
                for entry in entries.entries {
                    feed.push(entry.position, Content::Entry(entry.data), now);
                }
            });
            consumed.fetch_add(bytes as u64, Ordering::Relaxed);
        }
        Some(Item::Advance(through)) => feed.change(|feed| feed.advance(through)),
        Some(Item::Gap(gap)) => {
            tracing::error!(
                after = gap.after,
                through = gap.through,
                "the database's WAL no longer has entries that were not read yet: a gap is reported to peers"
            );
            feed.change(|feed| feed.push(gap.through, Content::Gap, now));
        }
        None => {}
    }
}

/// Goes back to a lower position, as far as the WAL still has the entries.
async fn rewind(database: &Database, feed: &SharedFeed, after: u64) -> Result<(), ClusterError> {
    let state = database.state().await?;
    if state.log_id != feed.log.0 {
        return Ok(());
    }
    let truncated = state.positions.map_or(0, |positions| positions.truncated);
    let from = after.max(truncated);
    let lowest = feed.read(|feed| feed.lowest());
    if from < lowest {
        tracing::info!(from, lowest, "a peer lacks entries: reading the WAL again");
        feed.change(|feed| feed.rewind(from));
    }
    Ok(())
}
