//! The commands of an operator, who repeats each one until it reports success.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use proto::ClusterError;
use proto::v1::change_members_request::Change;
use proto::v1::{ChangeMembersRequest, ListedMember};
use replicator::lifecycle::change_members;
use replicator::node::Node;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, Clone, PartialEq)]
pub enum OperatorCommand {
    Add(ListedMember),
    Remove(ListedMember),
}

/// The command that is under way, if any.
#[derive(Default)]
pub struct CommandSlot {
    /// The id of the node that is asked, and the command.
    pending: Mutex<Option<(u32, OperatorCommand)>>,
    /// The warning of a command that has succeeded, or the latest progress or error.
    pub output: Mutex<String>,
}

impl CommandSlot {
    pub fn issue(&self, node_id: u32, command: OperatorCommand) {
        *self.pending.lock() = Some((node_id, command));
    }

    /// Describes the command, unless it has succeeded.
    pub fn pending(&self) -> Option<String> {
        let (node_id, command) = self.pending.lock().clone()?;
        Some(format!(
            "{command:?} on node {node_id}: {}",
            self.output.lock()
        ))
    }

    /// Carries out the commands for a node. Never returns.
    pub async fn serve(&self, node: &Arc<Node>) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let pending = self.pending.lock().clone();
            let Some(pending) = pending.filter(|(id, _)| *id == node.config.cluster.node_id) else {
                continue;
            };
            let (progress, warning) = match step(node, pending.1.clone()).await {
                Ok(output) => output,
                Err(error) => (error.to_string(), String::new()),
            };
            if progress.is_empty() {
                self.pending.lock().take_if(|current| *current == pending);
            }
            *self.output.lock() = progress + &warning;
        }
    }
}

/// Returns the progress and the warning.
async fn step(
    node: &Arc<Node>,
    command: OperatorCommand,
) -> Result<(String, String), ClusterError> {
    let (change, remove_addr) = match command {
        OperatorCommand::Add(member) => (Change::Add(member), String::new()),
        OperatorCommand::Remove(member) => (Change::Remove(member.node_id), member.cluster_addr),
    };
    let request = ChangeMembersRequest {
        change: Some(change),
        remove_addr,
    };
    let response = change_members(node, request).await?;
    Ok((response.progress, response.warning))
}
