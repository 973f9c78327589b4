//! `replications`: the streams that copy buckets to remotes.
//!
//! Unlike InfluxDB's, a stream has no queue: it reads the points from storage. `currentQueueSizeBytes` is therefore
//! always 0. With `validate=true`, a request to create or change a stream only tests the remote, and stores nothing.

use std::ops::RangeInclusive;

use api_types::{StreamBody, StreamList};
use auth::generate_id;
use points::calendar::SECOND_NS;
use storage::{
    OrganizationError, RemoteBucket, ResourceId, Stream, StreamChange, StreamDefinition,
};

use crate::organization::check_organization_parameters;
use crate::remotes::{self, check_name, set_text};
use crate::request::{check_length, non_empty};
use crate::{ApiError, ApiRequest, ApiResponse, Management, check_organization, parse_id};

/// InfluxDB's bounds and defaults.
const MIN_QUEUE_BYTES: u64 = 33_554_430;
const AGE_SECONDS: RangeInclusive<i64> = 60..=5_184_000;
const DEFAULT_AGE_SECONDS: i64 = 604_800;

/// A name takes precedence over an id.
fn remote_bucket(body: &StreamBody) -> Result<Option<RemoteBucket>, ApiError> {
    check_length("remoteBucketName", body.remote_bucket_name.as_ref())?;
    Ok(match non_empty(body.remote_bucket_name.as_ref()) {
        Some(name) => Some(RemoteBucket::Name(name.to_string())),
        None => {
            optional_id("remoteBucketID", body.remote_bucket_id.as_ref())?.map(RemoteBucket::Id)
        }
    })
}

/// Applies the members that are present to `definition`, and validates the result.
fn apply_body(
    body: StreamBody,
    node: &Management,
    mut definition: StreamDefinition,
) -> Result<StreamDefinition, ApiError> {
    node.engine.with_schema(|schema| {
        check_organization(&schema.organization, non_empty(body.org_id.as_ref()))
    })?;
    if optional_id("localBucketID", body.local_bucket_id.as_ref())?
        .is_some_and(|id| id != definition.bucket)
    {
        return Err(ApiError::invalid(
            "localBucketID cannot be changed: create another replication",
        ));
    }

    definition.remote =
        optional_id("remoteID", body.remote_id.as_ref())?.unwrap_or(definition.remote);
    definition.remote_bucket = remote_bucket(&body)?.unwrap_or(definition.remote_bucket);
    definition.drops_refused = body
        .drop_non_retryable_data
        .unwrap_or(definition.drops_refused);

    definition.queue_bytes_max = body
        .max_queue_size_bytes
        .unwrap_or(definition.queue_bytes_max);
    if definition.queue_bytes_max < MIN_QUEUE_BYTES {
        return Err(ApiError::invalid(format!(
            "maxQueueSizeBytes must be at least {MIN_QUEUE_BYTES}"
        )));
    }

    definition.age_ns_max = match body.max_age_seconds {
        None => definition.age_ns_max,
        Some(0) => DEFAULT_AGE_SECONDS * SECOND_NS,
        Some(seconds) if AGE_SECONDS.contains(&seconds) => seconds * SECOND_NS,
        Some(_) => {
            let (least, most) = AGE_SECONDS.into_inner();
            return Err(ApiError::invalid(format!(
                "maxAgeSeconds must be 0, or from {least} to {most}"
            )));
        }
    };

    set_text(&mut definition.name, "name", body.name)?;
    set_text(&mut definition.description, "description", body.description)?;
    check_name(&definition.name)?;
    Ok(definition)
}

/// Parses an id unless it is missing or empty. The error names the member.
fn optional_id(member: &str, text: Option<&String>) -> Result<Option<ResourceId>, ApiError> {
    let id = non_empty(text).map(parse_id).transpose();
    id.map_err(|error| ApiError::invalid(format!("{member}: {error}")))
}

fn to_json(node: &Management, stream: &Stream) -> api_types::Stream {
    let definition = &stream.definition;
    let status = node.streams.status(stream);
    let progress = &status.progress;
    let refusals = progress.refusals.as_ref();
    let (bucket_name, bucket_id) = match &definition.remote_bucket {
        RemoteBucket::Name(name) => (name.as_str(), None),
        RemoteBucket::Id(id) => ("", Some(id)),
    };
    api_types::Stream {
        id: stream.id.to_string(),
        org_id: node
            .engine
            .with_schema(|schema| schema.organization.id().to_string()),
        name: definition.name.clone(),
        description: definition.description.clone(),
        remote_id: definition.remote.to_string(),
        local_bucket_id: definition.bucket.to_string(),
        remote_bucket_id: bucket_id.map(ToString::to_string),
        remote_bucket_name: bucket_name.to_string(),
        max_queue_size_bytes: definition.queue_bytes_max,
        max_age_seconds: definition.age_ns_max / SECOND_NS,
        drop_non_retryable_data: definition.drops_refused,
        current_queue_size_bytes: 0,
        remaining_bytes_to_be_synced: status.unsent_bytes,
        latest_response_code: progress.status,
        latest_error_message: progress.error.clone(),
        lag_seconds: status.lag.as_secs(),
        expired_points: progress.expired_points,
        refused_points: refusals.map_or(0, |refusals| refusals.lines),
        latest_refusal: refusals.map(|refusals| refusals.reason.clone()),
    }
}

fn find(node: &Management, id: ResourceId) -> Result<Stream, ApiError> {
    let stream = node.engine.with_schema(|schema| {
        schema
            .streams()
            .map(|(stream, _)| stream)
            .find(|stream| stream.id == id)
            .cloned()
    });
    Ok(stream.ok_or(OrganizationError::StreamNotFound)?)
}

pub(crate) fn list(node: &Management, request: &ApiRequest) -> Result<ApiResponse, ApiError> {
    let remote = request.id_parameter("remoteID")?;
    let bucket = request.id_parameter("localBucketID")?;
    let mut streams: Vec<Stream> = node.engine.with_schema(|schema| {
        check_organization_parameters(request, schema)
            .map(|_| schema.streams().map(|(stream, _)| stream.clone()).collect())
    })?;
    streams.retain(|Stream { definition, .. }| {
        request
            .parameter("name")
            .is_none_or(|name| name == definition.name)
            && remote.is_none_or(|id| id == definition.remote)
            && bucket.is_none_or(|id| id == definition.bucket)
    });
    let replications = streams.iter().map(|stream| to_json(node, stream)).collect();
    Ok(ApiResponse::ok(StreamList { replications }))
}

pub(crate) fn get(node: &Management, id: ResourceId) -> Result<ApiResponse, ApiError> {
    Ok(ApiResponse::ok(to_json(node, &find(node, id)?)))
}

pub(crate) fn create(node: &Management, request: &ApiRequest) -> Result<ApiResponse, ApiError> {
    let body: StreamBody = request.json()?;
    let missing = |member: &str| ApiError::invalid(format!("{member} is missing"));
    let defaults = StreamDefinition {
        name: String::new(),
        description: String::new(),
        remote: optional_id("remoteID", body.remote_id.as_ref())?
            .ok_or_else(|| missing("remoteID"))?,
        bucket: optional_id("localBucketID", body.local_bucket_id.as_ref())?
            .ok_or_else(|| missing("localBucketID"))?,
        remote_bucket: remote_bucket(&body)?
            .ok_or_else(|| missing("remoteBucketName or remoteBucketID"))?,
        queue_bytes_max: 2 * MIN_QUEUE_BYTES,
        age_ns_max: DEFAULT_AGE_SECONDS * SECOND_NS,
        drops_refused: false,
    };
    let id = generate_id();
    let sends_history = body.send_history == Some(true);
    let definition = apply_body(body, node, defaults)?;
    let change = StreamChange::Create {
        id,
        definition: definition.clone(),
        sends_history,
    };
    if request.flag("validate")? == Some(true) {
        node.engine.check_stream_change(&change)?;
        return validate(node, &definition);
    }
    node.change_streams(change, &request.actor())?;
    Ok(ApiResponse::created(to_json(node, &find(node, id)?)))
}

pub(crate) fn update(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse, ApiError> {
    let stream = find(node, id)?;
    let body = request.json::<StreamBody>()?;
    let sends_history = body.send_history == Some(true);
    let definition = apply_body(body, node, stream.definition)?;
    if request.flag("validate")? == Some(true) {
        return validate(node, &definition);
    }
    node.change_streams(
        StreamChange::Update {
            id,
            definition,
            sends_history,
        },
        &request.actor(),
    )?;
    get(node, id)
}

pub(crate) fn delete(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse, ApiError> {
    node.change_streams(StreamChange::Drop(id), &request.actor())?;
    Ok(ApiResponse::no_content())
}

pub(crate) fn validate_stored(node: &Management, id: ResourceId) -> Result<ApiResponse, ApiError> {
    validate(node, &find(node, id)?.definition)
}

fn validate(node: &Management, definition: &StreamDefinition) -> Result<ApiResponse, ApiError> {
    let outcome = node
        .streams
        .validate(&remotes::find(node, definition.remote)?, definition);
    outcome.map_err(|error| {
        ApiError::invalid(format!("replication parameters fail validation: {error}"))
    })?;
    Ok(ApiResponse::no_content())
}
