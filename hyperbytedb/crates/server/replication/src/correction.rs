//! What a step of a correction needs of the cluster: all earlier writes of all members, and Raft for its removal.

use proto::member::Duty;
use storage::{CorrectionChange, DatabasePin, SchemaChange, Version};

use super::cluster::Cluster;
use super::error::ReplicationError;

impl Cluster {
    /// Refuses a step at once while a member is known to be down. The step would only time out.
    ///
    /// # Errors
    /// When this node may not change the schema, or another one does not respond.
    pub async fn check_ready_for_step(&self) -> Result<(), ReplicationError> {
        self.wait_for_cluster_time().await;
        self.check_duty(Duty::ChangeSchema)?;

        let silent: Vec<String> = (self.progress.borrow().peers.iter())
            .filter(|peer| !peer.alive)
            .map(|peer| peer.cluster_addr.clone())
            .collect();
        if silent.is_empty() {
            Ok(())
        } else {
            Err(members_missing(&silent.join(", ")))
        }
    }

    /// Waits until this node has every write below the version that it has reserved, and no member can accept another.
    ///
    /// The announcement puts the clocks of all members above that version, even across their restarts, and also every
    /// later delete.
    ///
    /// # Errors
    /// When a member does not respond in time.
    pub async fn settle_below(
        &self,
        reserved: Version,
        pin: &DatabasePin,
    ) -> Result<(), ReplicationError> {
        let announcement = SchemaChange::Correction(CorrectionChange::Announce);
        let not_applied = self
            .propose_one(&announcement, std::slice::from_ref(pin))
            .await?;
        if !not_applied.is_empty() {
            return Err(members_missing(&not_applied.join(", ")));
        }

        let mut progress = self.progress.subscribe();
        let arrival = async {
            while self.replicated_below() < Some(reserved) && progress.changed().await.is_ok() {}
        };
        let _timed_out = tokio::time::timeout(self.config.peer_timeout(), arrival).await;
        if self.replicated_below() < Some(reserved) {
            let nodes = self.undelivered_from(reserved);
            return Err(members_missing(nodes.as_deref().unwrap_or("other nodes")));
        }

        // Another member's step may have removed values while this one waited for it.
        self.catch_up_for_change().await
    }

    /// Has every member flush before it applies any later change.
    ///
    /// # Errors
    /// When the cluster cannot agree on that now.
    pub async fn flush_everywhere(&self) -> Result<(), ReplicationError> {
        let flush = SchemaChange::Correction(CorrectionChange::Flush);
        self.propose_one(&flush, &[]).await.map(drop)
    }

    /// Proposes the removal of a step.
    ///
    /// # Errors
    /// When the cluster cannot agree on it now. A rejection counts as that too. It means that something has changed
    /// since the step began, and the next attempt finds out whether that is for good.
    pub async fn remove_values(
        &self,
        removal: &SchemaChange,
        pin: &DatabasePin,
    ) -> Result<(), ReplicationError> {
        match self.propose_one(removal, std::slice::from_ref(pin)).await {
            Ok(_not_applied) => Ok(()),
            Err(ReplicationError::Rejected(cause)) => Err(ReplicationError::Unavailable(cause)),
            Err(error) => Err(error),
        }
    }
}

fn members_missing(nodes: &str) -> ReplicationError {
    ReplicationError::Unavailable(format!(
        "a correction needs the writes of all members, but is still waiting for {nodes}: \
         `hyperbytedb cluster status` shows their state"
    ))
}
