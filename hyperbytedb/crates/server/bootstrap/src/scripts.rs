//! Finds the init scripts and decides how each one runs.

use std::fs::{self, File};
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};

use config::bootstrap::SCRIPTS_VARIABLE;
use influxql::parse_query;
use rustix::fs::{Access, access};

use super::{FirstStartError, Result, SetupStep};

/// The directory in which InfluxDB's image looks for init scripts.
const DEFAULT_DIRECTORY: &str = "/docker-entrypoint-initdb.d";
/// The commands of the `influx` program that are useful in a file, and are not InfluxQL.
const INFLUX_COMMANDS: [&str; 4] = ["use", "insert", "precision", "consistency"];

/// Reads the scripts in the directory that the environment names. Only the default directory may be missing.
pub(super) fn read_configured(is_v2: bool) -> Result<Vec<SetupStep>> {
    match std::env::var_os(SCRIPTS_VARIABLE).filter(|path| !path.is_empty()) {
        Some(path) => read_directory(Path::new(&path), is_v2),
        None => match fs::metadata(DEFAULT_DIRECTORY) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            _ => read_directory(Path::new(DEFAULT_DIRECTORY), is_v2),
        },
    }
}

/// Reads the scripts in the order of their names.
fn read_directory(directory: &Path, is_v2: bool) -> Result<Vec<SetupStep>> {
    // Scripts run in another working directory.
    let paths: std::io::Result<Vec<PathBuf>> = std::path::absolute(directory)
        .and_then(fs::read_dir)
        .and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths = paths.map_err(FirstStartError::unreadable("init scripts", directory))?;
    // Like a shell's `*`. Kubernetes keeps hidden directories in a mounted ConfigMap.
    paths.retain(|path| {
        !path
            .file_name()
            .is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
    });
    paths.sort();
    let mut steps = Vec::new();
    for path in paths {
        let unreadable = FirstStartError::unreadable("init script", &path);
        match path.extension().and_then(|extension| extension.to_str()) {
            _ if is_v2 && is_program(&path) => steps.push(SetupStep::Program(path.clone())),
            Some("sh") => {
                File::open(&path).map_err(unreadable)?;
                steps.push(SetupStep::ShellScript(path));
            }
            Some("iql") => {
                let text = fs::read_to_string(&path).map_err(unreadable)?;
                // Editors on Windows add a byte order mark.
                steps.push(parse_iql(path, text.trim_start_matches('\u{feff}'))?);
            }
            _ => tracing::warn!(
                "{}: only files that end with .sh or .iql are run",
                path.display()
            ),
        }
    }
    Ok(steps)
}

/// The image of InfluxDB 2.x executes the files whose names end with `sh`, such as `*.bash`.
fn is_program(path: &Path) -> bool {
    let mut start = [0; 2];
    path.as_os_str().as_encoded_bytes().ends_with(b"sh")
        && access(path, Access::EXEC_OK).is_ok()
        && File::open(path)
            .and_then(|mut file| file.read_exact(&mut start))
            .is_ok()
        && start == *b"#!"
}

/// InfluxDB's image gives the file to `influx`, which runs each line on its own. Statements there need no semicolons.
fn parse_iql(path: PathBuf, text: &str) -> Result<SetupStep> {
    let origin = path.display().to_string();
    let error = match SetupStep::parse(origin.clone(), text) {
        Ok(step) => return Ok(step),
        Err(error) => error,
    };
    let mut statements = Vec::new();
    let mut has_commands = false;
    let mut input = String::new();
    for line in text.lines() {
        input.extend([line, "\n"]);
        let word = line.split_whitespace().next().unwrap_or_default();
        if INFLUX_COMMANDS.contains(&word.to_ascii_lowercase().as_str()) {
            has_commands = true;
        } else if let Ok(query) = parse_query(line) {
            statements.extend(query.statements);
            // On standard input, statements do need semicolons. The line may end with a comment.
            input.push_str(";\n");
        } else {
            return Err(error);
        }
    }
    Ok(if has_commands {
        SetupStep::InfluxScript { path, input }
    } else {
        SetupStep::Statements { origin, statements }
    })
}
