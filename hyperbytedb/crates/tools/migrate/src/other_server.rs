//! Tells two servers apart by their points, if their shards cannot.
//!
//! Only files reveal a server's id. Two servers that were set up alike in the same week have the same shards, so a source
//! that the migration meets for the first time, by URL or after a URL, must also have the copied values.
//! One equal value proves little, because two agents with the same host name write the same constants at the same times.

use client::connection::ConnectionError;
use client::output::CommandError;
use client::point_body::PointBodyBuilder;
use migration_protocol::MigrationStatus;
use storage::migration::{BatchComparison, ValueOutcome, VerifyScope};
use storage::{TimeSpan, Version};

use super::node_api::NodeApi;
use super::reading::{CopyWindow, read_shards};
use super::shard_marks;
use super::source::{MigrationSource, SourceShard};
use super::verification::stored_digests;

/// The size of a request. The first one nearly always settles the question for the right server.
const SAMPLE_BYTES: usize = 1 << 20;
/// The same server may have overwritten one in this many of the values that it shares with its copy.
const VALUES_PER_DIFFERENCE: u64 = 10;
/// An owner may have overwritten this many by hand, however small the shard is.
const HARMLESS_DIFFERENCES: u64 = 100;

/// What a shard says about its server.
#[derive(PartialEq, Eq)]
enum Evidence {
    SameValues,
    /// Both sides have values, but they share none, or many differ.
    OtherValues,
    None,
}

/// Numbers of values that a shard has for the same series, field and time as its copy.
#[derive(Default)]
struct SharedValues {
    total: u64,
    different: u64,
}

impl SharedValues {
    fn add(&mut self, comparison: &BatchComparison) {
        let matches = comparison.matches.values().flatten();
        self.total += matches.map(|field| field.migrated).sum::<u64>();
        self.different += comparison
            .findings
            .iter()
            .filter(|finding| finding.outcome == ValueOutcome::Different)
            .map(|finding| finding.values)
            .sum::<u64>();
    }

    fn agree(&self) -> bool {
        let allowed = HARMLESS_DIFFERENCES.max(self.total / VALUES_PER_DIFFERENCE);
        self.different < self.total && self.different <= allowed
    }
}

/// Returns true if the source has shards that earlier runs have copied, and none of them agrees with its copy.
///
/// # Errors
/// When the node or the source does not respond.
pub fn has_other_values(
    api: &mut NodeApi,
    source: &MigrationSource,
    status: &MigrationStatus,
) -> Result<bool, CommandError> {
    if source.is_identified_by(&status.source_marks) {
        return Ok(false);
    }

    let mut shards = source.shards();
    shards.retain(|shard| shard_marks::is_recorded(&status.source_marks, shard));
    shards.sort_by_key(|shard| (shard.bytes, shard.id));

    let mut has_other_values = false;
    for shard in &shards {
        let copies = status.linked_databases().filter(|(source_name, _, copy)| {
            *source_name == shard.database
                && copy.run.is_some()
                && copy.policies.contains_key(&shard.policy)
        });
        for (_, name, _) in copies {
            match examine(api, source, shard, name) {
                Ok(Evidence::SameValues) => return Ok(false),
                Ok(evidence) => has_other_values |= evidence == Evidence::OtherValues,
                // The run reports what the node cannot read, and may repair it.
                Err(error)
                    if matches!(error.downcast_ref(), Some(ConnectionError::Rejected(_))) => {}
                Err(error) => return Err(error),
            }
        }
    }
    Ok(has_other_values)
}

/// Compares a shard with its copy in `database`, until they are seen to agree.
fn examine(
    api: &mut NodeApi,
    source: &MigrationSource,
    shard: &SourceShard,
    database: &str,
) -> Result<Evidence, CommandError> {
    let scope = VerifyScope {
        database: database.to_string(),
        policy: shard.policy.clone(),
        time: TimeSpan::new(shard.start, shard.end.saturating_sub(1)),
        source: Some(Version(u64::MAX)),
    };

    let mut shared = SharedValues::default();
    let mut compare = |body: &mut PointBodyBuilder| {
        api.compare(&scope, body.take(), &mut |comparison| {
            shared.add(&comparison);
            Ok(())
        })?;
        Ok::<_, CommandError>(shared.agree())
    };

    let mut body = PointBodyBuilder::default();
    let mut has_points = false;
    let mut agrees = false;
    let window = CopyWindow::whole(scope.time);
    let outcome = read_shards(vec![source.open_shard(shard)], window, &mut |table| {
        has_points = true;
        body.push(table);
        agrees = body.len() >= SAMPLE_BYTES && compare(&mut body)?;

        if agrees {
            return Err("the rest of the shard is not needed".into());
        }
        Ok(())
    });
    if agrees {
        return Ok(Evidence::SameValues);
    }

    let losses = outcome?;
    if !body.is_empty() && compare(&mut body)? {
        return Ok(Evidence::SameValues);
    }
    if !has_points || losses.is_serious() {
        return Ok(Evidence::None);
    }

    let stored = stored_digests(api, &scope)?;
    if stored.values().any(|digests| digests.migrated.values > 0) {
        return Ok(Evidence::OtherValues);
    }
    Ok(Evidence::None)
}
