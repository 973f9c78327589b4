//! Applies the rule of the crate `ownership` to the files of one database.

use client::output::CommandError;
use ownership::{Basis, NodeHistory, Refusal, Writer, may_change};

use super::listing::NodeListing;
use super::state::ExportState;
use crate::export::session::ExportSession;
use crate::export::{ExportCommand, mark_parameter};
use crate::store::FileStore;

/// The node must not change the export.
#[derive(Debug, thiserror::Error)]
#[error(
    "the export of this database {0}; to make it follow this node, which removes the points that this node lacks, \
     export once with `--take-over`; otherwise export to another location. A cluster member that was just reset \
     needs neither once it has caught up"
)]
pub struct Refused(Refusal);

/// A run's right to change the files of its database.
pub struct Claim {
    /// The key in [`ExportState::writers`].
    key: String,
    request_path: String,
    /// The node's latest answer. The state gets it only with a change, so that an idle clone locks nobody out.
    writer: Option<Writer>,
    /// Another member may have written the files last, with points that have yet to reach this node.
    pub may_follow_peer: bool,
}

impl Claim {
    /// Checks that the node which has sent `listing` may change the export. If it is a new owner, records it in `state`.
    pub fn new(
        command: &ExportCommand,
        session: &mut ExportSession,
        listing: &NodeListing,
        state: &mut ExportState,
        store: &FileStore,
    ) -> Result<Self, CommandError> {
        // A database keeps its creation version when it is renamed. Those of the oldest catalogs have none.
        let key = match listing.created {
            0 => format!("0 {}", command.database()),
            created => created.to_string(),
        };
        let mut claim = Self {
            request_path: format!("{}&format=history", command.request_path()),
            writer: state.writers.get(&key).cloned(),
            key,
            may_follow_peer: false,
        };

        let basis = claim.ask(session, command.take_over)?;
        let directories = state.database_directories(command.database(), listing.created);
        claim.may_follow_peer = basis.may_follow_peer() && has_policies(store, &directories)?;

        if basis != Basis::Continues {
            claim.record(state);
        }
        Ok(claim)
    }

    /// Call it after reading from the node and before changing a file. Fails if the node was replaced meanwhile.
    pub fn renew(
        &mut self,
        session: &mut ExportSession,
        state: &mut ExportState,
        store: &FileStore,
    ) -> Result<(), CommandError> {
        self.ask(session, false)?;
        if state.writers.get(&self.key) == self.writer.as_ref() {
            return Ok(());
        }

        let stored = state.writers.clone();
        self.record(state);
        // After a failure, the next change must try again.
        state.write(store).inspect_err(|_| state.writers = stored)
    }

    fn ask(&mut self, session: &mut ExportSession, take_over: bool) -> Result<Basis, CommandError> {
        let mark = mark_parameter(self.writer.as_ref().map(|writer| writer.mark));
        let history: NodeHistory = session.get_json(&format!("{}{mark}", self.request_path))?;

        // The caller has compared the database's creation version, which is the only id of an export without a mark.
        let verdict = may_change(self.writer.as_ref(), &history, true, take_over);
        let basis = verdict.map_err(Refused)?;
        self.writer = Some(history.writer);
        Ok(basis)
    }

    fn record(&self, state: &mut ExportState) {
        if let Some(writer) = &self.writer {
            state.writers.insert(self.key.clone(), writer.clone());
        }
    }
}

/// Returns false for a new copy, from which no run can remove anything.
fn has_policies(store: &FileStore, directories: &[String]) -> Result<bool, CommandError> {
    for directory in directories {
        let policies = store.list_directories(directory.trim_end_matches('/'))?;
        if !policies.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}
