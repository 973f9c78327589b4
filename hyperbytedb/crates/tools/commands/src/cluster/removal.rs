//! `cluster remove-node`, which takes a while because points move between nodes.

use std::io::Write;
use std::time::Duration;

use client::connection::{Connection, ConnectionError};
use proto::routes::Removal;
use serde_json::{Value, json};

use super::response::{REQUEST_TIMEOUT, post};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Prints the progress to standard error. Returns the node's last response and the text to print, once the node has
/// been removed.
pub fn remove_node(
    connection: &Connection,
    node_id: u32,
    addr: Option<&str>,
) -> Result<(Value, String), ConnectionError> {
    connection.announce_node();

    let body = json!({ "node_id": node_id, "addr": addr, "progress": true });
    let path = "/cluster/membership/remove-node";
    let mut shown = String::new();
    let (mut response, removed) = loop {
        let response = post::<Removal>(connection, path, &body, REQUEST_TIMEOUT)?;
        let progress = match response.body {
            Removal::InProgress { progress, .. } => progress,
            Removal::Finished(removed) => break (response.json, removed),
        };
        if shown != progress {
            // Progress is not worth failing for.
            let _written = writeln!(std::io::stderr(), "{progress}");
            shown = progress;
        }
        std::thread::sleep(POLL_INTERVAL);
    };
    if !shown.is_empty() {
        // The last request no longer finds the node among the voters.
        response["removed_from_voters"] = true.into();
    }
    let outcome = match removed.member_addr {
        Some(addr) => {
            format!("only an unused address was removed: node {node_id} is a member at {addr}")
        }
        None => format!("node {node_id} was removed"),
    };
    let text = match removed.warning {
        Some(warning) => format!("{outcome}\n! {warning}\n"),
        None => format!("{outcome}\n"),
    };
    Ok((response, text))
}
