//! Follows the advice in a message to the letter.

use crate::{binary, environment, tools};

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
    paste(find(message, start), &[]);
}

/// As [`follow`], for commands that talk to the node at `url`.
#[track_caller]
pub fn follow_against(message: &str, start: &str, url: &str) {
    paste(find(message, start), &[("HYPERBYTEDB_URL", url)]);
}

#[track_caller]
fn paste(text: &str, variables: &[(&str, &str)]) {
    let script = format!("hyperbytedb() {{ \"$0\" \"$@\"; }}\n{text}");
    let elsewhere = tempfile::tempdir().expect("a temporary directory");

    tools::run(
        environment::command("sh")
            .args(["-ec", &script])
            .arg(binary::hyperbytedb())
            .env("XDG_CONFIG_HOME", elsewhere.path())
            .envs(variables.iter().copied())
            .current_dir(elsewhere.path()),
    );
}
