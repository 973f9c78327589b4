//! Tells two servers apart by their points, if their shards cannot.
//!
//! Only files reveal a server's id. Two servers that were set up alike in the same week have the same shards, so a source
//! that the migration meets for the first time, by URL or after a URL, must also have one of the copied values.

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

/// The size up to which the requests grow. The first series of the right server nearly always settles the question.
const MAX_BODY_BYTES: usize = 4 << 20;

/// What a shard says about its server.
#[derive(PartialEq, Eq)]
enum Evidence {
    SameValue,
    /// Both sides have values, and they have none in common.
    OtherValues,
    None,
}

/// Returns true if the source has shards that earlier runs have copied, and none of the copied values in any of them.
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
                Ok(Evidence::SameValue) => return Ok(false),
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

/// Compares a shard with its copy in `database`, up to the first value that they share.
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

    let mut body = PointBodyBuilder::default();
    let mut sent_bytes = 0;
    let mut has_same_value = false;
    let window = CopyWindow::whole(scope.time);
    let outcome = read_shards(vec![source.open_shard(shard)], window, &mut |table| {
        body.push(table);
        if body.len() >= sent_bytes.min(MAX_BODY_BYTES) {
            sent_bytes += body.len();
            has_same_value = shares_value(api, &scope, &mut body)?;
        }

        if has_same_value {
            return Err("the rest of the shard is not needed".into());
        }
        Ok(())
    });
    if has_same_value {
        return Ok(Evidence::SameValue);
    }

    let losses = outcome?;
    if !body.is_empty() && shares_value(api, &scope, &mut body)? {
        return Ok(Evidence::SameValue);
    }
    if sent_bytes == 0 || losses.is_serious() {
        return Ok(Evidence::None);
    }

    let stored = stored_digests(api, &scope)?;
    if stored.values().any(|digests| digests.migrated.values > 0) {
        return Ok(Evidence::OtherValues);
    }
    Ok(Evidence::None)
}

/// Sends the collected points, and returns true if the node has a copy of one of their values.
fn shares_value(
    api: &mut NodeApi,
    scope: &VerifyScope,
    body: &mut PointBodyBuilder,
) -> Result<bool, CommandError> {
    let mut shares_value = false;
    api.compare(scope, body.take(), &mut |comparison| {
        shares_value |= has_equal_value(&comparison);
        Ok(())
    })?;
    Ok(shares_value)
}

fn has_equal_value(comparison: &BatchComparison) -> bool {
    let on_both_sides: u64 = comparison
        .matches
        .values()
        .flatten()
        .map(|field| field.migrated)
        .sum();
    let different: u64 = comparison
        .findings
        .iter()
        .filter(|finding| finding.outcome == ValueOutcome::Different)
        .map(|finding| finding.values)
        .sum();
    on_both_sides > different
}
