//! The points that have expired since a backup was taken. A running node refuses them, so a restore only counts them.

use std::collections::HashMap;

use client::output::{format_count, warn};
use points::TimeSpan;
use storage::backup::Manifest;
use storage::{Engine, Policy, StorageError, Table};

/// The retention policies of one database in a backup.
pub struct BackupRetention {
    policies: HashMap<String, Policy>,
    taken_ns: i64,
}

impl BackupRetention {
    /// Takes the durations out of the manifest of one database, so that an engine which opens it hides no points.
    pub fn take_from(manifest: &mut Manifest) -> Self {
        let mut policies = HashMap::new();
        for policy in manifest
            .databases
            .iter_mut()
            .flat_map(|database| &mut database.policies)
        {
            policies.insert(policy.name.clone(), policy.clone());
            policy.duration_ns = 0;
        }

        Self {
            policies,
            taken_ns: manifest.taken_ns,
        }
    }

    /// The earliest time that a table's policy keeps at `now_ns`.
    pub fn cutoff(&self, table: &Table, now_ns: i64) -> i64 {
        self.policies
            .get(table.policy())
            .map_or(i64::MIN, |policy| policy.cutoff(now_ns))
    }

    /// Counts the points of a table that queries returned when the backup was taken, and that are before `cutoff_ns`.
    pub fn count_expired(
        &self,
        engine: &Engine,
        table: &Table,
        cutoff_ns: i64,
    ) -> Result<u64, StorageError> {
        let first_ns = self.cutoff(table, self.taken_ns);
        if first_ns >= cutoff_ns {
            return Ok(0);
        }

        let mut count = 0;
        let time = TimeSpan::new(first_ns, cutoff_ns - 1);
        engine.visit_points(table, time, usize::MAX, &mut |chunk| {
            let has_value = |row: &usize| chunk.fields.iter().any(|field| field.is_present(*row));
            count += (0..chunk.rows()).filter(has_value).count() as u64;
            true
        })?;
        Ok(count)
    }
}

pub fn warn_of_expired_points(count: u64, database: &str) {
    if count > 0 {
        warn(&format!(
            "not restored to {database}: {} that expired after the backup was taken. To read them, see \
             \"Read expired points\" in docs/reference/backup.md",
            format_count(count, "point")
        ));
    }
}
