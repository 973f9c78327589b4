//! `write`, `query`, `delete` and `v1 shell`. They look nothing up, so rights on one bucket are enough.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::PathBuf;

use flate2::bufread::MultiGzDecoder;
use import::BucketWrite;
use serde_json::json;
use tempfile::NamedTempFile;

use super::Result;
use super::call::{Call, with_query};
use crate::flux::{FluxClient, FluxFormat, query_request};
use crate::influx::run_shell;
use crate::shell::{Shell, ShellSettings};

const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b];

/// The query string that names the organization and the bucket.
fn bucket_query(call: &Call<'_>) -> Result<String> {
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

/// Where points come from.
enum Input<'a> {
    /// `-` is standard input.
    File(&'a str),
    Text(&'a str),
}

impl<'a> Input<'a> {
    /// The text, after any decompression.
    fn open(&self) -> Result<Box<dyn BufRead + 'a>> {
        let source: Box<dyn Read + 'a> = match *self {
            Input::Text(text) => Box::new(text.as_bytes()),
            Input::File("-") => Box::new(io::stdin()),
            Input::File(path) => {
                Box::new(File::open(path).map_err(|error| format!("{path}: {error}"))?)
            }
        };
        let mut reader = BufReader::new(source);
        if reader.fill_buf()?.starts_with(GZIP_MAGIC) {
            return Ok(Box::new(BufReader::new(MultiGzDecoder::new(reader))));
        }
        Ok(Box::new(reader))
    }
}

/// Joins the lines of `--header` and the inputs, each without its first `skipped` lines.
fn join(headers: &[String], inputs: &[Input<'_>], skipped: usize) -> Result<NamedTempFile> {
    let mut file = NamedTempFile::new()?;
    headers
        .iter()
        .try_for_each(|header| writeln!(file, "{header}"))?;
    for input in inputs {
        let mut reader = input.open()?;
        (0..skipped).try_for_each(|_| reader.skip_until(b'\n').map(drop))?;
        io::copy(&mut reader, &mut file)?;
        writeln!(file)?;
    }
    Ok(file)
}

pub(super) fn write(call: &Call<'_>) -> Result {
    let (flags, query) = (&call.flags, bucket_query(call)?);
    let precision = match call.setting("precision").as_deref() {
        None | Some("ns") => "ns",
        Some("us") => "u",
        Some("ms") => "ms",
        Some("s") => "s",
        Some(_) => return Err("the precision must be ns, us, ms or s".into()),
    };
    let mut inputs: Vec<Input<'_>> = flags
        .all("file")
        .iter()
        .map(|path| Input::File(path))
        .collect();
    match call.operand()? {
        None if !inputs.is_empty() => {}
        None | Some("-") => inputs.push(Input::File("-")),
        Some(text) => inputs.push(
            text.strip_prefix('@')
                .map_or(Input::Text(text), Input::File),
        ),
    }
    let (headers, skipped) = (
        flags.all("header"),
        flags.parsed("skipHeader", "a number")?.unwrap_or(0),
    );
    let has_csv_name = |input: &Input<'_>| matches!(input, Input::File(path) if path.trim_end_matches(".gz").rsplit('.').next() == Some("csv"));
    let is_csv = match flags.get("format") {
        None => !headers.is_empty() || inputs.iter().any(has_csv_name),
        Some("csv") => true,
        Some("lp") => false,
        Some(_) => return Err("the format must be lp or csv".into()),
    };
    let joined;
    let path = match inputs.as_slice() {
        [Input::File(path)] if headers.is_empty() && skipped == 0 => PathBuf::from(path),
        _ => {
            joined = join(headers, &inputs, skipped)?;
            joined.path().to_path_buf()
        }
    };
    let connection = call.api()?.clone();
    BucketWrite {
        connection,
        path,
        query,
        precision,
        is_csv,
    }
    .run()
}

pub(super) fn query(call: &Call<'_>) -> Result {
    let (script, connection) = (call.script()?, call.api()?);
    if !call.flags.is_set("raw") {
        let format = FluxFormat::Influx;
        return FluxClient { connection, format }.run(Some(&script));
    }
    let mut output = io::stdout().lock();
    let request = query_request(&script, false);
    connection
        .session()?
        .stream(request, &mut |chunk| output.write_all(chunk))?;
    Ok(output.flush()?)
}

pub(super) fn delete(call: &Call<'_>) -> Result {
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
    let found = name.and_then(|name| super::buckets::select(call, Some(&name), None).ok());
    if let Some(id) = found
        .as_ref()
        .and_then(|buckets| buckets.first()?["id"].as_str())
    {
        path = format!("{path}&bucketID={}", super::call::checked_id(id)?);
    }
    call.post(&path, &body).map(drop)
}

pub(super) fn open_shell(call: &Call<'_>) -> Result {
    run_shell(
        Shell::connect(call.connection()?, ShellSettings::default())?,
        None,
    )
}
