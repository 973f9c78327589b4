//! Passwords that are typed on the terminal, and `hyperbytedb reset-password`.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::{fs, io};

use clap::Args;
use client::output::{CommandError, print};
use config::Config;
use console::Term;
use rustix::process::geteuid;
use storage::{StorageError, set_password_offline};
use storage_settings::engine_config;

use crate::restore::run_repair;

/// Set the password of a user on a stopped node.
///
/// The command works on the directories in `--config`, and asks for the new password on the terminal.
#[derive(Debug, Clone, Args)]
pub struct ResetPasswordCommand {
    /// Name of the user
    name: String,
    /// File that contains the new password
    #[arg(long)]
    password_file: Option<PathBuf>,
}

#[derive(Debug, thiserror::Error)]
enum ResetError {
    #[error("{} has no catalog; pass the node's configuration with --config", .0.display())]
    NoCatalog(PathBuf),
    #[error(
        "{} belongs to user {owner}; run the command as that user, so that the node can still read its files",
        path.display()
    )]
    OtherOwner { path: PathBuf, owner: u32 },
    #[error("{}: {error}", path.display())]
    PasswordFile { path: PathBuf, error: io::Error },
    #[error("{0}; pass the new password with --password-file")]
    NoTerminal(io::Error),
    #[error("the two passwords differ; nothing was changed")]
    Mismatch,
    #[error("the new password is empty; nothing was changed")]
    Empty,
    #[error("the node has no user {0:?}")]
    UnknownUser(String),
}

/// Asks for a password on the terminal, without echo. Standard input may be a pipe, and is then left alone.
///
/// # Errors
/// When there is no terminal.
pub fn ask_for_password(prompt: &str) -> io::Result<String> {
    let mut terminals = [Term::stderr(), Term::stdout()].into_iter();
    let terminal = terminals
        .find(Term::is_term)
        .ok_or_else(no_terminal_error)?;
    terminal.write_str(prompt)?;
    terminal.read_secure_line()
}

/// Asks for a password as InfluxDB's client does: only if standard input is a terminal.
pub(crate) fn read_password() -> io::Result<String> {
    if !io::IsTerminal::is_terminal(&io::stdin()) {
        return Err(no_terminal_error());
    }
    ask_for_password("password: ")
}

/// The password or token in a file, without the line end that an editor adds.
pub(crate) fn read_secret_file(path: &Path) -> io::Result<String> {
    let text = fs::read_to_string(path)?;
    Ok(text.trim_end_matches(['\r', '\n']).to_string())
}

fn no_terminal_error() -> io::Error {
    io::Error::other("unable to prompt for a password with no TTY")
}

/// The server's function that hashes a password. Subcommands do not link the server's libraries.
pub type PasswordHasher = fn(&str) -> Result<String, String>;

pub fn run_reset(
    command: &ResetPasswordCommand,
    config: &Config,
    hasher: PasswordHasher,
) -> ExitCode {
    run_repair(config, || reset(command, config, hasher))
}

fn reset(
    command: &ResetPasswordCommand,
    config: &Config,
    hasher: PasswordHasher,
) -> Result<(), CommandError> {
    let engine = engine_config(config);
    storage::check_no_restore_interrupted(&engine)?;
    check_catalog(&engine.meta_dir)?;
    let hash = hasher(&new_password(command.password_file.as_deref())?)?;
    let name = &command.name;
    let applied = match set_password_offline(&engine, name, &hash) {
        Err(StorageError::UserNotFound) => return Err(ResetError::UnknownUser(name.clone()).into()),
        result => result?,
    };
    print(&if applied.cluster_id.is_some() {
        format!(
            "the password of {name:?} is changed on this node only; start the node, and send it SET PASSWORD to \
             change it on all nodes\n"
        )
    } else {
        format!("the password of {name:?} is changed; start the node\n")
    });
    Ok(())
}

/// Opening a catalog creates it if it is missing, and writes files that only this process's user can read. Those of
/// root are handed back afterwards.
fn check_catalog(meta_dir: &Path) -> Result<(), ResetError> {
    let path = meta_dir.to_path_buf();
    let owner = match fs::metadata(meta_dir.join("CURRENT")) {
        Ok(metadata) => metadata.uid(),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            let directory = meta_dir
                .ancestors()
                .find_map(|path| fs::metadata(path).ok());
            directory.map_or(0, |metadata| metadata.uid())
        }
        Err(_) => return Err(ResetError::NoCatalog(path)),
    };
    if owner == geteuid().as_raw() || geteuid().is_root() {
        Ok(())
    } else {
        Err(ResetError::OtherOwner { path, owner })
    }
}

fn new_password(file: Option<&Path>) -> Result<String, ResetError> {
    let password = if let Some(path) = file {
        read_secret_file(path).map_err(|error| ResetError::PasswordFile {
            path: path.into(),
            error,
        })?
    } else {
        let ask = |prompt| ask_for_password(prompt).map_err(ResetError::NoTerminal);
        let password = ask("new password: ")?;
        if ask("repeat the password: ")? != password {
            return Err(ResetError::Mismatch);
        }
        password
    };
    if password.is_empty() {
        return Err(ResetError::Empty);
    }
    Ok(password)
}
