//! Brings the dashboards of an InfluxDB 2.x to the node, with their ids and their variables.

use std::collections::BTreeMap;

use client::output::CommandError;
use dashboards::{Dashboard, MigrationOutcome, add_used_variables, by_name, views};
use influxdb_files::v2::{Bucket, Id, Installation};
use serde::Deserialize;
use serde_json::Value;

use super::V2Source;
use super::extras::{list, parse_rows, text};
use super::places::natural_place;
use crate::node_api::{NodeApi, TooLarge};
use crate::selection::MigrationSelection;

const SAVE_ADVICE: &str = "`hyperbytedb migrate plan --save-extras DIRECTORY` saves it for Grafana";

/// The organization and the id of each dashboard that can be read.
pub(super) fn dashboard_ids(installation: &Installation) -> Vec<(Id, Id)> {
    #[derive(Deserialize)]
    struct Row {
        #[serde(rename = "orgID")]
        organization: Id,
    }

    let rows = installation.extras.dashboards.iter();
    rows.filter_map(|(id, row)| {
        let row: Row = serde_json::from_slice(row).ok()?;
        Some((row.organization, Id::parse(id.as_bytes())?))
    })
    .collect()
}

impl V2Source<'_> {
    /// The dashboards for the node, with their ids. A dashboard never stops a migration: what is wrong with it becomes a note.
    pub fn dashboards(
        self,
        selection: &MigrationSelection,
        notes: &mut Vec<String>,
    ) -> Vec<(Id, Dashboard)> {
        let extras = &self.installation.extras;
        let mut variables: BTreeMap<String, Vec<Value>> = BTreeMap::new();
        for (_, row) in parse_rows(&extras.variables, "variable", notes) {
            let of_organization = variables
                .entry(text(&row["orgID"]).to_string())
                .or_default();
            of_organization.push(views::to_variable(&row));
        }

        let mut dashboards = Vec::new();
        for (key, row) in parse_rows(&extras.dashboards, "dashboard", notes) {
            let name = views::dashboard_name(&row);
            let organization = text(&row["orgID"]);
            let buckets: Vec<&Bucket> = self
                .installation
                .buckets
                .iter()
                .filter(|bucket| bucket.organization.to_string() == organization)
                .collect();

            let mut dashboard = self.convert_dashboard(key, &row, notes);
            let definitions = by_name(variables.get(organization).into_iter().flatten());
            add_used_variables(&mut dashboard, |name| definitions.get(name).copied());

            let cause = match (Id::parse(key.as_bytes()), dashboard.checked()) {
                (None, _) => "its id is invalid".to_string(),
                // The rights of the only organization with buckets may cover the whole node, and so this dashboard too.
                _ if buckets.is_empty() => "its organization has no bucket".to_string(),
                (_, Err(cause)) => cause.to_string(),
                (Some(id), Ok(dashboard)) => {
                    notes.extend(self.renamed_bucket_notes(&dashboard, &buckets, selection));
                    dashboards.push((id, dashboard));
                    continue;
                }
            };
            notes.push(format!(
                "dashboard {name:?} stays behind: {cause}. {SAVE_ADVICE}"
            ));
        }
        dashboards
    }

    /// Stores the dashboards on the node, and returns notes. The node keeps those that were edited or deleted there.
    ///
    /// # Errors
    /// When the node cannot store one now.
    pub fn copy_dashboards(
        self,
        api: &mut NodeApi,
        selection: &MigrationSelection,
    ) -> Result<Vec<String>, CommandError> {
        let mut notes = Vec::new();
        for (id, dashboard) in self.dashboards(selection, &mut notes) {
            let name = &dashboard.name;
            let note = match api.store_dashboard(id, &dashboard) {
                Ok(MigrationOutcome::Stored | MigrationOutcome::Unchanged) => continue,
                Ok(MigrationOutcome::EditedHere) => {
                    "was edited on the node, which keeps its own version"
                }
                Ok(MigrationOutcome::DeletedHere) => "was deleted on the node, and stays deleted",
                Err(error) if error.is::<TooLarge>() => {
                    "stays behind, because the node or a proxy refuses a request of its size"
                }
                Err(error) => {
                    return Err(format!("cannot store the dashboard {name:?}: {error}; retry, or add --skip dashboards").into());
                }
            };
            notes.push(format!("dashboard {name:?} {note}"));
        }
        Ok(notes)
    }

    /// A dashboard without its variables.
    fn convert_dashboard(self, id: &str, row: &Value, notes: &mut Vec<String>) -> Dashboard {
        let name = views::dashboard_name(row);
        let stored_views = &self.installation.extras.views;
        let charts = list(&row["cells"]).iter().map(|cell| {
            let cell_id = text(&cell["id"]);
            let view = stored_views
                .get(&format!("{id}{cell_id}"))
                .and_then(|view| serde_json::from_slice::<Value>(view).ok());
            if view.is_none() {
                notes.push(format!(
                    "dashboard {name:?}: the cell {cell_id} cannot be read, and is left empty"
                ));
            }
            views::to_chart(cell, &view.unwrap_or_default())
        });

        Dashboard {
            name: name.to_string(),
            description: text(&row["description"]).to_string(),
            charts: charts.collect(),
            ..Dashboard::default()
        }
    }

    /// Such a dashboard shows nothing, or the points of another organization's bucket of that name.
    fn renamed_bucket_notes(
        self,
        dashboard: &Dashboard,
        buckets: &[&Bucket],
        selection: &MigrationSelection,
    ) -> Vec<String> {
        let is_renamed = |bucket: &Bucket| {
            self.target(bucket, selection)
                .is_some_and(|(database, _)| database != natural_place(bucket).database)
        };
        let is_mentioned = |bucket: &Bucket| {
            let literal = flux_syntax::quote(&bucket.name);
            let mut scripts = dashboard.queries().chain(&dashboard.variables);
            let mut choices = dashboard
                .variables
                .iter()
                .flat_map(|variable| [&variable["values"], &variable["selected"]]);
            scripts.any(|script| text(&script["query"]).contains(&literal))
                || choices.any(|values| values.to_string().contains(&literal))
        };

        buckets
            .iter()
            .filter(|bucket| is_renamed(bucket) && is_mentioned(bucket))
            .map(|bucket| {
                format!(
                    "dashboard {:?} names the bucket {:?}, which has another name on the node: export the dashboard, change the name in \
                     the file, and apply that",
                    dashboard.name, bucket.name
                )
            })
            .collect()
    }
}
