//! `migrate plan --save-extras`: writes the dashboards for Grafana, and the Telegraf configurations as files.

mod dashboard;
mod script;
mod variables;

use std::fs::{self, OpenOptions, Permissions};
use std::io::Write;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;

use client::output::{CommandError, format_count};
use influxdb_files::v2::JsonRows;
use serde_json::Value;

use super::V2Source;
use super::places::natural_place;
use crate::selection::MigrationSelection;

/// The part of a name that a file's name repeats.
const MAX_NAME_CHARS: usize = 60;

/// A text member; empty if it is missing.
pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// A list. Go writes `null` for an empty one.
pub(super) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The rows that are JSON, with their keys. The others get a note.
pub(super) fn parse_rows<'a>(
    rows: &'a JsonRows,
    kind: &str,
    notes: &mut Vec<String>,
) -> Vec<(&'a str, Value)> {
    let rows = rows.iter().filter_map(|(key, row)| {
        let row = serde_json::from_slice(row)
            .inspect_err(|_| notes.push(format!("{kind} {key} cannot be read")));
        Some((key.as_str(), row.ok()?))
    });
    rows.collect()
}

impl V2Source<'_> {
    /// Returns notes on what was saved, and on what needs attention.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn save_extras(
        self,
        directory: &Path,
        selection: &MigrationSelection,
    ) -> Result<Vec<String>, CommandError> {
        let extras = &self.installation.extras;
        let mut notes = Vec::new();
        let variables = parse_rows(&extras.variables, "variable", &mut notes);
        let dashboards = parse_rows(&extras.dashboards, "dashboard", &mut notes);

        for (id, row) in &dashboards {
            let own_variables = variables.iter().map(|(_, variable)| variable);
            let own_variables = own_variables.filter(|variable| variable["orgID"] == row["orgID"]);
            let mut converted = dashboard::convert(id, row, &extras.views, own_variables);

            let moved = self.installation.buckets.iter().filter(|bucket| {
                row["orgID"] == bucket.organization.to_string()
                    && converted.literals.contains(&bucket.name)
                    && self
                        .target(bucket, selection)
                        .is_some_and(|(database, _)| database != natural_place(bucket).database)
            });
            let moved: Vec<_> = moved
                .map(|bucket| format!("it uses the old name of the bucket {:?}", bucket.name))
                .collect();
            converted.notes.extend(moved);

            let name = text(&row["name"]);
            notes.extend(
                converted
                    .notes
                    .iter()
                    .map(|note| format!("dashboard {name:?}: {note}")),
            );
            save(
                &directory.join("dashboards"),
                name,
                id,
                "json",
                &format!("{:#}\n", converted.json),
            )?;
        }

        let mut config_count = 0;
        for (id, row) in parse_rows(
            &extras.telegraf_configs,
            "Telegraf configuration",
            &mut notes,
        ) {
            let name = text(&row["name"]);
            let Some(config) = row["config"].as_str() else {
                notes.push(format!(
                    "Telegraf configuration {name:?} has no text; download it from InfluxDB"
                ));
                continue;
            };
            save(&directory.join("telegraf"), name, id, "conf", config)?;
            config_count += 1;
        }

        notes.push(format!(
            "saved {} for Grafana and {} in {}",
            format_count(dashboards.len() as u64, "dashboard"),
            format_count(config_count, "Telegraf configuration"),
            directory.display()
        ));
        Ok(notes)
    }
}

/// Writes a private file, since it can hold tokens. Names can repeat and contain anything, so the id is part of its name.
fn save(
    directory: &Path,
    name: &str,
    id: &str,
    extension: &str,
    content: &str,
) -> Result<(), CommandError> {
    let words = name
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty());
    let name: String = words
        .flat_map(|word| word.chars().chain(['-']))
        .take(MAX_NAME_CHARS)
        .collect();
    let id: String = id.chars().filter(char::is_ascii_alphanumeric).collect();
    let path = directory.join(format!("{}{id}.{extension}", name.to_ascii_lowercase()));
    let write = || {
        fs::create_dir_all(directory)?;
        let mut file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&path)?;
        // The mode above applies only to a new file.
        file.set_permissions(Permissions::from_mode(0o600))?;
        file.write_all(content.as_bytes())
    };
    write().map_err(|error| format!("--save-extras: {}: {error}", path.display()).into())
}
