//! Works out what a change makes of the remotes and streams.

use crate::catalog::permission::ResourceId;
use crate::catalog::stream::{
    MAX_STREAMS, Refusals, Remote, SeenRetention, Stream, StreamChange, StreamDefinition,
    StreamProgress, StreamRepeat, Streams,
};
use crate::clock::Version;
use crate::error::OrganizationError;
use crate::table::schema::Schema;

type Result<T = ()> = std::result::Result<T, OrganizationError>;

pub(crate) fn plan(schema: &Schema, change: &StreamChange, version: Version) -> Result<Streams> {
    let mut all = schema.organization.streams.clone().unwrap_or_default();
    all.streams
        .retain(|_, stream| schema.bucket_by_id(stream.definition.bucket).is_some());

    match change {
        StreamChange::PutRemote(remote) => put_remote(&mut all, remote)?,
        StreamChange::DropRemote(id) => {
            if let Some(stream) = all
                .streams
                .values()
                .find(|stream| stream.definition.remote == *id)
            {
                return Err(OrganizationError::RemoteInUse(
                    stream.definition.name.clone(),
                ));
            }
            all.remotes
                .remove(id)
                .ok_or(OrganizationError::RemoteNotFound)?;
        }
        StreamChange::Create {
            id,
            definition,
            sends_history,
        } => {
            if all.streams.len() >= MAX_STREAMS {
                return Err(OrganizationError::TooMany("replications", MAX_STREAMS));
            }
            let progress = StreamProgress::new(version);
            let stream = Stream {
                id: *id,
                definition: definition.clone(),
                revision: 0,
                is_paused: false,
                progress,
            };
            put_stream(&mut all, schema, stream, *sends_history)?;
        }
        StreamChange::Update {
            id,
            definition,
            sends_history,
        } => {
            let old = all
                .streams
                .remove(id)
                .ok_or(OrganizationError::StreamNotFound)?;
            put_stream(&mut all, schema, updated(old, definition), *sends_history)?;
        }
        StreamChange::Drop(id) => drop(
            all.streams
                .remove(id)
                .ok_or(OrganizationError::StreamNotFound)?,
        ),
        StreamChange::Progress {
            id,
            revision,
            progress,
        } => {
            let is_current = |stream: &&mut Stream| {
                stream.revision == *revision && stream.progress.cursor <= progress.cursor
            };
            if let Some(stream) = all.streams.get_mut(id).filter(is_current) {
                stream.progress.clone_from(progress);
            }
        }
    }

    Ok(all)
}

fn check_name<'a>(
    kind: &'static str,
    id: ResourceId,
    name: &str,
    mut others: impl Iterator<Item = (ResourceId, &'a String)>,
) -> Result {
    if others.any(|(other, other_name)| other != id && other_name == name) {
        return Err(OrganizationError::NameTaken(kind, name.to_string()));
    }
    Ok(())
}

fn put_remote(all: &mut Streams, remote: &Remote) -> Result {
    check_name(
        "remote",
        remote.id,
        &remote.name,
        all.remotes.values().map(|other| (other.id, &other.name)),
    )?;
    all.remotes.insert(remote.id, remote.clone());
    if all.remotes.len() > MAX_STREAMS {
        return Err(OrganizationError::TooMany("remotes", MAX_STREAMS));
    }
    let users = all
        .streams
        .values_mut()
        .filter(|stream| stream.definition.remote == remote.id);
    users.for_each(|stream| stream.revision += 1);
    Ok(())
}

fn updated(old: Stream, definition: &StreamDefinition) -> Stream {
    let mut progress = old.progress;
    if let Some(refusals) = progress.refusals.take_if(|_| !definition.drops_refused) {
        repeat_refused(&mut progress, refusals);
    }
    if (definition.remote, &definition.remote_bucket)
        != (old.definition.remote, &old.definition.remote_bucket)
    {
        progress.downstream_buckets.clear();
    }
    Stream {
        definition: definition.clone(),
        revision: old.revision + 1,
        is_paused: false,
        progress,
        ..old
    }
}

fn repeat_refused(progress: &mut StreamProgress, refusals: Refusals) {
    let Some(mut spans) = refusals.spans else {
        progress.cursor = progress.cursor.min(refusals.cursor);
        progress.pass = None;
        return;
    };

    let mut cursor = refusals.cursor;
    if let Some(unfinished) = progress.repeat.take() {
        cursor = cursor.min(unfinished.cursor);
        spans.append(unfinished.spans);
    }
    progress.repeat = Some(StreamRepeat {
        cursor,
        spans,
        position: None,
    });
}

fn put_stream(
    all: &mut Streams,
    schema: &Schema,
    mut stream: Stream,
    sends_history: bool,
) -> Result {
    let definition = &stream.definition;
    let others = all
        .streams
        .values()
        .map(|other| (other.id, &other.definition.name));
    check_name("replication", stream.id, &definition.name, others)?;
    let bucket = schema
        .bucket_by_id(definition.bucket)
        .ok_or(OrganizationError::BucketNotFound)?;
    if !all.remotes.contains_key(&definition.remote) {
        return Err(OrganizationError::RemoteNotFound);
    }

    let progress = &mut stream.progress;
    progress
        .retention
        .get_or_insert(SeenRetention::new(bucket.policy, i64::MIN));
    if sends_history {
        progress.cursor = Version::ZERO;
        progress.pass = None;
        progress.repeat = None;
        // Points that had expired may still be on disk, but are no part of the history.
        progress.first_time_ns = progress
            .first_time_ns
            .max(bucket.policy.cutoff(progress.waiting_since_ns));
    }
    all.streams.insert(stream.id, stream);
    Ok(())
}
