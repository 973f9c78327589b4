//! Refuses streams that form a ring, in which an echo could replace a newer value.
//!
//! A stream names its bucket in each request. The receiving bucket answers with its own name and with all that its streams
//! feed, and refuses a sender that is on that list. A stream stores the answer before it sends points.

use storage::{Engine, ResourceId};
use subscriber::server_identity;

/// Names the bucket that a stream copies.
pub const SENDER_HEADER: &str = "x-hyperbytedb-stream";
/// Lists the bucket that has received a write of a stream, and all that it feeds.
pub const FEEDS_HEADER: &str = "x-hyperbytedb-feeds";

/// The number of names in a list, which keeps it within the limits of proxies for a header.
const MAX_FEEDS: usize = 64;
const MAX_NAME_BYTES: usize = 64;

/// A stream sends to a bucket that feeds its own.
#[derive(Debug, thiserror::Error)]
#[error(
    "the replications form a ring, in which old values could replace new ones: delete one of them, or use a cluster"
)]
pub struct Ring;

/// A bucket's name among all servers.
pub(crate) fn bucket_name(engine: &Engine, bucket: ResourceId) -> String {
    format!("{}/{bucket}", server_identity(engine))
}

pub(crate) fn parse_feeds(header: &str) -> Vec<String> {
    let names = header
        .split(',')
        .map(str::trim)
        .filter(|name| (1..=MAX_NAME_BYTES).contains(&name.len()));
    names.take(MAX_FEEDS).map(str::to_string).collect()
}

/// Returns the [`FEEDS_HEADER`] for a write of the stream `sender`.
///
/// # Errors
/// When the written bucket feeds the sender's.
pub fn admit(
    engine: &Engine,
    sender: &str,
    database: &str,
    policy: Option<&str>,
) -> Result<String, Ring> {
    let found = engine.with_schema(|schema| {
        let bucket = schema.databases.get(database)?.bucket(policy)?.id();
        let streams = schema
            .streams()
            .filter(|(stream, _)| stream.definition.bucket == bucket);
        Some((
            bucket,
            streams
                .flat_map(|(stream, _)| stream.progress.feeds.clone())
                .collect::<Vec<_>>(),
        ))
    });
    let Some((bucket, mut feeds)) = found else {
        return Ok(String::new());
    };
    feeds.sort_unstable();
    feeds.dedup();
    feeds.insert(0, bucket_name(engine, bucket));
    if feeds.iter().any(|name| name == sender) {
        return Err(Ring);
    }
    feeds.truncate(MAX_FEEDS);
    Ok(feeds.join(","))
}
