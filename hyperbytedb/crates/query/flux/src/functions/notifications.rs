//! `http.post` and `secrets.get`, which only the run of a task may call.
//!
//! They are declared as functions of tables, because the interpreter never evaluates those for several rows at once.
//! Such an evaluation would be wrong for a function that sends requests. It would send from a branch of an `if` that no
//! row takes, and it would send only one request for several rows whose requests are equal.

use super::arguments::{Any, Bytes, Text, wrong_type};
use super::declare::declare;
use super::{Call, Function};
use crate::error::{Error, ErrorKind, Result};
use crate::plan::NeedsStorage;
use crate::storage::{Post, Storage};
use crate::value::{Record, Value};

pub(crate) const POST: &str = "http.post";
pub(crate) const GET_SECRET: &str = "influxdata/influxdb/secrets.get";
/// The functions that give each series a level.
pub(crate) const CHECKS: [&str; 2] = [
    "influxdata/influxdb/monitor.check",
    "influxdata/influxdb/monitor.deadman",
];
/// Stands for a secret while a script is compiled. No name of a bucket contains it.
pub(crate) const SECRET_PLACEHOLDER: &str = "\0";

pub(super) const FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// Sends a request from [a task](notifications.md), and returns the status of the response.
    "http.post"(url: Text, headers: Option<Record>, data: Option<Bytes>) => post(call, url, headers, data.unwrap_or_default());
    /// Announces the URL of an endpoint to the node, and returns it.
    "http._checkEndpoint"(url: Text) => check_endpoint(call, url);
    /// Returns the status from `send(r)`, or 0 if the script fails for this row.
    "http._sendRow"(send: Any, r: Any) => send_row(call, send, r);
    /// The value of a [secret](notifications.md#secrets), in a task.
    "influxdata/influxdb/secrets.get"(key: Text) => ask_node(call, SECRET_PLACEHOLDER.into(), |node| call.new_string(node.secret(key)?));
};

fn post(call: &Call<'_>, url: &str, headers: Option<&Record>, data: &[u8]) -> Result<Value> {
    let request = Post {
        url,
        headers: headers.map(header_texts).transpose()?.unwrap_or_default(),
        data,
    };

    if call.machine.settings().is_muted {
        return Ok(Value::Int(200));
    }
    ask_node(call, Value::Int(200), |node| {
        Ok(Value::Int(node.post(&request)?.into()))
    })
}

/// The name and the value of each header.
pub(super) fn header_texts(headers: &Record) -> Result<Vec<(&str, &str)>> {
    headers
        .iter()
        .map(|(name, value)| match value {
            Value::String(text) => Ok((&**name, &**text)),
            other => Err(wrong_type("headers has a member that", "a string", other)),
        })
        .collect()
}

fn check_endpoint(call: &Call<'_>, url: &str) -> Result<Value> {
    let settings = call.machine.settings();
    if let Some(run) = call.machine.run(&settings)
        && !settings.is_muted
    {
        run.storage.check_endpoint(url);
    }
    Ok(url.into())
}

fn send_row(call: &Call<'_>, send: &Value, row: &Value) -> Result<Value> {
    let result = call.invoke(send, &mut [("r", row.clone())], None);

    let settings = call.machine.settings();
    match (result, call.machine.run(&settings)) {
        (Err(error), Some(run)) if error.kind() == ErrorKind::Script => {
            run.storage.skip_request(error)?;
            Ok(Value::Int(0))
        }
        (result, _) => result,
    }
}

/// While a script is compiled, `placeholder` stands for the answer. The planner gets none, since it would build that
/// into the plan.
fn ask_node(
    call: &Call<'_>,
    placeholder: Value,
    ask: impl FnOnce(&dyn Storage) -> Result<Value>,
) -> Result<Value> {
    let settings = call.machine.settings();
    if let Some(run) = call.machine.run(&settings) {
        return ask(run.storage);
    }
    if !call.machine.allows_placeholders {
        return Err(Error::node(NeedsStorage));
    }

    call.machine.has_used_placeholder.set(true);
    Ok(placeholder)
}
