//! `query`, `delete` and `v1 shell`. Like `write`, they look nothing up, so rights on one bucket are enough.

use api_types::BucketList;
use serde_json::json;

use super::Result;
use super::buckets::BUCKETS;
use super::call::{Call, with_query};
use super::command::{Command, DELETE, Flag, V1};
use crate::flux::{FluxClient, FluxFormat, print_raw};
use crate::influx::run_shell;
use crate::shell::{Shell, ShellSettings};

pub(super) const BUCKET_FLAG: Flag = Flag::value("bucket", "NAME", "the bucket")
    .or(&["b"])
    .with_variable("INFLUX_BUCKET_NAME");
pub(super) const BUCKET_ID_FLAG: Flag =
    Flag::value("bucket-id", "ID", "the bucket, by its id").with_variable("INFLUX_BUCKET_ID");

#[rustfmt::skip]
pub(super) const COMMANDS: &[Command] = &[
    Command {
        words: &[&["query"]],
        help: "Run a Flux script from a file, an argument or standard input",
        operands: Some("[SCRIPT | @FILE | -]"),
        flags: &[
            Flag::value("file", "FILE", "read the script from this file").or(&["f"]),
            Flag::switch("raw", "print annotated CSV in place of tables").or(&["r"]),
            Flag::refused("profilers", "use `hyperbytedb query --flux`, and see docs/reference/flux.md").or(&["p"]),
        ],
        run: query,
    },
    Command {
        words: &[DELETE],
        help: "Delete the points of a bucket in a time range",
        operands: None,
        flags: &[
            BUCKET_FLAG,
            BUCKET_ID_FLAG,
            Flag::value("start", "TIME", "the start of the range, in RFC 3339"),
            Flag::value("stop", "TIME", "the end of the range, in RFC 3339"),
            Flag::value("predicate", "CONDITION", "only the series that match, such as 'host=\"a\"'").or(&["p"]),
        ],
        run: delete,
    },
    Command {
        words: &[V1, &["shell"]],
        help: "Run InfluxQL at a prompt or from standard input",
        operands: None,
        flags: &[],
        run: open_shell,
    },
];

/// The query string that names the organization and the bucket.
pub(super) fn bucket_query(call: &Call<'_>) -> Result<String> {
    let bucket = call
        .id_or_name("bucket")
        .ok_or("must specify a bucket with --bucket or --bucket-id")?;
    let organization = call.organization()?;
    let query = with_query(
        "",
        &[("org", organization.as_deref()), ("bucket", Some(&bucket))],
    );
    Ok(query[1..].to_string())
}

fn query(call: &Call<'_>) -> Result {
    let script = call.script()?;
    let connection = call.api()?;
    if !call.flags.is_set("raw") {
        let format = FluxFormat::Influx;
        return FluxClient { connection, format }.run(Some(&script));
    }
    print_raw(connection, &script)
}

fn delete(call: &Call<'_>) -> Result {
    // An unset shell variable must not widen the delete to the whole bucket.
    if call.flags.is_blank("predicate") {
        return Err("the predicate is empty: leave the flag out to delete all series".into());
    }
    let mut body = json!({ "start": call.required("start")?, "stop": call.required("stop")? });
    if let Some(predicate) = call.flags.get("predicate") {
        body["predicate"] = predicate.into();
    }
    let mut path = format!("/api/v2/delete?{}", bucket_query(call)?);
    // Without a stored token, the name of a database would mean all its policies. A token that may only write finds no bucket.
    let name = call
        .id_or_name("bucket")
        .filter(|name| storage::ResourceId::parse(name).is_none());
    let buckets = match name {
        Some(name) => call
            .list::<BucketList>(&with_query(BUCKETS, &[("name", Some(&name))]))
            .map_err(|error| {
                format!("cannot look up the bucket, which --bucket-id avoids: {error}")
            })?,
        None => Vec::new(),
    };
    if let Some(bucket) = buckets.first() {
        let id = storage::ResourceId::parse(&bucket.id).ok_or(
            "with USER:PASSWORD as the token, pass the --bucket-id that `hyperbytedb influx bucket list` shows, or \
             sign in with `hyperbytedb influx config create -p USER:PASSWORD`",
        )?;
        path = format!("{path}&bucketID={id}");
    }
    call.submit(&path, &body)
}

fn open_shell(call: &Call<'_>) -> Result {
    run_shell(
        Shell::connect(call.connection()?, ShellSettings::default())?,
        None,
    )
}
