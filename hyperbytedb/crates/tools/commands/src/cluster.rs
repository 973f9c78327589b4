//! `hyperbytedb cluster`: shows the state of the nodes and changes the membership.

mod removal;

use std::fmt::Write;
use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::{Args, Subcommand};
use client::connection::{Connection, ConnectionError, is_access_denied};
use client::output::{format_table, format_value, print, redraw};
use hyper::Method;
use serde_json::{Value, json};

/// Longer than the timeouts of requests between nodes.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout for a comparison. It is long because the nodes may have to read all their files.
const COMPARE_TIMEOUT: Duration = Duration::from_secs(600);
/// The timeout for accepting a loss, before which each node may have to fetch a whole table.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(24 * 3600);
/// The delay between two comparisons.
const COMPARE_INTERVAL: Duration = Duration::from_millis(500);

/// Show the state of a cluster, or change its members
#[derive(Debug, Args)]
pub struct ClusterCommand {
    #[command(subcommand)]
    subcommand: ClusterSubcommand,
    #[command(flatten)]
    connection: Connection,
    /// Print the node's response as JSON
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum ClusterSubcommand {
    /// Show the leader, and how far the other nodes are behind this one
    Status {
        /// Also compare the data of all nodes, and list the days that differ
        #[arg(long)]
        digests: bool,
        /// Wait until all nodes are members, have every write made so far and can get new ones; fail after SECS seconds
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
    /// Remove a node permanently, after the other nodes have fetched its points
    RemoveNode {
        /// The node's `cluster.node_id`
        node_id: u32,
        /// The node's `cluster.cluster_addr`; required if it has not been seen since the queried node started
        addr: Option<String>,
    },
    /// End the errors and warnings about lost points of a measurement on all nodes. It deletes no point there,
    /// but exports and S3 mirrors then drop the points that the nodes lack
    AcceptLoss {
        /// The measurement's database
        #[arg(long, visible_alias = "db")]
        database: String,
        /// The measurement that the error or warning names
        #[arg(long)]
        measurement: String,
    },
}

/// Runs the command and prints its result.
///
/// # Errors
/// When the node is unreachable or rejects the request.
pub fn run(command: &ClusterCommand) -> Result<(), ConnectionError> {
    let ClusterSubcommand::Status {
        watch: Some(seconds),
        ..
    } = command.subcommand
    else {
        return execute(command).map(|text| print(&text));
    };
    // Print errors and keep going, since the user may be watching for a node to stop responding.
    while redraw(&execute(command).unwrap_or_else(|error| format!("{error}\n"))) {
        std::thread::sleep(Duration::from_secs(seconds.max(1)));
    }
    Ok(())
}

/// Fails if no retry can help: the node denies access, or has no cluster. Other failures are left to the actual request.
fn check_access(connection: &Connection) -> Result<(), ConnectionError> {
    let mut session = connection.session()?;
    let response = session.send(
        Method::GET,
        "/cluster/leader",
        "",
        Bytes::new(),
        REQUEST_TIMEOUT,
    );
    match response {
        Ok(response) if response.status == 404 => Err(ConnectionError::Rejected(format!(
            "the node at {} is not part of a cluster: its cluster.enabled is off",
            connection.redacted_url()
        ))),
        Ok(response) if is_access_denied(response.status) => {
            session.check_status(response).map(drop)
        }
        _ => Ok(()),
    }
}

fn execute(command: &ClusterCommand) -> Result<String, ConnectionError> {
    check_access(&command.connection)?;

    let get = |path| {
        command
            .connection
            .request_json(Method::GET, path, None, REQUEST_TIMEOUT)
    };
    let post = |path, body| {
        let connection = &command.connection;
        connection.request_json(Method::POST, path, Some(&body), REQUEST_TIMEOUT)
    };

    let (response, text) = match &command.subcommand {
        ClusterSubcommand::Status {
            digests,
            wait_equal,
            ..
        } => {
            let comparison = if *digests || wait_equal.is_some() {
                Some(compare(&command.connection, wait_equal.unwrap_or(0))?)
            } else {
                None
            };
            // Request the status after the comparison, which can take minutes.
            let mut response = json!({
                "leader": get("/cluster/leader").unwrap_or(Value::Null),
                "metrics": get("/cluster/metrics")?,
            });

            let mut text = format_status(&response);
            if let Some(comparison) = comparison {
                text.push_str(&format_differences(&comparison));
                if wait_equal.is_some() && !all_equal(&comparison) {
                    return Err(ConnectionError::DataMismatch(text));
                }
                if !all_compared(&comparison) {
                    return Err(ConnectionError::NotCompared(text));
                }
                response["replicas"] = comparison;
            }
            (response, text)
        }
        ClusterSubcommand::Drain => {
            let response = post("/internal/drain", Value::Null)?;
            let text = format!(
                "draining; {} entries are still being sent\n",
                response["remaining"]
            );
            (response, text)
        }
        ClusterSubcommand::AddNode { node_id, addr } => {
            let body = json!({ "node_id": node_id, "addr": addr });
            let response = post("/cluster/membership/add-node", body)?;
            let outcome = match response["heard"].as_bool() {
                Some(false) => "was added, but does not respond: start it, or check the address",
                _ => "was added",
            };
            (response, format!("node {node_id} at {addr} {outcome}\n"))
        }
        ClusterSubcommand::RemoveNode { node_id, addr } => {
            removal::remove_node(&command.connection, *node_id, addr.as_deref())?
        }
        ClusterSubcommand::AcceptLoss {
            database,
            measurement,
        } => accept_loss(&command.connection, database, measurement)?,
    };

    Ok(if command.json {
        format!("{response}\n")
    } else {
        text
    })
}

fn accept_loss(
    connection: &Connection,
    database: &str,
    measurement: &str,
) -> Result<(Value, String), ConnectionError> {
    let body = json!({ "db": database, "measurement": measurement });
    let response = connection.request_json(
        Method::POST,
        "/cluster/accept-loss",
        Some(&body),
        ACCEPT_TIMEOUT,
    )?;
    let losses = response["accepted"].as_array().into_iter().flatten();
    let mut text: String = losses
        .map(|loss| format!("accepted: {}\n", format_value(loss)))
        .collect();
    if text.is_empty() {
        text.push_str("no node has a loss or a warning for this measurement\n");
    } else {
        text.push_str(
            "no point was deleted; exports and S3 mirrors now follow the nodes for these times\n",
        );
    }
    Ok((response, text))
}

/// Compares the writes that all nodes had at the start. While they differ, repeats the comparison for up to `wait_secs`
/// seconds.
fn compare(connection: &Connection, wait_secs: u64) -> Result<Value, ConnectionError> {
    let deadline = Instant::now() + Duration::from_secs(wait_secs);
    let mut as_of = "0".to_string();
    loop {
        let path = format!("/cluster/replicas?flush=true&as_of={as_of}");
        let comparison = connection.request_json(Method::GET, &path, None, COMPARE_TIMEOUT);
        let comparison = comparison.and_then(|mut comparison| {
            as_of = comparison["as_of"].as_str().unwrap_or("0").to_string();
            // A node that is not a member may lack data, even if its last comparison found no difference.
            let metrics =
                connection.request_json(Method::GET, "/cluster/metrics", None, REQUEST_TIMEOUT)?;
            comparison["syncing"] = syncing_nodes(&metrics).into();
            comparison["not_members"] = nodes_outside(&metrics).into();
            Ok(comparison)
        });
        let is_timed_out = Instant::now() >= deadline;
        match comparison {
            Ok(comparison) if is_timed_out || all_equal(&comparison) => return Ok(comparison),
            Err(error) if is_timed_out => return Err(error),
            // The node may not have been listening when access was first checked.
            Err(_) => check_access(connection)?,
            Ok(_) => {}
        }
        std::thread::sleep(COMPARE_INTERVAL);
    }
}

fn peers(comparison: &Value) -> impl Iterator<Item = &Value> {
    comparison["peers"].as_array().into_iter().flatten()
}

/// What the node that made a comparison, or one of the peers in it, knows that it lacks.
fn missing_points(node: &Value) -> Option<&str> {
    node["missing"].as_str().filter(|text| !text.is_empty())
}

/// Why writes do not flow between a peer in a comparison and the other nodes.
fn delivery_error(peer: &Value) -> Option<&str> {
    peer["delivery_error"]
        .as_str()
        .filter(|text| !text.is_empty())
}

/// Returns true if all data was compared and is the same, and new writes can be delivered. Anti-entropy alone can make
/// the data equal.
fn all_equal(comparison: &Value) -> bool {
    let lists_none = |key: &str| comparison[key].as_array().is_none_or(Vec::is_empty);
    lists_none("syncing")
        && lists_none("not_members")
        && missing_points(comparison).is_none()
        && peers(comparison).all(|peer| delivery_error(peer).is_none())
        && peers(comparison).all(|peer| peer["state"] == "equal" && peer["busy_hours"] == 0)
}

/// Returns true if every peer was compared without an error.
fn all_compared(comparison: &Value) -> bool {
    peers(comparison).all(|peer| peer["error"].as_str().unwrap_or_default().is_empty())
}

/// The state and address of every node. `local_state` names the member of `metrics` that has this node's state.
fn node_states<'a>(
    metrics: &'a Value,
    local_state: &str,
) -> impl Iterator<Item = (&'a Value, &'a Value)> + use<'a> {
    let local = (&metrics[local_state], &metrics["node_addr"]);
    let peers = metrics["peers"].as_array().into_iter().flatten();
    peers
        .map(|peer| (&peer["state"], &peer["addr"]))
        .chain([local])
}

/// The nodes that are still copying data from others and do not serve queries yet.
fn syncing_nodes(metrics: &Value) -> Vec<String> {
    let nodes = node_states(metrics, "state");
    let syncing = nodes.filter(|(state, _)| *state == "syncing");
    syncing.map(|(_, addr)| format_value(addr)).collect()
}

/// Describes the nodes that are outside the cluster, or on their way out.
fn nodes_outside(metrics: &Value) -> Vec<String> {
    let nodes = node_states(metrics, "member_state");
    let states = [
        "unjoined", "joining", "moved", "leaving", "excluded", "removed",
    ];
    let outside = nodes.filter(|(state, _)| states.iter().any(|name| *state == name));
    outside
        .map(|(state, addr)| format!("{}: {}", format_value(addr), format_value(state)))
        .collect()
}

/// Formats `/cluster/replicas` as text.
fn format_differences(comparison: &Value) -> String {
    let mut text = String::new();
    for addr in comparison["syncing"].as_array().into_iter().flatten() {
        // Writing to a string cannot fail.
        let _written = writeln!(
            text,
            "{}: initial sync in progress, or fetching a lost file",
            format_value(addr)
        );
    }
    for node in comparison["not_members"].as_array().into_iter().flatten() {
        let _written = writeln!(text, "{}, so not a member", format_value(node));
    }
    if let Some(missing) = missing_points(comparison) {
        let _written = writeln!(text, "this node is incomplete: {missing}");
    }

    for peer in peers(comparison) {
        let addr = format_value(&peer["addr"]);
        let state = format_value(&peer["state"]);
        // Writing to a string cannot fail.
        let _written = match (peer["error"].as_str(), peer["busy_hours"].as_u64()) {
            (Some(error), _) if !error.is_empty() => {
                writeln!(text, "{addr}: not compared: {error}")
            }
            (_, Some(busy_hours @ 1..)) => writeln!(
                text,
                "{addr}: {state}, excluding {busy_hours} hours with ongoing writes"
            ),
            _ => writeln!(text, "{addr}: {state}"),
        };

        if let Some(error) = delivery_error(peer) {
            let _written = writeln!(text, "  {error}");
        }
        if let Some(missing) = missing_points(peer) {
            let _written = writeln!(text, "  it reports: {missing}");
        }
        for day in peer["differing"].as_array().into_iter().flatten() {
            let _written = writeln!(
                text,
                "  {} of {}.{}.{}: {} values on this node, {} on the peer",
                format_value(&day["day"]),
                format_value(&day["database"]),
                format_value(&day["policy"]),
                format_value(&day["measurement"]),
                day["values_here"],
                day["values_there"]
            );
        }
    }
    text
}

/// A process that has not responded yet has no known version, and early releases report none.
fn format_version(version: &Value) -> String {
    let version = version.as_str().filter(|version| !version.is_empty());
    version.unwrap_or("unknown").to_string()
}

/// The id of a peer that has not responded since this node started is reported as 0.
fn format_node_id(id: &Value) -> String {
    match id.as_u64() {
        Some(0) => "unknown".to_string(),
        _ => format_value(id),
    }
}

/// The node's warnings, and why replication to a peer fails unless one of them says so.
fn problems(metrics: &Value) -> Vec<String> {
    let warnings = metrics["degraded"].as_array().into_iter().flatten();
    let mut problems: Vec<String> = warnings.map(format_value).collect();
    for peer in peers(metrics) {
        let addr = format_value(&peer["addr"]);
        let error = peer["error"].as_str().unwrap_or_default();
        let error = error.trim_start_matches(&format!("{addr}: "));
        if !error.is_empty() && !problems.contains(&format!("{addr}: {error}")) {
            problems.push(format!("cannot replicate to {addr}: {error}"));
        }
    }
    problems
}

/// Formats `/cluster/leader` and `/cluster/metrics` as text.
fn format_status(status: &Value) -> String {
    let leader = &status["leader"];
    let metrics = &status["metrics"];
    let mut rows = vec![
        [
            "node",
            "address",
            "state",
            "behind",
            "seconds",
            "hinted",
            "clock, ms",
            "database",
            "replicator",
        ]
        .map(str::to_string)
        .to_vec(),
        vec![
            format_value(&metrics["node_id"]),
            format_value(&metrics["node_addr"]),
            format!("{} (local)", format_value(&metrics["state"])),
            "-".to_string(),
            "-".to_string(),
            "-".to_string(),
            format_value(&metrics["clock_offset_ms"]),
            format_version(&metrics["database_version"]),
            format_version(&metrics["replicator_version"]),
        ],
    ];

    for peer in metrics["peers"].as_array().into_iter().flatten() {
        rows.push(vec![
            format_node_id(&peer["node_id"]),
            format_value(&peer["addr"]),
            format_value(&peer["state"]),
            format_value(&peer["lag_entries"]),
            format!("{:.1}", peer["lag_seconds"].as_f64().unwrap_or(0.0)),
            format_value(&peer["hint_bytes"]),
            format_value(&peer["clock_offset_ms"]),
            format_version(&peer["database_version"]),
            format_version(&peer["replicator_version"]),
        ]);
    }

    let mut text = format_table(&rows);
    let leader_line = match leader["leader_addr"].as_str() {
        Some(leader) => format!("{leader} is the leader\n"),
        None => "no leader: schema changes are unavailable\n".to_string(),
    };
    text.push_str(&leader_line);
    for problem in problems(metrics) {
        let _written = writeln!(text, "! {problem}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_are_equal_only_after_complete_comparison() {
        let peer = |state: &str, busy_hours: u64, error: &str| {
            json!({ "peers": [{ "addr": "b:1", "state": state, "busy_hours": busy_hours, "error": error,
                "differing": [{ "day": "2026-01-02", "database": "d", "policy": "p",
                    "measurement": "m", "values_here": 1, "values_there": 2 }] }] })
        };
        assert!(all_equal(&peer("equal", 0, "")));
        assert!(!all_equal(&peer("equal", 1, "")));
        assert!(!all_equal(&peer("unknown", 0, "unreachable")));
        assert!(!all_compared(&peer("unknown", 0, "unreachable")));
        let mut initial_sync = peer("equal", 0, "");
        initial_sync["syncing"] =
            syncing_nodes(&json!({ "state": "syncing", "node_addr": "a:1" })).into();
        assert!(!all_equal(&initial_sync));
        assert!(format_differences(&initial_sync).starts_with("a:1: initial sync"));
        let mut removed = peer("equal", 0, "");
        removed["not_members"] =
            nodes_outside(&json!({ "member_state": "removed", "node_addr": "a:1" })).into();
        assert!(!all_equal(&removed));
        let text = format_differences(&peer("differs", 2, ""));
        assert_eq!(
            text,
            "b:1: differs, excluding 2 hours with ongoing writes\n  \
             2026-01-02 of d.p.m: 1 values on this node, 2 on the peer\n"
        );
    }

    #[test]
    fn status_output_includes_nodes_leader_and_warnings() {
        let status = json!({
            "leader": { "leader_addr": "a:1" },
            "metrics": {
                "node_id": 1, "node_addr": "a:1", "state": "active", "clock_offset_ms": 0,
                "database_version": "0.2.0", "replicator_version": "0.1.0",
                "peers": [{ "node_id": 2, "addr": "b:1", "state": "disconnected", "lag_entries": 7,
                    "lag_seconds": 1.26, "hint_bytes": 99, "clock_offset_ms": 3, "error": "b:1: refused" }],
                "degraded": ["clock: wrong"],
            },
        });
        assert_eq!(
            format_status(&status),
            "node  address  state           behind  seconds  hinted  clock, ms  database  replicator\n\
             1     a:1      active (local)  -       -        -       0          0.2.0     0.1.0\n\
             2     b:1      disconnected    7       1.3      99      3          unknown   unknown\n\
             a:1 is the leader\n! clock: wrong\n! cannot replicate to b:1: refused\n"
        );
        assert!(format_status(&json!({})).contains("no leader"));
    }
}
