//! `hyperbytedb-engine`: runs one user's SQL statements with chDB, in a process that can reach nothing but its node.
//!
//! See the crate `sql-protocol` for the conversation with the node.

mod runtime;

use std::io::{self, Write};
use std::process::ExitCode;

const NAME: &str = env!("CARGO_PKG_NAME");

fn main() -> ExitCode {
    if std::env::args_os()
        .nth(1)
        .is_some_and(|argument| argument == "--version" || argument == "-V")
    {
        let written = writeln!(io::stdout(), "{NAME} {}", env!("CARGO_PKG_VERSION"));
        return ExitCode::from(u8::from(written.is_err()));
    }
    match runtime::process::take_control_socket() {
        Ok(Some(socket)) => runtime::serve(socket),
        Ok(None) => {
            eprintln!("{NAME} is not run by hand: the node (hyperbytedb) starts it to answer SQL");
            ExitCode::from(2)
        }
        Err(error) => {
            eprintln!("{NAME}: cannot take over the control socket: {error}");
            ExitCode::FAILURE
        }
    }
}
