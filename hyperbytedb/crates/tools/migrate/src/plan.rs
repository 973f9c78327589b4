//! `migrate plan`: shows what a run would copy or remove.

use std::path::PathBuf;
use std::time::Instant;

use clap::Args;
use client::output::{
    CommandError, escape_line, format_bytes, format_count, format_table, format_time, print, warn,
};
use influxdb_files::{Database, RetentionPolicy};
use migration_protocol::MigrationStatus;
use migration_protocol::describe_duration;

use super::absent::AbsentDatabases;
use super::node_api::try_status;
use super::recreated::RecreatedDatabases;
use super::run::now_ns;
use super::selection::MigrationSelection;
use super::source::{MigrationSource, SourceOptions, SourceShard};
use super::v2::{V2Source, merge_secrets, refusal_note, script_note};
use super::{MigrationArgs, arguments, continuous_queries};

/// The preferred maximum size of the sampled shard, so that it is read within seconds.
const SAMPLE_BYTES: u64 = 256 << 20;

#[derive(Debug, Clone, Args)]
pub struct PlanCommand {
    #[command(flatten)]
    pub migration: MigrationArgs,
    /// Write the dashboards of InfluxDB 2.x for Grafana, and its Telegraf configurations, to this directory
    #[arg(long, value_name = "DIRECTORY")]
    pub save_extras: Option<PathBuf>,
}

impl PlanCommand {
    /// Prints what a run would copy or remove.
    ///
    /// # Errors
    /// When the source has no InfluxDB data, or a selected database is missing.
    pub fn show(&self) -> Result<(), CommandError> {
        let mut source = self.migration.source.open()?;
        let status = self.node_status();
        let selection = source.select(&self.migration.selection, &status)?;

        let (mut notes, problems) = source.notes_and_problems();
        notes.extend(AbsentDatabases::for_run(&source, &selection, &status).notes());
        notes.extend(RecreatedDatabases::find(&source, &status).plan_notes(&selection));
        let summary = summarize(&source, &selection, false, &mut notes);
        if let Some(directory) = &self.save_extras {
            let v2 = source
                .v2()
                .ok_or("--save-extras applies only to InfluxDB 2.x")?;
            notes.extend(v2.save_extras(directory, &selection)?);
        }

        let summary = format!("{summary}, to be created by `hyperbytedb migrate finish`");
        print_plan(
            &source,
            &selection,
            &[vec![summary], problems, notes].concat(),
        )?;
        arguments::print_run_command(&self.migration, &source);
        Ok(())
    }

    /// People make a plan before they have a node, so it can do without one.
    fn node_status(&self) -> MigrationStatus {
        let node = self.migration.target.connection();
        try_status(&node).unwrap_or_else(|error| {
            warn(&format!(
                "note: this plan assumes a first run, which removes nothing, because {} (--to) did not say what \
                 earlier runs have copied: {error}",
                node.redacted_url()
            ));
            MigrationStatus::default()
        })
    }
}

/// Prints what a new node would get from an InfluxDB that the caller is about to stop.
///
/// # Errors
/// When the copy would fail for a reason that shows already.
pub fn show_for_takeover(
    source: &SourceOptions,
    selection: &MigrationSelection,
) -> Result<(), CommandError> {
    let mut source = source.open()?;
    let selection = source.select(selection, &MigrationStatus::default())?;

    let (mut notes, mut problems) = source.notes_and_problems();
    problems.extend(source.find_missing_files(&selection));
    let summary = summarize(&source, &selection, true, &mut notes);
    if source.v2().is_none() {
        notes.extend(name_unselected(&source.schema().databases, &selection));
        notes.extend(continuous_queries::name_dead(source.schema(), &selection));
    }

    print_plan(&source, &selection, &[vec![summary], notes].concat())?;
    if problems.is_empty() {
        Ok(())
    } else {
        Err(problems.join("\n").into())
    }
}

/// Prints the table of the selected policies, then `lines`, and then an estimate.
fn print_plan(
    source: &MigrationSource,
    selection: &MigrationSelection,
    lines: &[String],
) -> Result<(), CommandError> {
    let shards = source.shards();
    let header = [
        "DATABASE", "POLICY", "KEEPS", "SHARDS", "SIZE", "FROM", "TO",
    ];
    let mut rows = vec![header.map(str::to_string).to_vec()];
    for database in &source.schema().databases {
        if let Some(target) = selection.target_name(&database.name) {
            let policies = database
                .policies
                .iter()
                .filter(|policy| selection.includes_policy(&policy.name));
            rows.extend(policies.map(|policy| policy_row(database, target, policy, &shards)));
        }
    }

    print(&format_table(&rows));
    for line in lines {
        print(&format!("{}\n", escape_line(line)));
    }
    estimate(source, selection, &shards)
}

/// Counts what a run copies besides the points, and what `finish` creates.
fn summarize(
    source: &MigrationSource,
    selection: &MigrationSelection,
    is_takeover: bool,
    notes: &mut Vec<String>,
) -> String {
    if let Some(v2) = source.v2() {
        let (contents, tasks) = summarize_v2(v2, selection, is_takeover, notes);
        return format!("{contents}; {tasks}");
    }

    let schema = source.schema();
    let users = format_count(schema.users.len() as u64, "user");
    match count_continuous_queries(&schema.databases, selection) {
        1 => format!("{users}; 1 continuous query"),
        query_count => format!("{users}; {query_count} continuous queries"),
    }
}

/// Reads one sample shard to estimate the total number of values and the read time.
fn estimate(
    source: &MigrationSource,
    selection: &MigrationSelection,
    shards: &[SourceShard],
) -> Result<(), CommandError> {
    let shards = shards.iter().enumerate();
    let is_selected = |shard: &SourceShard| selection.target_name(&shard.database).is_some();
    let selected: Vec<_> = shards
        .filter(|(_, shard)| is_selected(shard) && shard.bytes > 0)
        .collect();
    let small_shards = selected
        .iter()
        .filter(|(_, shard)| shard.bytes <= SAMPLE_BYTES);
    let sample = small_shards.max_by_key(|(_, shard)| shard.bytes);
    let Some((_, sample)) = sample.or(selected.iter().min_by_key(|(_, shard)| shard.bytes)) else {
        return Ok(());
    };
    let started_at = Instant::now();
    let mut values = 0;
    source.open_shard(sample).read(&mut |result| {
        if let Ok(table) = result {
            values += table.rows() * table.fields.len();
        }
        Ok(())
    })?;
    let total: u64 = selected.iter().map(|(_, shard)| shard.bytes).sum();
    let scale = total as f64 / sample.bytes as f64;
    print(&format!(
        "{}, about {:.1} million values (estimated from one shard); reading takes {:.0} s on one CPU, and writing to the node takes longer\n",
        format_bytes(total),
        values as f64 * scale / 1e6,
        started_at.elapsed().as_secs_f64() * scale
    ));
    Ok(())
}

/// Counts what a run copies from an InfluxDB 2.x, and what `finish` creates.
fn summarize_v2(
    source: V2Source<'_>,
    selection: &MigrationSelection,
    is_takeover: bool,
    notes: &mut Vec<String>,
) -> (String, String) {
    let description = source.describe(selection, &MigrationStatus::default());
    let tasks = &source.installation.tasks;
    notes.extend(tasks.iter().map(|task| {
        let state = if task.is_active { "active" } else { "inactive" };
        // A takeover allows the receivers of the tasks that send.
        let note = if is_takeover {
            refusal_note(task, now_ns())
        } else {
            script_note(task, now_ns())
        };
        note.unwrap_or_else(|| format!("task {:?} ({state})", task.name))
    }));
    let secrets = merge_secrets(source.installation, notes);
    notes.extend(secrets.keys().map(|name| format!("secret {name:?}")));
    notes.extend(description.notes);
    let dashboards = source.dashboards(selection, notes);
    notes.extend(
        dashboards
            .iter()
            .map(|(_, dashboard)| format!("dashboard {:?}", dashboard.name)),
    );
    let counts = [
        (description.users.len(), "user"),
        (description.organization.tokens.len(), "token"),
        (description.organization.mappings.len(), "mapping"),
    ];
    let counts = counts.map(|(count, noun)| format_count(count as u64, noun));
    (counts.join(", "), format_count(tasks.len() as u64, "task"))
}

fn name_unselected(databases: &[Database], selection: &MigrationSelection) -> Vec<String> {
    databases
        .iter()
        .map(|database| &database.name)
        .filter(|name| {
            system_databases::is_copied_by_default(name) && selection.target_name(name).is_none()
        })
        .map(|name| format!("the database {name:?} stays behind, because no --db names it"))
        .collect()
}

/// The number of continuous queries in the selected databases.
fn count_continuous_queries(databases: &[Database], selection: &MigrationSelection) -> usize {
    let selected = databases.iter();
    let selected = selected.filter(|database| selection.target_name(&database.name).is_some());
    selected
        .map(|database| database.continuous_queries.len())
        .sum()
}

fn policy_row(
    database: &Database,
    target: &str,
    policy: &RetentionPolicy,
    shards: &[SourceShard],
) -> Vec<String> {
    let is_in_policy =
        |shard: &&SourceShard| (&shard.database, &shard.policy) == (&database.name, &policy.name);
    let policy_shards: Vec<&SourceShard> = shards.iter().filter(is_in_policy).collect();
    let name = if target == database.name {
        database.name.clone()
    } else {
        format!("{} as {target}", database.name)
    };
    let times = [
        policy_shards.iter().map(|shard| shard.start).min(),
        policy_shards.iter().map(|shard| shard.end).max(),
    ];
    let [first, last] = times.map(|bound| bound.map_or_else(|| "-".to_string(), format_time));
    vec![
        name,
        policy.name.clone(),
        describe_duration(policy.duration),
        policy_shards.len().to_string(),
        format_bytes(policy_shards.iter().map(|shard| shard.bytes).sum()),
        first,
        last,
    ]
}

#[cfg(test)]
mod tests {
    use influxdb_files::ContinuousQuery;

    use super::*;

    #[test]
    fn continuous_queries_are_counted_only_in_selected_databases() {
        let database = |name: &str, queries: usize| Database {
            name: name.to_string(),
            default_policy: String::new(),
            policies: Vec::new(),
            continuous_queries: (0..queries)
                .map(|number| ContinuousQuery {
                    name: number.to_string(),
                    query: String::new(),
                })
                .collect(),
        };
        let databases = [database("a", 1), database("b", 2), database("_internal", 4)];
        let count_queries = |names: &[&str]| {
            count_continuous_queries(&databases, &MigrationSelection::from_databases(names))
        };
        assert_eq!(count_queries(&[]), 3);
        assert_eq!(count_queries(&["b:c"]), 2);
        assert_eq!(count_queries(&["a", "_internal"]), 5);
    }
}
