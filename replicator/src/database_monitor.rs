//! Monitors this node's database: whether it responds, and whether it has lost data.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::node::{DataIdentity, Node};
use crate::raft::identity::Identity;
use crate::reminder::Reminder;
use crate::status;

const EACH: Duration = Duration::from_millis(500);
/// Time that a database may take to start.
const SILENT: Duration = Duration::from_secs(5);
/// Longest wait for peers that may have entries that this node has lost.
const ASKED: Duration = Duration::from_secs(3);
const ASKED_EACH: Duration = Duration::from_millis(20);
/// Maximum age of a peer's introduction.
const HEARD: Duration = Duration::from_secs(3600);

/// Refreshes the state of the database twice a second, and logs problems of this node. Never returns.
pub async fn watch(node: Arc<Node>) {
    let mut answered = Instant::now();
    let (mut silence, mut clock) = (Reminder::default(), Reminder::default());
    loop {
        refresh(&node).await;
        let trouble = node.observed.trouble.lock().clone();
        match trouble {
            None => {
                answered = Instant::now();
                silence = Reminder::default();
            }
            Some(trouble) if answered.elapsed() >= SILENT && silence.is_due() => {
                tracing::error!("{trouble}");
            }
            Some(_) => {}
        }
        if let Some(wrong) = status::wrong_clock(&node)
            && clock.is_due()
        {
            tracing::error!("{wrong}: correct the system clock");
        }
        let is_rolled_back = *node.alarms.is_rolled_back.borrow();
        if is_rolled_back && let Err(error) = renew(&node).await {
            tracing::error!(
                "this node was rolled back to an earlier state and cannot reset its identity: {error}"
            );
        }
        tokio::time::sleep(EACH).await;
    }
}

/// Fetches the state of the database and publishes it to all tasks.
pub async fn refresh(node: &Node) {
    // Read first, because it may advance while the database responds.
    let applied = *node.raft.applied.borrow();
    let state = match node.database.state().await {
        Ok(state) => state,
        Err(error) => {
            if node.observed.state.send_replace(None).is_some() {
                tracing::warn!("{error}");
            }
            *node.observed.trouble.lock() = Some(error.message);
            return;
        }
    };
    if state.node_id != node.config.cluster.node_id {
        let trouble = format!(
            "the database has node id {}, but this replicator has {}: both must use the same configuration file",
            state.node_id, node.config.cluster.node_id
        );
        *node.observed.trouble.lock() = Some(trouble);
        node.observed.state.send_replace(None);
        return;
    }
    *node.observed.trouble.lock() = None;
    node.learn_last_runs(&state.last_runs);
    if let Some(list) = &state.member_list {
        for added in &list.added {
            node.directory.add(&added.cluster_addr);
        }
        for removed in &list.removed {
            node.directory.remove(&removed.cluster_addr);
        }
    }
    let before = std::mem::replace(
        &mut *node.observed.catalog.write(),
        DataIdentity {
            cluster_id: state.cluster_id.clone(),
            db_id: state.db_id,
        },
    );
    let is_other = before.db_id != 0 && before.db_id != state.db_id;
    // The disk was rolled back to an earlier state.
    let went_back = state.applied.is_none_or(|at| at.index < applied) && applied > 0;
    if is_other || went_back {
        tracing::error!(
            is_other,
            went_back,
            "the database of this replicator has been replaced or reset"
        );
        node.alarms.is_outdated.send_replace(true);
    }
    node.observed.state.send_replace(Some(state));
}

/// Whether peers have entries of this node's WAL that the node itself lacks. Then its disk was rolled back, and it
/// would use the positions of those entries a second time.
pub async fn was_rolled_back(node: &Node) -> bool {
    let began = Instant::now();
    while !node.directory.has_asked_all() && began.elapsed() < ASKED {
        tokio::time::sleep(ASKED_EACH).await;
    }
    // Read before the state of the database, which then includes every entry that peers have reported.
    let heard = node.directory.heard_within(HEARD);
    let Ok(state) = node.database.state().await else {
        return false;
    };
    let last = state.positions.map_or(0, |positions| positions.visible);
    let mut marks = heard
        .iter()
        .flat_map(|heard| &heard.introduction.watermarks);
    marks.any(|mark| mark.log_id == state.log_id && mark.position > last)
}

/// Gives the database new identities, so that it gets an initial sync from other nodes. Raft may have forgotten its
/// votes, so this node rejoins as a new member. This process restarts when it sees the new identities.
async fn renew(node: &Node) -> Result<(), String> {
    let directory = PathBuf::from(node.config.cluster.raft_dir());
    // Comes first, because the renewal removes all traces of the rollback.
    Identity::discard(&directory).map_err(|error| error.to_string())?;
    let renewed = node.database.renew().await;
    renewed.map_err(|error| error.to_string())?;
    node.alarms.is_rolled_back.send_replace(false);
    refresh(node).await;
    Ok(())
}
