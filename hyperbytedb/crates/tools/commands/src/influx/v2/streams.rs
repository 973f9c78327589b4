//! `remote` and `replication`.

use api_types::{Remote, RemoteBody, RemoteList, Stream, StreamBody, StreamList};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Result;
use super::call::{Call, checked_id, with_query};
use super::command::{CREATE, Command, DELETE, Flag, LIST, UPDATE, Word};
use super::output::{Layout, optional_cell};

const REMOTES: &str = "/api/v2/remotes";
const STREAMS: &str = "/api/v2/replications";

const REMOTE_WORD: Word = &["remote"];
const REPLICATION: Word = &["replication"];

#[rustfmt::skip]
const REMOTE_FLAGS: &[Flag] = &[
    Flag::id("the remote to update; the node chooses the id of a new one"),
    Flag::name("its name"),
    Flag::description(),
    Flag::value("remote-url", "URL", "the address of the other server"),
    Flag::value("remote-api-token", "TOKEN", "a token that may write there"),
    Flag::value("remote-org-id", "ID", "the organization there"),
    Flag::switch("allow-insecure-tls", "accept any certificate of that server"),
];

#[rustfmt::skip]
const STREAM_FLAGS: &[Flag] = &[
    Flag::id("the stream to update; the node chooses the id of a new one"),
    Flag::name("its name"),
    Flag::description(),
    Flag::value("remote-id", "ID", "the remote that gets the points"),
    Flag::value("local-bucket-id", "ID", "the bucket whose points are copied"),
    Flag::value("remote-bucket", "NAME", "the bucket on the remote"),
    Flag::value("remote-bucket-id", "ID", "the bucket on the remote, by its id"),
    Flag::value("max-queue-bytes", "BYTES", "is stored, but has no effect"),
    Flag::value("max-age", "SECONDS", "how long expired points are kept for sending (default: a week)"),
    Flag::switch("drop-non-retryable-data", "give up the points that the remote rejects"),
    Flag::switch("no-drop-non-retryable-data", "send them again after an update of the stream"),
    Flag::switch("send-history", "also copy the points that the bucket has already"),
];

#[rustfmt::skip]
pub(super) const COMMANDS: &[Command] = &[
    Command {
        words: &[REMOTE_WORD, CREATE],
        help: "Add a remote, which is a server that replication streams write to",
        operands: None,
        flags: REMOTE_FLAGS,
        run: create_remote,
    },
    Command {
        words: &[REMOTE_WORD, LIST],
        help: "List remotes",
        operands: None,
        flags: &[Flag::name("only this remote"), Flag::value("remote-url", "URL", "only those with this address")],
        run: list_remotes,
    },
    Command {
        words: &[REMOTE_WORD, UPDATE],
        help: "Change a remote",
        operands: None,
        flags: REMOTE_FLAGS,
        run: update_remote,
    },
    Command {
        words: &[REMOTE_WORD, DELETE],
        help: "Delete a remote",
        operands: None,
        flags: &[
            Flag::id("the remote"),
            Flag::switch("delete-replications", "first delete its replication streams"),
        ],
        run: delete_remote,
    },
    Command {
        words: &[REPLICATION, CREATE],
        help: "Create a replication stream, which copies a bucket to a remote",
        operands: None,
        flags: STREAM_FLAGS,
        run: create,
    },
    Command {
        words: &[REPLICATION, LIST],
        help: "List replication streams",
        operands: None,
        flags: &[
            Flag::name("only this stream"),
            Flag::value("remote-id", "ID", "only those to this remote"),
            Flag::value("local-bucket-id", "ID", "only those of this bucket"),
        ],
        run: list,
    },
    Command {
        words: &[REPLICATION, UPDATE],
        help: "Change a replication stream",
        operands: None,
        flags: STREAM_FLAGS,
        run: update,
    },
    Command {
        words: &[REPLICATION, DELETE],
        help: "Delete a replication stream",
        operands: None,
        flags: &[Flag::id("the stream")],
        run: delete,
    },
];

const REMOTE: Layout<Remote> = Layout {
    headers: &[
        "ID",
        "Name",
        "Org ID",
        "Remote URL",
        "Remote Org ID",
        "Allow Insecure TLS",
    ],
    cells: |remote| {
        vec![
            remote.id.clone(),
            remote.name.clone(),
            remote.org_id.clone(),
            remote.url.clone(),
            optional_cell(remote.remote_org_id.as_ref()),
            remote.allows_insecure_tls.to_string(),
        ]
    },
    sorts_keys: true,
};

#[rustfmt::skip]
const STREAM: Layout<Stream> = Layout {
    headers: &[
        "ID", "Name", "Org ID", "Remote ID", "Local Bucket ID", "Remote Bucket ID", "Remote Bucket Name",
        "Remaining Bytes to be Synced", "Current Queue Bytes on Disk", "Max Queue Bytes", "Latest Status Code",
        "Drop Non-Retryable Data",
    ],
    cells: |stream| vec![
        stream.id.clone(),
        stream.name.clone(),
        stream.org_id.clone(),
        stream.remote_id.clone(),
        stream.local_bucket_id.clone(),
        optional_cell(stream.remote_bucket_id.as_ref()),
        stream.remote_bucket_name.clone(),
        stream.remaining_bytes_to_be_synced.to_string(),
        stream.current_queue_size_bytes.to_string(),
        stream.max_queue_size_bytes.to_string(),
        optional_cell(stream.latest_response_code.as_ref()),
        stream.drop_non_retryable_data.to_string(),
    ],
    sorts_keys: true,
};

fn post<T: DeserializeOwned>(call: &Call<'_>, path: &str, body: &impl Serialize) -> Result<T> {
    if call.flags.is_set("id") {
        return Err("the node chooses the id: leave out --id".into());
    }
    call.post(path, body)
}

fn remove<T: Serialize + DeserializeOwned>(
    call: &Call<'_>,
    collection: &str,
    layout: &Layout<T>,
) -> Result {
    let path = call.item_path(collection)?;
    let item = call.get(&path)?;
    call.delete(&path)?;
    layout.print_deleted(call, &item)
}

fn remote_body(call: &Call<'_>) -> RemoteBody {
    RemoteBody {
        org_id: None,
        name: call.text("name"),
        description: call.text("description"),
        url: call.text("remote-url"),
        token: call.text("remote-api-token").map(Into::into),
        remote_org_id: call.text("remote-org-id"),
        allows_insecure_tls: call.flags.switch("allow-insecure-tls"),
    }
}

fn create_remote(call: &Call<'_>) -> Result {
    let body = RemoteBody {
        org_id: call.organization()?,
        ..remote_body(call)
    };
    REMOTE.print(call, &post(call, REMOTES, &body)?)
}

fn list_remotes(call: &Call<'_>) -> Result {
    let organization = call.organization()?;
    let parameters = [
        ("org", organization.as_deref()),
        ("name", call.flags.get("name")),
        ("remoteURL", call.flags.get("remote-url")),
    ];
    REMOTE.print_list(
        call,
        &call.list::<RemoteList>(&with_query(REMOTES, &parameters))?,
    )
}

fn update_remote(call: &Call<'_>) -> Result {
    REMOTE.print(
        call,
        &call.patch(&call.item_path(REMOTES)?, &remote_body(call))?,
    )
}

fn delete_remote(call: &Call<'_>) -> Result {
    if call.flags.is_set("delete-replications") {
        let remote = checked_id(call.required("id")?)?;
        let path = with_query(STREAMS, &[("remoteID", Some(remote))]);
        for stream in call.list::<StreamList>(&path)? {
            call.delete(&format!("{STREAMS}/{}", checked_id(&stream.id)?))?;
        }
    }
    remove(call, REMOTES, &REMOTE)
}

fn stream_body(call: &Call<'_>) -> Result<StreamBody> {
    let flags = &call.flags;
    flags.exclude("drop-non-retryable-data", "no-drop-non-retryable-data")?;
    flags.exclude("remote-bucket", "remote-bucket-id")?;
    let keeps = flags.switch("no-drop-non-retryable-data");
    Ok(StreamBody {
        org_id: None,
        name: call.text("name"),
        description: call.text("description"),
        remote_id: call.text("remote-id"),
        local_bucket_id: call.text("local-bucket-id"),
        remote_bucket_name: call.text("remote-bucket"),
        remote_bucket_id: call.text("remote-bucket-id"),
        max_queue_size_bytes: flags.parsed("max-queue-bytes", "a number")?,
        max_age_seconds: flags.parsed("max-age", "a number of seconds")?,
        drop_non_retryable_data: flags
            .switch("drop-non-retryable-data")
            .or(keeps.map(|keeps| !keeps)),
        send_history: flags.switch("send-history"),
    })
}

fn create(call: &Call<'_>) -> Result {
    let body = StreamBody {
        org_id: call.organization()?,
        ..stream_body(call)?
    };
    STREAM.print(call, &post(call, STREAMS, &body)?)
}

fn list(call: &Call<'_>) -> Result {
    let flags = &call.flags;
    let organization = call.organization()?;
    let parameters = [
        ("org", organization.as_deref()),
        ("name", flags.get("name")),
        ("remoteID", flags.get("remote-id")),
        ("localBucketID", flags.get("local-bucket-id")),
    ];
    STREAM.print_list(
        call,
        &call.list::<StreamList>(&with_query(STREAMS, &parameters))?,
    )
}

fn update(call: &Call<'_>) -> Result {
    STREAM.print(
        call,
        &call.patch(&call.item_path(STREAMS)?, &stream_body(call)?)?,
    )
}

fn delete(call: &Call<'_>) -> Result {
    remove(call, STREAMS, &STREAM)
}
