//! `hyperbytedb cluster`: shows the state of the nodes and changes the membership.

use std::fmt::Write;
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use client::connection::{Connection, ConnectionError};
use client::output::{aligned, print, print_over, word};
use hyper::Method;
use serde_json::{Value, json};

/// Longer than the nodes' own timeouts for each other.
const LIMIT: Duration = Duration::from_secs(30);
/// The nodes may have to read all their files.
const COMPARE_LIMIT: Duration = Duration::from_secs(600);
/// The pause between two comparisons.
const AGAIN: Duration = Duration::from_millis(500);

/// Show the state of a cluster, or change its members
#[derive(Debug, Args)]
pub struct ClusterCommand {
    #[command(subcommand)]
    what: What,
    #[command(flatten)]
    connection: Connection,
    /// Print the node's response as JSON
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum What {
    /// Show the leader, and how far the other nodes are behind this one
    Status {
        /// Also compare the data of all nodes, and list the days that differ
        #[arg(long)]
        digests: bool,
        /// Compare until all nodes have the same data, and fail if they still differ after SECS seconds
        #[arg(long, value_name = "SECS")]
        wait_equal: Option<u64>,
        /// Repeat every SECS seconds until interrupted
        #[arg(long, value_name = "SECS", conflicts_with = "wait_equal")]
        watch: Option<u64>,
    },
    /// Hand over leadership before this node is stopped
    Drain,
    /// Add a node that is not in the other nodes' configuration, or update a node's address
    AddNode {
        /// The node's `cluster.node_id`
        node_id: u32,
        /// The node's `cluster.cluster_addr`
        addr: String,
    },
    /// Remove a node permanently; it can only rejoin with empty directories
    RemoveNode {
        /// The node's `cluster.node_id`
        node_id: u32,
        /// The node's `cluster.cluster_addr`; required if it has not been seen since the queried node started
        addr: Option<String>,
    },
}

/// Runs the command and prints its result.
///
/// # Errors
/// When the node is unreachable or rejects the request.
pub fn run(command: &ClusterCommand) -> Result<(), ConnectionError> {
    let What::Status {
        watch: Some(seconds),
        ..
    } = command.what
    else {
        return answer(command).map(|text| print(&text));
    };
    // Errors are printed, too, since a user may be watching for a node that stops answering.
    while print_over(&answer(command).unwrap_or_else(|error| format!("{error}\n"))) {
        std::thread::sleep(Duration::from_secs(seconds.max(1)));
    }
    Ok(())
}

fn answer(command: &ClusterCommand) -> Result<String, ConnectionError> {
    let get = |path| command.connection.ask(Method::GET, path, None, LIMIT);
    let post = |path, body| {
        let connection = &command.connection;
        connection.ask(Method::POST, path, Some(&body), LIMIT)
    };
    let (answer, text) = match &command.what {
        What::Status {
            digests,
            wait_equal,
            ..
        } => {
            let compared = match *digests || wait_equal.is_some() {
                true => Some(compare(&command.connection, wait_equal.unwrap_or(0))?),
                false => None,
            };
            // Requested last, because a comparison can take minutes.
            let mut answer = json!({
                "leader": get("/cluster/leader").unwrap_or(Value::Null),
                "metrics": get("/cluster/metrics")?,
            });
            let mut text = table(&answer);
            if let Some(compared) = compared {
                text.push_str(&differences(&compared));
                if wait_equal.is_some() && !are_equal(&compared) {
                    return Err(ConnectionError::Different(text));
                }
                if !are_compared(&compared) {
                    return Err(ConnectionError::NotCompared(text));
                }
                answer["replicas"] = compared;
            }
            (answer, text)
        }
        What::Drain => {
            let answer = post("/internal/drain", Value::Null)?;
            let text = format!(
                "draining; {} entries are still being sent\n",
                answer["remaining"]
            );
            (answer, text)
        }
        What::AddNode { node_id, addr } => {
            let body = json!({ "node_id": node_id, "addr": addr });
            let answer = post("/cluster/membership/add-node", body)?;
            let told = match answer["heard"].as_bool() {
                Some(false) => "was added, but does not respond: start it, or check the address",
                _ => "was added",
            };
            (answer, format!("node {node_id} at {addr} {told}\n"))
        }
        What::RemoveNode { node_id, addr } => {
            let body = json!({ "node_id": node_id, "addr": addr });
            let answer = post("/cluster/membership/remove-node", body)?;
            (answer, format!("node {node_id} was removed\n"))
        }
    };
    Ok(match command.json {
        true => format!("{answer}\n"),
        false => text,
    })
}

/// Compares the data of all nodes. While it differs, repeats the comparison for up to `wait_secs` seconds.
fn compare(connection: &Connection, wait_secs: u64) -> Result<Value, ConnectionError> {
    let until = Instant::now() + Duration::from_secs(wait_secs);
    loop {
        let path = "/cluster/replicas?flush=true";
        let compared = connection.ask(Method::GET, path, None, COMPARE_LIMIT);
        let compared = compared.and_then(|mut compared| {
            // A node that is still syncing lacks data, even if its last comparison found no difference.
            let metrics = connection.ask(Method::GET, "/cluster/metrics", None, LIMIT)?;
            compared["syncing"] = syncing(&metrics).into();
            Ok(compared)
        });
        let is_over = Instant::now() >= until;
        match compared {
            Ok(compared) if is_over || are_equal(&compared) => return Ok(compared),
            Err(error) if is_over => return Err(error),
            _ => std::thread::sleep(AGAIN),
        }
    }
}

fn peers(compared: &Value) -> impl Iterator<Item = &Value> {
    compared["peers"].as_array().into_iter().flatten()
}

/// Returns true if all data was compared and is the same.
fn are_equal(compared: &Value) -> bool {
    let is_whole = compared["syncing"].as_array().is_none_or(Vec::is_empty);
    is_whole && peers(compared).all(|peer| peer["state"] == "equal" && peer["busy_hours"] == 0)
}

/// Returns true if the contents of every node are known.
fn are_compared(compared: &Value) -> bool {
    peers(compared).all(|peer| peer["error"].as_str().unwrap_or_default().is_empty())
}

/// The nodes that are still copying data from others and answer no queries.
fn syncing(metrics: &Value) -> Vec<String> {
    let own = (&metrics["state"], &metrics["node_addr"]);
    let peers = metrics["peers"].as_array().into_iter().flatten();
    let all = peers
        .map(|peer| (&peer["state"], &peer["addr"]))
        .chain([own]);
    let syncing = all.filter(|(state, _)| *state == "syncing");
    syncing.map(|(_, addr)| word(addr)).collect()
}

/// Formats `/cluster/replicas` as text.
fn differences(compared: &Value) -> String {
    let mut text = String::new();
    for addr in compared["syncing"].as_array().into_iter().flatten() {
        // Writing to a string cannot fail.
        let _written = writeln!(text, "{}: initial sync in progress", word(addr));
    }
    for peer in peers(compared) {
        let (addr, state) = (word(&peer["addr"]), word(&peer["state"]));
        // Writing to a string cannot fail.
        let _written = match (peer["error"].as_str(), peer["busy_hours"].as_u64()) {
            (Some(error), _) if !error.is_empty() => {
                writeln!(text, "{addr}: not compared: {error}")
            }
            (_, Some(busy @ 1..)) => writeln!(
                text,
                "{addr}: {state}, excluding {busy} hours that receive writes"
            ),
            _ => writeln!(text, "{addr}: {state}"),
        };
        for day in peer["differing"].as_array().into_iter().flatten() {
            let _written = writeln!(
                text,
                "  {} of {}.{}.{}: {} values here, {} there",
                word(&day["day"]),
                word(&day["database"]),
                word(&day["policy"]),
                word(&day["measurement"]),
                day["values_here"],
                day["values_there"]
            );
        }
    }
    text
}

/// Formats `/cluster/leader` and `/cluster/metrics` as text.
fn table(status: &Value) -> String {
    let (leader, metrics) = (&status["leader"], &status["metrics"]);
    let mut rows = vec![
        [
            "node",
            "address",
            "state",
            "behind",
            "seconds",
            "hinted",
            "clock, ms",
        ]
        .map(str::to_string)
        .to_vec(),
        vec![
            word(&metrics["node_id"]),
            word(&metrics["node_addr"]),
            format!("{} (asked)", word(&metrics["state"])),
            "-".to_string(),
            "-".to_string(),
            "-".to_string(),
            word(&metrics["clock_offset_ms"]),
        ],
    ];
    for peer in metrics["peers"].as_array().into_iter().flatten() {
        rows.push(vec![
            word(&peer["node_id"]),
            word(&peer["addr"]),
            word(&peer["state"]),
            word(&peer["lag_entries"]),
            format!("{:.1}", peer["lag_seconds"].as_f64().unwrap_or(0.0)),
            word(&peer["hint_bytes"]),
            word(&peer["clock_offset_ms"]),
        ]);
    }
    let mut text = aligned(&rows);
    let told = match leader["leader_addr"].as_str() {
        Some(leader) => format!("{leader} is the leader\n"),
        None => "no leader: schema changes are unavailable\n".to_string(),
    };
    text.push_str(&told);
    for sentence in metrics["degraded"].as_array().into_iter().flatten() {
        let _written = writeln!(text, "! {}", word(sentence));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_are_equal_when_all_was_compared() {
        let peer = |state: &str, busy: u64, error: &str| {
            json!({ "peers": [{ "addr": "b:1", "state": state, "busy_hours": busy, "error": error,
                "differing": [{ "day": "2026-01-02", "database": "d", "policy": "p",
                    "measurement": "m", "values_here": 1, "values_there": 2 }] }] })
        };
        assert!(are_equal(&peer("equal", 0, "")));
        assert!(!are_equal(&peer("equal", 1, "")));
        assert!(!are_equal(&peer("unknown", 0, "away")));
        assert!(!are_compared(&peer("unknown", 0, "away")));
        let mut filling = peer("equal", 0, "");
        filling["syncing"] = syncing(&json!({ "state": "syncing", "node_addr": "a:1" })).into();
        assert!(!are_equal(&filling));
        assert!(differences(&filling).starts_with("a:1: initial sync"));
        let told = differences(&peer("differs", 2, ""));
        assert_eq!(
            told,
            "b:1: differs, excluding 2 hours that receive writes\n  \
             2026-01-02 of d.p.m: 1 values here, 2 there\n"
        );
    }

    #[test]
    fn the_table_has_a_line_for_each_node_and_what_is_wrong() {
        let status = json!({
            "leader": { "leader_addr": "a:1" },
            "metrics": {
                "node_id": 1, "node_addr": "a:1", "state": "active", "clock_offset_ms": 0,
                "peers": [{ "node_id": 2, "addr": "b:1", "state": "disconnected", "lag_entries": 7,
                    "lag_seconds": 1.26, "hint_bytes": 99, "clock_offset_ms": 3 }],
                "degraded": ["clock: wrong"],
            },
        });
        assert_eq!(
            table(&status),
            "node  address  state           behind  seconds  hinted  clock, ms\n\
             1     a:1      active (asked)  -       -        -       0\n\
             2     b:1      disconnected    7       1.3      99      3\n\
             a:1 is the leader\n! clock: wrong\n"
        );
        assert!(table(&json!({})).contains("no leader"));
    }
}
