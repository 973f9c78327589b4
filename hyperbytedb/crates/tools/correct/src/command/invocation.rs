//! The command lines that the output advises, and the address of the node that they reach.

use std::path::{Path, PathBuf};

use client::connection::Connection;
use client::output::shell_quote;

use crate::journal::{Address, Journal, Request};
use crate::statement::OnConflict;

/// The command that undoes a correction from any directory.
pub fn undo_command(connection: &Connection, journal: &Journal) -> String {
    command_for_file(Vec::new(), "--undo", connection, journal)
}

/// The command that finishes a correction from any directory.
pub fn finish_command(connection: &Connection, journal: &Journal, request: &Request) -> String {
    let mut words = vec![format!("--db={}", request.database)];
    match request.on_conflict {
        Some(OnConflict::Keep) => words.push("--on-conflict=keep".to_string()),
        Some(OnConflict::Overwrite) => words.push("--on-conflict=overwrite".to_string()),
        None => {}
    }
    words.push(request.statement.clone());

    command_for_file(words, "--apply", connection, journal)
}

/// The command that purges the removed values of a database.
pub fn purge_command(connection: &Connection, database: &str) -> String {
    let words = vec![
        "--wait".to_string(),
        format!("--db={database}"),
        format!("--url={}", connection.redacted_url()),
    ];
    command_line("compact", words, connection)
}

fn command_for_file(
    mut words: Vec<String>,
    flag: &str,
    connection: &Connection,
    journal: &Journal,
) -> String {
    let path = absolute(journal.path()).to_string_lossy().into_owned();
    words.extend([flag.to_string(), path]);

    let saved_address = journal.header.as_ref().map(|header| &header.address);
    if saved_address != Some(&node_address(connection)) {
        words.push(format!("--url={}", connection.redacted_url()));
    }
    command_line("correct", words, connection)
}

fn command_line(subcommand: &str, mut words: Vec<String>, connection: &Connection) -> String {
    words.extend(connection.with_absolute_paths().login_arguments());

    let quoted: Vec<String> = words.iter().map(|word| shell_quote(word)).collect();
    format!("hyperbytedb {subcommand} {}", quoted.join(" "))
}

/// Without a current directory, the path as it was given is the best there is.
fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_path_buf())
}

pub fn node_address(connection: &Connection) -> Address {
    Address {
        url: connection.redacted_url(),
        unix_socket: connection.unix_socket().map(absolute),
    }
}
