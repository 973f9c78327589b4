//! Checks the sender of a request that changes the whole cluster against the cluster's current users.
//!
//! The request was admitted by the users that this node knew, and a node that lags still knows a dropped administrator.

use auth::AuthError;
use proto::member::MemberState;
use replication::{Cluster, ReplicationError};
use storage::Engine;

use crate::http::common::error::HttpError;
use crate::http::common::request::HttpRequest;

/// Catches up with the cluster, and checks that the sender is still an administrator.
///
/// # Errors
/// When the sender is none, or this node cannot find that out.
pub async fn confirm(cluster: &Cluster, request: &HttpRequest) -> Result<(), HttpError> {
    if request.identity.name().is_some() {
        catch_up(cluster).await?;
    }
    check(&cluster.engine, request)
}

/// Checks the sender against the users that this node has now.
///
/// # Errors
/// When the sender is no administrator, or the password has been replaced.
pub fn check(engine: &Engine, request: &HttpRequest) -> Result<(), HttpError> {
    let identity = engine.with_schema(|schema| request.identity.refreshed(schema));
    if !identity.is_admin() {
        return Err(AuthError::AdminRequired {
            name: identity.display_name(),
            path: request.uri.path().to_string(),
        }
        .into());
    }

    tokio::task::block_in_place(|| identity.check_password(engine))?;
    Ok(())
}

async fn catch_up(cluster: &Cluster) -> Result<(), ReplicationError> {
    // Such a node gets no more changes, or those of the wrong cluster. `remove-node` must still be able to repair it.
    let is_outside = || {
        matches!(
            cluster.member_state(),
            MemberState::Leaving | MemberState::Removed | MemberState::Excluded
        )
    };
    if is_outside() {
        return Ok(());
    }

    match cluster.catch_up_or_compare().await {
        Err(_) if is_outside() => Ok(()),
        outcome => outcome,
    }
}
