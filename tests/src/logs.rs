//! Adds the logs of a failed test's programs to its output, because the machine of a CI run is gone when somebody reads
//! about the failure.

use std::fs;
use std::path::Path;

/// The number of lines that are printed of each log.
const TAIL_LINES: usize = 40;
/// A line with a long statement would bury the others.
const LINE_CHARS_MAX: usize = 600;

/// Prints the end of each `*.log` in a directory, if the test is failing.
pub(crate) fn print_all_on_failure(directory: &Path) {
    if !std::thread::panicking() {
        return;
    }

    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    for path in entries.map(|entry| entry.path()) {
        if path.extension().is_some_and(|extension| extension == "log") {
            print_on_failure(&path);
        }
    }
}

/// Prints the end of a log, if the test is failing.
pub(crate) fn print_on_failure(log: &Path) {
    // Some tests make a log a named pipe, which would block its reader.
    if !std::thread::panicking() || !log.is_file() {
        return;
    }

    let bytes = fs::read(log).unwrap_or_else(|error| error.to_string().into_bytes());
    let text = String::from_utf8_lossy(&bytes);
    let lines: Vec<&str> = text.lines().collect();
    eprintln!("--- the end of {}", log.display());
    for line in &lines[lines.len().saturating_sub(TAIL_LINES)..] {
        eprintln!("{line:.LINE_CHARS_MAX$}");
    }
}
