//! `cluster remove-node`, which takes a while because points move between nodes.

use std::io::Write;
use std::time::Duration;

use client::connection::{Connection, ConnectionError};
use hyper::Method;
use serde_json::{Value, json};

use super::REQUEST_TIMEOUT;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Prints the progress to standard error. Returns the node's last response and the text to print, once the node has
/// been removed.
pub fn remove_node(
    connection: &Connection,
    node_id: u32,
    addr: Option<&str>,
) -> Result<(Value, String), ConnectionError> {
    let body = json!({ "node_id": node_id, "addr": addr, "progress": true });
    let path = "/cluster/membership/remove-node";
    let mut shown = String::new();
    let mut response = loop {
        let response = connection.request_json(Method::POST, path, Some(&body), REQUEST_TIMEOUT)?;
        let Some(progress) = response["progress"].as_str() else {
            break response;
        };
        if shown != progress {
            // Progress is not worth failing for.
            let _written = writeln!(std::io::stderr(), "{progress}");
            shown = progress.to_string();
        }
        std::thread::sleep(POLL_INTERVAL);
    };
    if !shown.is_empty() {
        // The last request no longer finds the node among the voters.
        response["removed_from_voters"] = true.into();
    }
    let outcome = match response["member_addr"].as_str() {
        Some(addr) => {
            format!("only an unused address was removed: node {node_id} is a member at {addr}")
        }
        None => format!("node {node_id} was removed"),
    };
    let text = match response["warning"].as_str() {
        Some(warning) => format!("{outcome}\n! {warning}\n"),
        None => format!("{outcome}\n"),
    };
    Ok((response, text))
}
