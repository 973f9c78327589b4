//! Dashboards from exported files.

use std::collections::HashSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use client::output::CommandError;
use doctor::dashboard::Dashboards;
use doctor::skipped::SkippedInput;

/// Reads a file, or the `.json` files in a directory and its subdirectories. Unreadable files and directories are
/// recorded as skipped.
///
/// # Errors
/// When `root` does not exist.
pub fn load_dashboards(root: &Path) -> Result<Dashboards, CommandError> {
    fs::metadata(root).map_err(|error| format!("{}: {error}", root.display()))?;
    let mut dashboards = Dashboards::default();
    // Symbolic links are followed, and may form a cycle or lead to a file twice.
    let mut visited = HashSet::new();
    let mut pending = vec![root.to_path_buf()];
    while let Some(path) = pending.pop() {
        if !visited.insert(path.canonicalize().unwrap_or_else(|_| path.clone())) {
            continue;
        }
        let outcome = if path.is_dir() {
            let entries = sorted_entries(&path).map_err(CommandError::from);
            entries.map(|entries| pending.extend(entries.into_iter().rev()))
        } else {
            add_file(&mut dashboards, root, &path)
        };
        if let Err(error) = outcome {
            let skipped = SkippedInput::new(path.display().to_string(), "", error);
            dashboards.skipped.push(skipped);
        }
    }
    Ok(dashboards)
}

/// The sorted entries of a directory, without hidden ones such as `.git`.
fn sorted_entries(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if !entry.file_name().as_encoded_bytes().starts_with(b".") {
            paths.push(entry.path());
        }
    }
    paths.sort();
    Ok(paths)
}

fn add_file(dashboards: &mut Dashboards, root: &Path, path: &Path) -> Result<(), CommandError> {
    let extension = path.extension().unwrap_or_default().to_ascii_lowercase();
    if extension == "json" || path == root {
        let folder = path.strip_prefix(root).ok().and_then(Path::parent);
        let folder = folder.unwrap_or(Path::new("")).to_string_lossy();
        dashboards.add(&folder, &fs::read(path)?)?;
    } else if extension == "yaml" || extension == "yml" {
        // Most YAML files are provisioning settings, which hold no queries.
        let text = fs::read_to_string(path)?;
        if text.contains("dashboard.grafana.app") || text.contains("schemaVersion") {
            return Err("YAML is not supported; export the dashboard as JSON".into());
        }
    }
    Ok(())
}
