//! `hyperbytedb cluster`: shows the state of the nodes and changes the membership.

mod comparison;
mod removal;
mod response;
mod status;

use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::{Args, Subcommand};
use client::connection::{Connection, ConnectionError, is_access_denied, is_from_node};
use client::output::{print, redraw};
use hyper::Method;
use proto::routes::{AcceptedLosses, AddedNode, Drain, Leader, Metrics, Replicas};
use serde_json::{Value, json};

use self::comparison::Comparison;
use self::response::{REQUEST_TIMEOUT, Response, get, post};
use self::status::format_status;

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
        /// Wait until the cluster has a leader, and every node votes, has all writes and schema changes made so far,
        /// and can receive new ones. Fail after SECS seconds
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
    /// Remove a node from the cluster permanently.
    ///
    /// If the node is running, it stops serving clients, and the other members fetch its points before it is removed.
    /// If the node is gone, the cluster loses the writes that the node had not replicated yet.
    RemoveNode {
        /// The node's `cluster.node_id`
        node_id: u32,
        /// The node's `cluster.cluster_addr`. Required if the node at `--url` has not heard from it since its own start
        addr: Option<String>,
    },
    /// Give up the lost points of a measurement, and end the errors and warnings about them.
    ///
    /// Use this if no node has those points any more. All members must be running, because they first fetch from each
    /// other the points that still exist. The command deletes no point from any node.
    ///
    /// It can cause deletions in S3 mirrors and in Parquet and Iceberg exports. These may still have the lost points,
    /// and keep them until you accept the loss. Afterwards, their next update removes the points that the nodes lack.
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
        Ok(response) if response.status == 404 && is_from_node(&response.headers) => {
            Err(ConnectionError::Rejected(format!(
                "the node at {} is not part of a cluster: its cluster.enabled is off",
                connection.redacted_url()
            )))
        }
        Ok(response) if is_access_denied(response.status) => {
            session.check_status(response).map(drop)
        }
        _ => Ok(()),
    }
}

fn execute(command: &ClusterCommand) -> Result<String, ConnectionError> {
    let connection = &command.connection;
    check_access(connection)?;

    let (response, text) = match &command.subcommand {
        ClusterSubcommand::Status {
            digests,
            wait_equal,
            ..
        } => {
            if *digests || wait_equal.is_some() {
                status_with_comparison(connection, *wait_equal)?
            } else {
                status(connection)?
            }
        }
        ClusterSubcommand::Drain => drain(connection)?,
        ClusterSubcommand::AddNode { node_id, addr } => add_node(connection, *node_id, addr)?,
        ClusterSubcommand::RemoveNode { node_id, addr } => {
            removal::remove_node(connection, *node_id, addr.as_deref())?
        }
        ClusterSubcommand::AcceptLoss {
            database,
            measurement,
        } => accept_loss(connection, database, measurement)?,
    };

    Ok(if command.json {
        format!("{response}\n")
    } else {
        text
    })
}

fn drain(connection: &Connection) -> Result<(Value, String), ConnectionError> {
    let response = post::<Drain>(connection, "/internal/drain", &Value::Null, REQUEST_TIMEOUT)?;
    let text = format!(
        "draining; {} entries are still being sent\n",
        response.body.remaining
    );
    Ok((response.json, text))
}

fn add_node(
    connection: &Connection,
    node_id: u32,
    addr: &str,
) -> Result<(Value, String), ConnectionError> {
    let body = json!({ "node_id": node_id, "addr": addr });
    let path = "/cluster/membership/add-node";
    let response = post::<AddedNode>(connection, path, &body, REQUEST_TIMEOUT)?;

    let outcome = if response.body.is_heard {
        "was added"
    } else {
        "was added, but does not respond: start it, or check the address"
    };
    Ok((
        response.json,
        format!("node {node_id} at {addr} {outcome}\n"),
    ))
}

fn accept_loss(
    connection: &Connection,
    database: &str,
    measurement: &str,
) -> Result<(Value, String), ConnectionError> {
    connection.announce_node();

    let body = json!({ "db": database, "measurement": measurement });
    let response =
        post::<AcceptedLosses>(connection, "/cluster/accept-loss", &body, ACCEPT_TIMEOUT)?;

    let mut text = String::new();
    for loss in &response.body.accepted {
        text.push_str(&format!("accepted: {loss}\n"));
    }
    if text.is_empty() {
        text.push_str("no node has a loss or a warning for this measurement\n");
    } else {
        text.push_str(
            "no point was deleted; exports and S3 mirrors now follow the nodes for these times\n",
        );
    }
    Ok((response.json, text))
}

fn status(connection: &Connection) -> Result<(Value, String), ConnectionError> {
    // A node without its replicator cannot name the leader, but its metrics say why.
    let leader = get::<Leader>(connection, "/cluster/leader", REQUEST_TIMEOUT).ok();
    let metrics = get::<Metrics>(connection, "/cluster/metrics", REQUEST_TIMEOUT)?;

    let text = format_status(&metrics.body, leader.as_ref().map(|leader| &leader.body));
    let response = json!({
        "leader": leader.map(|leader| leader.json),
        "metrics": metrics.json,
    });
    Ok((response, text))
}

fn status_with_comparison(
    connection: &Connection,
    wait_equal: Option<u64>,
) -> Result<(Value, String), ConnectionError> {
    let compared = compare(connection, wait_equal.unwrap_or(0))?;
    let comparison = compared.body;
    // Request the status after the comparison, which can take minutes.
    let (mut response, mut text) = status(connection)?;
    text.push_str(&comparison.to_text());

    if wait_equal.is_some() && !comparison.is_settled() {
        return Err(ConnectionError::DataMismatch(text));
    }
    if !comparison.is_complete() {
        return Err(ConnectionError::NotCompared(text));
    }

    response["replicas"] = compared.json;
    if let Some(replicas) = response["replicas"].as_object_mut() {
        replicas.insert("syncing".into(), comparison.syncing.into());
        replicas.insert("not_members".into(), comparison.not_members.into());
    }
    Ok((response, text))
}

/// The moment at which all nodes first responded, as the node's responses describe it. Later writes and changes need not have
/// arrived, or a cluster under load would never be equal.
#[derive(Default)]
struct Beginning {
    as_of: Option<String>,
    /// 0 until a leader has named it.
    committed_index: u64,
}

/// Compares the writes up to the [`Beginning`]. While they differ, repeats the comparison for up to `wait_secs`
/// seconds. While a node is silent, only the last round compares the others.
fn compare(
    connection: &Connection,
    wait_secs: u64,
) -> Result<Response<Comparison>, ConnectionError> {
    let deadline = Instant::now() + Duration::from_secs(wait_secs);
    let mut beginning = Beginning::default();
    loop {
        let is_last_round = Instant::now() >= deadline;
        let outcome = compare_once(connection, &mut beginning, !is_last_round);
        let is_timed_out = Instant::now() >= deadline;
        match outcome {
            Ok(compared) if is_last_round || compared.body.is_settled() => return Ok(compared),
            Err(error) if is_timed_out => return Err(error),
            // The node may not have been listening when access was first checked.
            Err(_) => check_access(connection)?,
            Ok(_) => {}
        }
        std::thread::sleep(COMPARE_INTERVAL);
    }
}

fn compare_once(
    connection: &Connection,
    beginning: &mut Beginning,
    will_repeat: bool,
) -> Result<Response<Comparison>, ConnectionError> {
    let as_of = beginning.as_of.as_deref().unwrap_or("0");
    let index = beginning.committed_index;
    let path = format!(
        "/cluster/replicas?flush=true&as_of={as_of}&committed_index={index}&will_repeat={will_repeat}"
    );
    let replicas = get::<Replicas>(connection, &path, COMPARE_TIMEOUT)?;
    let metrics = get::<Metrics>(connection, "/cluster/metrics", REQUEST_TIMEOUT)?;
    let comparison = Comparison::new(replicas.body, &metrics.body)?;

    beginning.as_of.clone_from(&comparison.replicas.as_of);
    beginning.committed_index = comparison.raft.committed_index;
    Ok(Response {
        body: comparison,
        json: replicas.json,
    })
}
