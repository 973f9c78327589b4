//! How errors and warnings describe the points of lost files.

use std::fmt;
use std::sync::Arc;

use plumbing::shell::shell_flag;
use points::TimeSpan;
use points::calendar::rfc3339;

use crate::TableName;

const EFFECT: &str = "That deletes no point on any node, but exports and S3 mirrors then drop the points that the nodes lack";

/// The times in which a table may lack points.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Loss {
    /// The current name.
    pub table: Arc<TableName>,
    pub times: Vec<TimeSpan>,
}

impl Loss {
    /// The error of a read.
    pub(super) fn refusal(&self) -> String {
        format!(
            "{} has lost a file with {}. This node is fetching them; query another node. If no node has them, put the \
             file back, or run `{}`. {EFFECT}",
            self.table_name(),
            self.points(),
            self.command()
        )
    }

    #[must_use]
    pub fn warning(&self) -> String {
        format!(
            "{} may lack {} that only a damaged node had. Write them again if you can, and end this warning with `{}`. \
             {EFFECT}",
            self.table_name(),
            self.points(),
            self.command()
        )
    }

    fn table_name(&self) -> String {
        let table = &self.table;
        format!(
            "{:?}.{:?}.{:?}",
            table.database, table.policy, table.measurement
        )
    }

    fn points(&self) -> String {
        let first = self.times.iter().map(|time| time.first).min();
        let last = self.times.iter().map(|time| time.last).max();
        match first.zip(last) {
            // An earlier release has recorded only the table.
            None | Some((i64::MIN, i64::MAX)) => "points of unknown times".to_string(),
            Some((first, last)) => format!("points from {} to {}", rfc3339(first), rfc3339(last)),
        }
    }

    fn command(&self) -> String {
        format!(
            "hyperbytedb cluster accept-loss {} {}",
            shell_flag("db", &self.table.database),
            shell_flag("measurement", &self.table.measurement)
        )
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}", self.table_name(), self.points())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_names_the_times_and_a_command_in_which_names_stay_text() {
        let loss = Loss {
            table: Arc::new(TableName {
                database: "d".into(),
                policy: "p".into(),
                measurement: "-it's $(x)".into(),
            }),
            times: vec![
                TimeSpan::new(2_000_000_000, 3_000_000_000),
                TimeSpan::new(0, 1),
            ],
        };
        let refusal = loss.refusal();
        assert!(
            refusal.contains("from 1970-01-01T00:00:00Z to 1970-01-01T00:00:03Z"),
            "{refusal}"
        );
        assert!(
            refusal.contains(r#"accept-loss --db d --measurement="-it's "'$(x)'`"#),
            "{refusal}"
        );
    }
}
