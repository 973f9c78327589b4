//! `migrate plan`: shows what a run would copy.

use std::time::Instant;

use clap::Args;
use client::output::{Failed, aligned, bytes, count, on_a_line, print, time};
use influxdb_files::{Database, RetentionPolicy};
use migration_protocol::Status;
use migration_protocol::describe_duration;

use super::Task;
use super::selection::Selection;
use super::source::{Shard, Source};

/// The size of a shard that is read within seconds.
const SAMPLE_BYTES: u64 = 256 << 20;

#[derive(Debug, Clone, Args)]
pub struct Plan {
    #[command(flatten)]
    pub task: Task,
}

impl Plan {
    /// Prints what a run would copy.
    ///
    /// # Errors
    /// When the source has no InfluxDB data, or a selected database is missing.
    pub fn show(&self) -> Result<(), Failed> {
        let source = self.task.source.open()?;
        let schema = source.schema();
        self.task.selection.resolve(schema, &Status::default())?;
        let shards = source.shards();
        let mut rows = vec![
            [
                "DATABASE", "POLICY", "KEEPS", "SHARDS", "SIZE", "FROM", "TO",
            ]
            .map(str::to_string)
            .to_vec(),
        ];
        for database in &schema.databases {
            if let Some(target) = self.task.selection.target(&database.name) {
                let policies = database.policies.iter();
                let policies = policies.filter(|own| self.task.selection.wants_policy(&own.name));
                rows.extend(policies.map(|policy| row_of(database, target, policy, &shards)));
            }
        }
        let mut text = aligned(&rows);
        let queries = continuous_queries(&schema.databases, &self.task.selection);
        text.push_str(&format!(
            "{}; {}, to be created by `hyperbytedb migrate finish`\n",
            count(schema.users.len() as u64, "user"),
            match queries {
                1 => "1 continuous query".to_string(),
                queries => format!("{queries} continuous queries"),
            }
        ));
        let (notes, problems) = source.remarks();
        for note in problems.into_iter().chain(notes) {
            text.push_str(&on_a_line(&note));
            text.push('\n');
        }
        print(&text);
        self.estimate(&source, &shards)
    }

    /// Reads one shard to estimate how much there is in all of them.
    fn estimate(&self, source: &Source, shards: &[Shard]) -> Result<(), Failed> {
        let shards = shards.iter().enumerate();
        let selected = |shard: &Shard| self.task.selection.target(&shard.database).is_some();
        let selected: Vec<_> = shards
            .filter(|(_, shard)| selected(shard) && shard.bytes > 0)
            .collect();
        let small = selected
            .iter()
            .filter(|(_, shard)| shard.bytes <= SAMPLE_BYTES);
        let sample = small.max_by_key(|(_, shard)| shard.bytes);
        let Some((_, sample)) = sample.or(selected.iter().min_by_key(|(_, shard)| shard.bytes))
        else {
            return Ok(());
        };
        let (began, mut values) = (Instant::now(), 0);
        source.open_shard(sample).read(&mut |piece| {
            if let Ok(table) = piece {
                values += table.rows() * table.fields.len();
            }
            Ok(())
        })?;
        let total: u64 = selected.iter().map(|(_, shard)| shard.bytes).sum();
        let share = total as f64 / sample.bytes as f64;
        print(&format!(
            "{}, about {:.1} million values (estimated from one shard); reading takes {:.0} s on one CPU, and writing to the node takes longer\n",
            bytes(total),
            values as f64 * share / 1e6,
            began.elapsed().as_secs_f64() * share
        ));
        Ok(())
    }
}

/// The number of continuous queries in the selected databases.
fn continuous_queries(databases: &[Database], selection: &Selection) -> usize {
    let selected = databases.iter();
    let selected = selected.filter(|own| selection.target(&own.name).is_some());
    selected.map(|own| own.continuous_queries.len()).sum()
}

fn row_of(
    database: &Database,
    target: &str,
    policy: &RetentionPolicy,
    shards: &[Shard],
) -> Vec<String> {
    let is_own =
        |shard: &&Shard| (&shard.database, &shard.policy) == (&database.name, &policy.name);
    let own: Vec<&Shard> = shards.iter().filter(is_own).collect();
    let name = match target == database.name {
        true => database.name.clone(),
        false => format!("{} as {target}", database.name),
    };
    let times = [
        own.iter().map(|shard| shard.start).min(),
        own.iter().map(|shard| shard.end).max(),
    ];
    let [first, last] = times.map(|own| own.map_or_else(|| "-".to_string(), time));
    vec![
        name,
        policy.name.clone(),
        describe_duration(policy.duration),
        own.len().to_string(),
        bytes(own.iter().map(|shard| shard.bytes).sum()),
        first,
        last,
    ]
}

#[cfg(test)]
mod tests {
    use influxdb_files::ContinuousQuery;

    use super::*;

    #[test]
    fn queries_of_other_databases_do_not_count() {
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
        let counted = |names: &[&str]| continuous_queries(&databases, &Selection::of(names));
        assert_eq!(counted(&[]), 3);
        assert_eq!(counted(&["b:c"]), 2);
        assert_eq!(counted(&["a", "_internal"]), 5);
    }
}
