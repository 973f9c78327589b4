//! Refuses streams that form a ring, in which an echo could replace a newer value.
//!
//! A stream names its bucket in each request. The receiving bucket answers with its own name and with all that its streams
//! feed, and refuses a sender that is on that list. A stream stores the answer before it sends points.
//!
//! Subscriptions pass the name on, so that a ring through one of them is refused too.

use storage::{Engine, ResourceId};

/// Names the bucket that a stream copies.
pub const SENDER_HEADER: &str = "x-hyperbytedb-stream";
/// Lists the bucket that has received a write of a stream, and all that it feeds.
pub const FEEDS_HEADER: &str = "x-hyperbytedb-feeds";

/// The number of names in a list, which keeps it within the limits of proxies for a header.
const MAX_FEEDS: usize = 64;
const MAX_NAME_BYTES: usize = 64;

/// The points of a stream have reached a bucket that feeds the stream's own.
#[derive(Debug, thiserror::Error)]
#[error(
    "replications and subscriptions form a ring, in which old values could replace new ones: delete one of them, or use a cluster"
)]
pub struct Ring;

/// A bucket's name among all servers.
pub(crate) fn bucket_name(engine: &Engine, bucket: ResourceId) -> String {
    format!("{}/{bucket}", engine.origin())
}

pub(crate) fn parse_downstream_buckets(header: &str) -> Vec<String> {
    let names = header
        .split(',')
        .map(str::trim)
        .filter(|name| (1..=MAX_NAME_BYTES).contains(&name.len()));
    names.take(MAX_FEEDS).map(str::to_string).collect()
}

/// Adds the value of a write's [`SENDER_HEADER`] to the list of those who have delivered it.
#[must_use]
pub fn add_sender(delivered_by: String, sender: Option<&str>) -> String {
    match sender {
        None => delivered_by,
        Some(sender) if delivered_by.is_empty() => sender.to_string(),
        Some(sender) => format!("{delivered_by},{sender}"),
    }
}

/// Returns the [`FEEDS_HEADER`] for a write, if `delivered_by` names a stream's bucket.
///
/// # Errors
/// When the written bucket is that one, or feeds it.
pub fn admit(
    engine: &Engine,
    delivered_by: &str,
    database: &str,
    policy: Option<&str>,
) -> Result<Option<String>, Ring> {
    // The identities of servers have no slash.
    if !delivered_by.contains('/') {
        return Ok(None);
    }

    let found = engine.with_schema(|schema| {
        let bucket = schema.databases.get(database)?.bucket(policy)?.id();
        let streams = schema
            .streams()
            .filter(|(stream, _)| stream.definition.bucket == bucket);
        let downstream = streams.flat_map(|(stream, _)| stream.progress.downstream_buckets.clone());
        Some((bucket, downstream.collect::<Vec<_>>()))
    });
    let Some((bucket, mut names)) = found else {
        return Ok(None);
    };

    names.sort_unstable();
    names.dedup();
    names.insert(0, bucket_name(engine, bucket));
    let mut senders = delivered_by.split(',').map(str::trim);
    if senders.any(|sender| names.iter().any(|name| name == sender)) {
        return Err(Ring);
    }

    names.truncate(MAX_FEEDS);
    Ok(Some(names.join(",")))
}
