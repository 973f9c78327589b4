//! `hyperbytedb clients`: lists who writes to a node, and what goes wrong.

use std::process::ExitCode;
use std::time::Duration;

use api_types::clients::{CLIENTS_PATH, ClientReport, ReportedClient};
use clap::Args;
use client::connection::{Connection, ConnectionError};
use client::output::{CommandError, escape_line, print, print_json, report_outcome};
use hyper::Method;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// List the clients that write, each with its last problems.
///
/// The list has the clients since the node's start. Those with a problem come first, with what to change.
#[derive(Debug, Clone, Args)]
pub struct ClientsCommand {
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

pub fn run(command: &ClientsCommand) -> ExitCode {
    report_outcome(list(command))
}

fn list(command: &ClientsCommand) -> Result<(), CommandError> {
    let response = command
        .connection
        .request_json(Method::GET, CLIENTS_PATH, None, REQUEST_TIMEOUT)
        .map_err(explain_missing_route)?;
    if command.json {
        print_json(&response);
        return Ok(());
    }

    let report: ClientReport = serde_json::from_value(response)
        .map_err(|error| format!("the node's list of clients cannot be read: {error}"))?;
    // A pipe may lead to a terminal too, and a line break in a name must not pass for a line of the report.
    for line in report_lines(&report, &command.connection.shell_options()) {
        print(&format!("{}\n", escape_line(&line)));
    }
    Ok(())
}

fn explain_missing_route(error: ConnectionError) -> ConnectionError {
    match error {
        ConnectionError::Rejected(message) if message.starts_with("404") => {
            ConnectionError::Rejected(format!(
                "the server has no route {CLIENTS_PATH}: it is no HyperbyteDB, or a proxy hides the route"
            ))
        }
        other => other,
    }
}

/// A time of the response, without its fraction.
fn readable_time(time: &str) -> String {
    let seconds = time.split('.').next().unwrap_or_default();
    format!("{} UTC", seconds.replace('T', " "))
}

/// `options` lead another command to the same node.
fn report_lines(report: &ClientReport, options: &str) -> Vec<String> {
    let since = readable_time(&report.since);
    let mut lines = vec![if report.clients.is_empty() {
        format!("No client has written to this node since it started at {since}.")
    } else {
        format!("These clients have written to this node since it started at {since}.")
    }];
    if report.is_cluster {
        lines.push("Each node of the cluster lists only its own clients.".to_string());
    }
    if report.forgotten > 0 {
        lines.push(format!(
            "The list was full, so {} entries have been removed.",
            report.forgotten
        ));
    }
    if let Some(warning) = &report.warning {
        lines.push(format!("Warning: {warning}."));
    }

    for client in &report.clients {
        lines.push(String::new());
        lines.extend(client_lines(client, options));
    }
    lines
}

fn sender_text(client: &ReportedClient) -> String {
    let address = client.address.as_deref().unwrap_or("Unix socket");
    let mut parts = vec![match &client.forwarded_for {
        Some(forwarded_for) => format!("{forwarded_for} via {address}"),
        None => address.to_string(),
    }];

    parts.extend(client.user.iter().map(|user| format!("user {user}")));
    parts.extend(
        client
            .token_id
            .iter()
            .map(|id| match client.token_description.as_deref() {
                Some("") => format!("token {id}"),
                Some(description) => format!("token {id} ({description})"),
                None => format!("token {id} (revoked)"),
            }),
    );
    if !client.agent.is_empty() {
        parts.push(client.agent.clone());
    }
    parts.join(", ")
}

fn client_lines(client: &ReportedClient, options: &str) -> Vec<String> {
    let policy = match client.policy.as_str() {
        "" => String::new(),
        name => format!(", retention policy \"{name}\","),
    };
    let last_write = client
        .last_write
        .as_deref()
        .map_or("never".to_string(), readable_time);
    let mut lines = vec![
        sender_text(client),
        format!(
            "  Writes to:  \"{}\"{policy} through {}",
            client.database, client.route
        ),
        format!("  Last write: {last_write}"),
        format!(
            "  Points:     {} stored, {} refused",
            client.points, client.refused_points
        ),
    ];

    if client.refused_requests > 0 {
        lines.push(format!(
            "  Requests:   {} refused, wholly or in part",
            client.refused_requests
        ));
    }
    if let Some(time) = &client.newest_point {
        lines.push(format!("  Newest:     {}", readable_time(time)));
    }
    if let Some(warning) = &client.clock_warning {
        lines.push(format!("  Clock:      {warning}"));
    }
    for problem in client.problem.iter().chain(&client.earlier_problems) {
        lines.push(format!(
            "  Problem:    {}: {}",
            readable_time(&problem.time),
            problem.cause
        ));
        lines.push(format!("  To do:      {}", problem.advice));
        lines.extend(
            problem
                .command
                .iter()
                .map(|command| format!("              {command} {options}")),
        );
    }
    lines
}
