//! Receives progress reports from the replicator.

use std::sync::Arc;
use std::time::{Duration, Instant};

use proto::limits::CheckLimits;
use proto::v1::ProgressUpdate;
use storage::Version;
use tonic::{Status, Streaming};

use super::cluster::Cluster;
use super::convert::{run_blocking, storage_status};
use super::last_runs;

/// Processes reports until the stream ends.
///
/// # Errors
/// When a report is invalid, or the WAL cannot be truncated.
pub async fn receive_updates(
    cluster: &Arc<Cluster>,
    mut updates: Streaming<ProgressUpdate>,
) -> Result<(), Status> {
    let reports = async {
        while let Some(update) = updates.message().await? {
            update.check().map_err(Status::from)?;
            apply_update(cluster, update).await?;
        }
        Ok(())
    };

    // The stream shows that the replicator is up, so the cluster can be queried now.
    tokio::select! {
        result = reports => result,
        never = cluster.keep_confirming() => match never {},
    }
}

async fn apply_update(cluster: &Arc<Cluster>, update: ProgressUpdate) -> Result<(), Status> {
    let engine = &cluster.engine;
    // Without a reported time, the wall clock is used.
    if let Some(clock) = update.clock.filter(|clock| clock.now_ns > 0) {
        engine.set_cluster_time(clock.now_ns, clock.bound_ms);
    }

    let lease = update.role.filter(|role| role.leads);
    let lease_until = lease.map(|role| Instant::now() + Duration::from_millis(role.lease_ms));
    // Positions in the report are meaningless if they refer to a different WAL.
    let is_current_wal = update.log_id == engine.identity().wal_id.0;
    cluster.progress.send_modify(|progress| {
        progress.members = update.members as usize;
        progress.has_cluster_time |= update.clock.is_some();
        progress.lease_until = lease_until;
        progress.synced_percent = update.synced_percent;
        progress.backlog = Duration::from_millis(update.backlog_ms);
        progress.readiness_lag = update.readiness_lag;
        progress.replicated_below = Version(update.replicated_below);
        progress.consumed_bytes = progress.consumed_bytes.max(update.consumed);
        if is_current_wal {
            progress.peers = update.peers;
        }
    });

    if update.member_requires_credentials && !engine.is_secured() {
        let engine = engine.clone();
        run_blocking(move || {
            engine
                .mark_secured()
                .map_err(|error| storage_status(&error))
        })
        .await?;
    }

    if !update.last_runs.is_empty() {
        let cluster = cluster.clone();
        run_blocking(move || {
            last_runs::merge_reported(&cluster, &update.last_runs)
                .map_err(|error| storage_status(&error))
        })
        .await?;
    }

    if update.runs_settled_ns > engine.runs_settled_ns() {
        let engine = engine.clone();
        run_blocking(move || {
            // A time in the future comes from a wrong clock.
            let time_ns = update.runs_settled_ns.min(engine.now_ns());
            let settled = engine.settle_runs(time_ns);
            settled.map_err(|error| storage_status(&error))
        })
        .await?;
    }

    if is_current_wal && update.acknowledged > engine.replication_position().acknowledged {
        let engine = engine.clone();
        run_blocking(move || {
            engine
                .acknowledge(update.acknowledged)
                .map_err(|error| storage_status(&error))
        })
        .await?;
    }

    Ok(())
}
