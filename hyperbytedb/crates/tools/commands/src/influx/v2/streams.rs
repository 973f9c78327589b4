//! `remote` and `replication`.

use serde_json::{Value, json};

use super::Result;
use super::call::{Call, with_query};
use super::output::{Layout, cells};

const REMOTES: &str = "/api/v2/remotes";
const STREAMS: &str = "/api/v2/replications";

pub(super) const REMOTE_FLAGS: &str =
    "id,i name,n description,d remote-url remote-api-token remote-org-id allow-insecure-tls!";
pub(super) const STREAM_FLAGS: &str = "id,i name,n description,d remote-id local-bucket-id remote-bucket remote-bucket-id \
    max-queue-bytes max-age drop-non-retryable-data! no-drop-non-retryable-data! send-history!";

const REMOTE: Layout = Layout {
    headers: &[
        "ID",
        "Name",
        "Org ID",
        "Remote URL",
        "Remote Org ID",
        "Allow Insecure TLS",
    ],
    cells: |item| {
        cells(
            item,
            &[
                "id",
                "name",
                "orgID",
                "remoteURL",
                "remoteOrgID",
                "allowInsecureTLS",
            ],
        )
    },
    sorts_keys: true,
};

#[rustfmt::skip]
const STREAM: Layout = Layout {
    headers: &[
        "ID", "Name", "Org ID", "Remote ID", "Local Bucket ID", "Remote Bucket ID", "Remote Bucket Name",
        "Remaining Bytes to be Synced", "Current Queue Bytes on Disk", "Max Queue Bytes", "Latest Status Code",
        "Drop Non-Retryable Data",
    ],
    cells: |item| cells(item, &[
        "id", "name", "orgID", "remoteID", "localBucketID", "remoteBucketID", "RemoteBucketName",
        "remainingBytesToBeSynced", "currentQueueSizeBytes", "maxQueueSizeBytes", "latestResponseCode",
        "dropNonRetryableData",
    ]),
    sorts_keys: true,
};

fn post(call: &Call<'_>, path: &str, mut body: Value) -> Result<Value> {
    if call.flags.is_set("id") {
        return Err("the node chooses the id: leave out --id".into());
    }
    body["orgID"] = call.organization()?.into();
    call.post(path, &body)
}

fn remove(call: &Call<'_>, collection: &str, layout: &Layout) -> Result {
    let path = call.item_path(collection)?;
    let item = call.get(&path)?;
    call.delete(&path)?;
    layout.print_deleted(call, item)
}

fn remote_body(call: &Call<'_>) -> Value {
    let flags = &call.flags;
    json!({
        "name": flags.get("name"),
        "description": flags.get("description"),
        "remoteURL": flags.get("remote-url"),
        "remoteAPIToken": flags.get("remote-api-token"),
        "remoteOrgID": flags.get("remote-org-id"),
        "allowInsecureTLS": flags.switch( "allow-insecure-tls"),
    })
}

pub(super) fn create_remote(call: &Call<'_>) -> Result {
    REMOTE.print(call, post(call, REMOTES, remote_body(call))?)
}

pub(super) fn list_remotes(call: &Call<'_>) -> Result {
    let organization = call.organization()?;
    let parameters = [
        ("org", organization.as_deref()),
        ("name", call.flags.get("name")),
        ("remoteURL", call.flags.get("remote-url")),
    ];
    REMOTE.print_list(
        call,
        call.list(&with_query(REMOTES, &parameters), "remotes")?,
    )
}

pub(super) fn update_remote(call: &Call<'_>) -> Result {
    REMOTE.print(
        call,
        call.patch(&call.item_path(REMOTES)?, &remote_body(call))?,
    )
}

pub(super) fn delete_remote(call: &Call<'_>) -> Result {
    remove(call, REMOTES, &REMOTE)
}

fn stream_body(call: &Call<'_>) -> Result<Value> {
    let flags = &call.flags;
    flags.exclude("drop-non-retryable-data", "no-drop-non-retryable-data")?;
    flags.exclude("remote-bucket", "remote-bucket-id")?;
    let keeps = flags.switch("no-drop-non-retryable-data");
    Ok(json!({
        "name": flags.get("name"),
        "description": flags.get("description"),
        "remoteID": flags.get("remote-id"),
        "localBucketID": flags.get("local-bucket-id"),
        "remoteBucketName": flags.get("remote-bucket"),
        "remoteBucketID": flags.get("remote-bucket-id"),
        "maxQueueSizeBytes": flags.parsed::<u64>("max-queue-bytes", "a number")?,
        "maxAgeSeconds": flags.parsed::<u64>("max-age", "a number of seconds")?,
        "dropNonRetryableData": flags.switch( "drop-non-retryable-data").or(keeps.map(|keeps| !keeps)),
        "sendHistory": flags.switch( "send-history"),
    }))
}

pub(super) fn create(call: &Call<'_>) -> Result {
    STREAM.print(call, post(call, STREAMS, stream_body(call)?)?)
}

pub(super) fn list(call: &Call<'_>) -> Result {
    let (flags, organization) = (&call.flags, call.organization()?);
    let parameters = [
        ("org", organization.as_deref()),
        ("name", flags.get("name")),
        ("remoteID", flags.get("remote-id")),
        ("localBucketID", flags.get("local-bucket-id")),
    ];
    STREAM.print_list(
        call,
        call.list(&with_query(STREAMS, &parameters), "replications")?,
    )
}

pub(super) fn update(call: &Call<'_>) -> Result {
    STREAM.print(
        call,
        call.patch(&call.item_path(STREAMS)?, &stream_body(call)?)?,
    )
}

pub(super) fn delete(call: &Call<'_>) -> Result {
    remove(call, STREAMS, &STREAM)
}
