//! `hyperbytedb compact`: starts a compaction on a running node.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use client::connection::{Connection, ConnectionError};
use client::output::{format_count, print, print_json, report_outcome};
use client::retry::Repetition;
use hyper::Method;
use serde_json::{Value, json};

/// The number of seconds that a single request waits for the end of the compaction.
const WAIT_SECS: u64 = 20;
/// The pause between two requests, in case the node answers without waiting.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Longer than the response can take, even on a busy node.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// Compact the data files of a running node.
///
/// Compaction leaves one file for each time partition of a measurement. Old partitions with little data share a file.
#[derive(Debug, Clone, Args)]
pub struct CompactCommand {
    /// Compact only this database
    #[arg(long, visible_alias = "database")]
    db: Option<String>,
    /// Compact only this retention policy
    #[arg(
        long = "rp",
        visible_alias = "retention-policy",
        value_name = "POLICY",
        requires = "db"
    )]
    policy: Option<String>,
    /// Wait until the compaction is complete, and the replaced files that nobody reads are removed
    #[arg(long)]
    wait: bool,
    /// Print the node's response as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

pub fn run(command: &CompactCommand) -> ExitCode {
    report_outcome(compact(command))
}

fn compact(command: &CompactCommand) -> Result<(), ConnectionError> {
    let connection = &command.connection;
    let wait_secs = if command.wait { WAIT_SECS } else { 0 };
    let body = json!({ "db": command.db, "rp": command.policy, "wait_secs": wait_secs });

    let (response, is_done) = loop {
        let response = connection.request_json_with(
            Repetition::SafeUnlessRefused,
            Method::POST,
            "/api/v1/compact",
            Some(&body),
            REQUEST_TIMEOUT,
        )?;
        let is_done = response["done"]
            .as_bool()
            .ok_or_else(|| connection.unexpected_response_error("the state of a compaction"))?;
        if is_done || !command.wait {
            break (response, is_done);
        }
        std::thread::sleep(POLL_INTERVAL);
    };

    if command.json {
        print_json(&response);
    } else {
        print(&format_summary(&response, is_done));
    }
    Ok(())
}

fn format_summary(response: &Value, is_done: bool) -> String {
    let databases = response["databases"].as_array().into_iter().flatten();
    let policies = databases.flat_map(|database| database["policies"].as_array());
    let sum = |name: &str| -> u64 {
        let policies = policies.clone().flatten();
        policies.filter_map(|policy| policy[name].as_u64()).sum()
    };
    let files = format_count(sum("files"), "file");
    if is_done {
        format!("compaction complete: {files}\n")
    } else {
        format!(
            "compacting {files}, which will reduce their number by about {}\n",
            sum("debt_files")
        )
    }
}
