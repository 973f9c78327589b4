//! Receives progress reports from the replicator.

use std::sync::Arc;
use std::time::{Duration, Instant};

use proto::limits::Check;
use proto::v1::ProgressUpdate;
use tonic::{Status, Streaming};

use super::cluster::Cluster;
use super::convert::{blocking, storage_error};
use super::last_runs;

/// Processes reports until the stream ends.
///
/// # Errors
/// When a report is invalid, or the WAL cannot be truncated.
pub async fn take(
    cluster: &Arc<Cluster>,
    mut updates: Streaming<ProgressUpdate>,
) -> Result<(), Status> {
    let reports = async {
        while let Some(update) = updates.message().await? {
            update.check().map_err(Status::from)?;
            take_one(cluster, update).await?;
        }
        Ok(())
    };
    let mut reports = std::pin::pin!(reports);
    // The stream shows that the replicator is up, so the cluster can be queried now.
    tokio::select! {
        ended = &mut reports => ended,
        () = cluster.catch_up_after_start() => reports.await,
    }
}

async fn take_one(cluster: &Arc<Cluster>, update: ProgressUpdate) -> Result<(), Status> {
    let engine = &cluster.engine;
    // Older replicators do not report the time; the wall clock replaces it.
    if let Some(clock) = update.clock.filter(|clock| clock.now_ns > 0) {
        engine.set_cluster_time(clock.now_ns, clock.bound_ms);
    }
    let lease = update.role.filter(|role| role.leads);
    let leads_until = lease.map(|role| Instant::now() + Duration::from_millis(role.lease_ms));
    // Positions of another WAL are meaningless here.
    let is_own = update.log_id == engine.identity().log_id;
    cluster.progress.send_modify(|progress| {
        progress.members = update.members as usize;
        progress.knows_time |= update.clock.is_some();
        progress.leads_until = leads_until;
        progress.synced_percent = update.synced_percent;
        progress.put_out = update.put_out;
        progress.consumed = progress.consumed.max(update.consumed);
        if is_own {
            progress.peers = update.peers;
        }
    });
    if !update.last_runs.is_empty() {
        let cluster = cluster.clone();
        blocking(move || {
            last_runs::learn(&cluster, &update.last_runs).map_err(|error| storage_error(&error))
        })
        .await?;
    }
    if is_own && update.acknowledged > engine.feed_position().acknowledged {
        let engine = engine.clone();
        blocking(move || {
            engine
                .acknowledge(update.acknowledged)
                .map_err(|error| storage_error(&error))
        })
        .await?;
    }
    Ok(())
}
