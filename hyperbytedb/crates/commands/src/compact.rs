//! `hyperbytedb compact`: tells a running node to compact its files.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use client::connection::Connection;
use client::output::{count, ended, print, print_json};
use hyper::Method;
use serde_json::{Value, json};

/// The number of seconds that a single request waits for the end of the compaction.
const WAIT_SECS: u64 = 20;
/// Longer than the response can take, even on a busy node.
const LIMIT: Duration = Duration::from_secs(60);

/// Compact the data files of a running node.
///
/// Compaction leaves one file for each time partition.
#[derive(Debug, Clone, Args)]
pub struct Compact {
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
    /// Wait until the compaction is complete
    #[arg(long)]
    wait: bool,
    /// Print the node's response as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

#[must_use]
pub fn run(compact: &Compact) -> ExitCode {
    let wait_secs = if compact.wait { WAIT_SECS } else { 0 };
    let body = json!({ "db": compact.db, "rp": compact.policy, "wait_secs": wait_secs });
    loop {
        let connection = &compact.connection;
        let answer = match connection.ask(Method::POST, "/api/v1/compact", Some(&body), LIMIT) {
            Ok(answer) => answer,
            Err(error) => return ended(Err::<(), _>(error)),
        };
        let is_done = answer["done"] == true;
        if compact.wait && !is_done {
            continue;
        }
        match compact.json {
            true => print_json(&answer),
            false => print(&summary(&answer, is_done)),
        }
        return ExitCode::SUCCESS;
    }
}

fn summary(answer: &Value, is_done: bool) -> String {
    let databases = answer["databases"].as_array().into_iter().flatten();
    let policies = databases.flat_map(|database| database["policies"].as_array());
    let sum = |name: &str| -> u64 {
        let policies = policies.clone().flatten();
        policies.filter_map(|policy| policy[name].as_u64()).sum()
    };
    let files = count(sum("files"), "file");
    match is_done {
        true => format!("compaction complete: {files}\n"),
        false => format!(
            "compacting {files}, which will leave about {} fewer\n",
            sum("debt_files")
        ),
    }
}
