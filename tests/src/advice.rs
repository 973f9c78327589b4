//! Follows the advice in a message to the letter.

use std::process::Command;

use crate::{binary, tools};

/// The first text in backticks that begins with `start`.
#[must_use]
#[track_caller]
pub fn find<'a>(message: &'a str, start: &str) -> &'a str {
    let Some((position, _)) = message.match_indices(&format!("`{start}")).next() else {
        panic!("`{start}` is not advised: {message}");
    };

    let rest = &message[position + 1..];
    rest.split_once('`').map_or(rest, |(command, _)| command)
}

/// Pastes that text into a shell, in another directory than the node's. The command must succeed.
#[track_caller]
pub fn follow(message: &str, start: &str) {
    let script = format!(
        "hyperbytedb() {{ \"$0\" \"$@\"; }}\n{}",
        find(message, start)
    );
    let elsewhere = tempfile::tempdir().expect("a temporary directory");

    tools::run(
        Command::new("sh")
            .args(["-ec", &script])
            .arg(binary::hyperbytedb())
            .env("XDG_CONFIG_HOME", elsewhere.path())
            .current_dir(elsewhere.path()),
    );
}
