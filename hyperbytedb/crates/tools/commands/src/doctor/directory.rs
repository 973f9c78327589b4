//! Dashboards from exported files.

use std::collections::HashSet;
use std::fs;
use std::path::Path;

use client::output::CommandError;
use doctor::dashboard::Dashboards;
use doctor::skipped::SkippedInput;
use walkdir::WalkDir;

/// Reads a file, or the `.json` files in a directory and its subdirectories. Unreadable files and directories are
/// recorded as skipped.
///
/// # Errors
/// When `root` does not exist.
pub fn load_dashboards(root: &Path) -> Result<Dashboards, CommandError> {
    fs::metadata(root).map_err(|error| format!("{}: {error}", root.display()))?;
    let mut dashboards = Dashboards::default();
    // Symbolic links are followed, and may lead to a file twice. Hidden entries, such as `.git`, are left out.
    let mut visited = HashSet::new();
    let entries = WalkDir::new(root)
        .follow_links(true)
        .sort_by_file_name()
        .into_iter()
        .filter_entry(|entry| entry.depth() == 0 || !entry.is_hidden())
        .filter(|entry| !entry.as_ref().is_ok_and(|entry| entry.file_type().is_dir()));

    for entry in entries {
        let path = match &entry {
            Ok(entry) => entry.path(),
            Err(error) if error.loop_ancestor().is_some() => continue,
            Err(error) => error.path().unwrap_or(root),
        };
        if !visited.insert(path.canonicalize().unwrap_or_else(|_| path.into())) {
            continue;
        }

        let outcome = match entry.as_ref().err().and_then(walkdir::Error::io_error) {
            Some(error) if path.is_dir() => Err(error.to_string().into()),
            // A broken link matters only if its name is that of a dashboard.
            _ => add_file(&mut dashboards, root, path),
        };
        if let Err(error) = outcome {
            let skipped = SkippedInput::new(path.display().to_string(), "", error);
            dashboards.skipped.push(skipped);
        }
    }
    Ok(dashboards)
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
