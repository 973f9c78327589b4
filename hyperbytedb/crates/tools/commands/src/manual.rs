//! `hyperbytedb completions` and `hyperbytedb man`: generate shell completions and manual pages.

use std::path::Path;
use std::process::ExitCode;

use clap::Command;
use clap_complete::Shell;
use client::output::{fail, print};

/// Prints the completion script of a shell.
pub fn print_completions(shell: Shell, mut command: Command) -> ExitCode {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, "hyperbytedb", &mut script);
    print(&String::from_utf8_lossy(&script));
    ExitCode::SUCCESS
}

/// Writes a manual page for each command into a directory.
pub fn write_man_pages(directory: &Path, command: Command) -> ExitCode {
    let result = std::fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(command, directory));
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(&format!("{}: {error}", directory.display())),
    }
}
