//! Tells the owner what a merge has found, and decides its exit status.

use std::collections::{BTreeMap, BTreeSet};

use client::output::{
    CommandError, PartialFailure, escape_line, format_count, format_table, format_time, print, warn,
};
use influxql::quote_ident;
use storage::merging::{MAX_LISTED_SERIES, MergeFindings};

/// A line names at most this many fields, since a measurement may have thousands.
const MAX_LISTED_FIELDS: usize = 10;

#[derive(Default)]
pub(super) struct MergeOutcome {
    /// False if the merge has only looked.
    pub applies: bool,
    /// See [`MergeOptions::is_earlier_copy`](super::MergeOptions).
    pub is_earlier_copy: bool,
    /// By the node's database and policy.
    findings: BTreeMap<(String, String), MergeFindings>,
    /// The statements that create the databases and policies which the node lacked.
    pub statements: Vec<String>,
    pub missing_queries: Vec<String>,
    /// The number of the source's values that the options select.
    pub selected_values: u64,
    pub unread_files: u64,
    pub rejected_points: u64,
}

impl MergeOutcome {
    pub fn new(applies: bool) -> Self {
        Self {
            applies,
            ..Self::default()
        }
    }

    pub fn add(&mut self, database: &str, policy: &str, findings: MergeFindings) {
        let key = (database.to_string(), policy.to_string());
        self.findings.entry(key).or_default().add(findings);
    }

    pub fn has_found_anything(&self) -> bool {
        self.total(MergeFindings::missing) > 0 || !self.statements.is_empty()
    }

    fn total(&self, count: fn(&MergeFindings) -> u64) -> u64 {
        self.findings.values().map(count).sum()
    }

    pub fn print(&self) {
        let verb = if self.applies { "ran" } else { "would run" };
        for statement in &self.statements {
            print(&format!("{verb}: {}\n", escape_line(statement)));
        }

        let missing = self.total(MergeFindings::missing);
        if missing > 0 {
            print(&format_table(&self.table()));
        }

        let selected = format_count(self.selected_values, "value");
        if self.selected_values == 0 {
            print("the source has no values that match the options\n");
        } else if missing == 0 {
            print(&format!("nothing to add among the source's {selected}\n"));
        } else if self.applies {
            print(&format!("added {missing} of the source's {selected}\n"));
        }

        self.warn_of_what_stays_out();
        self.warn_of_mixed_types();
    }

    fn warn_of_mixed_types(&self) {
        for ((database, policy), findings) in &self.findings {
            for (measurement, fields) in &findings.mixed_fields {
                let table = [database, policy, measurement]
                    .map(|name| quote_ident(name))
                    .join(".");
                warn(&escape_line(&format!(
                    "warning: in {table}, the source's values of {} have another type than the node's. Nothing is \
                     overwritten, but a query shows only one type, so the node's values may disappear from it: see \
                     \"Field types\" in docs/reference/compatibility.md. To keep them apart, merge with --db and --as NEW_NAME",
                    format_fields(fields)
                )));
            }
        }
    }

    /// A line for each series, or for each measurement if there are many series.
    fn table(&self) -> Vec<Vec<String>> {
        let series: usize = self.findings.values().map(|it| it.series.len()).sum();
        let lists_series = series <= MAX_LISTED_SERIES;
        let subject = if lists_series {
            "series"
        } else {
            "measurement"
        };
        let header = [
            "database", "policy", subject, "fields", "values", "first", "last",
        ];

        let mut rows = vec![header.map(str::to_string).to_vec()];
        for ((database, policy), findings) in &self.findings {
            let lines = if lists_series {
                &findings.series
            } else {
                &findings.measurements
            };
            rows.extend(lines.iter().map(|(name, values)| {
                vec![
                    database.clone(),
                    policy.clone(),
                    name.clone(),
                    format_fields(&values.fields),
                    values.count.to_string(),
                    format_time(values.time.first),
                    format_time(values.time.last),
                ]
            }));
        }
        rows
    }

    fn warn_of_what_stays_out(&self) {
        for ((database, policy), findings) in &self.findings {
            let name = format!("{}.{}", quote_ident(database), quote_ident(policy));
            if findings.different > 0 && !self.is_earlier_copy {
                warn(&format!(
                    "{name}: the node keeps its own value in place of {} of the source. To look at those, merge into a \
                     new database, with --db and --as NEW_NAME. To take them, see \"Values that differ\" in docs/reference/backup.md",
                    format_count(findings.different, "different value")
                ));
            }
            if findings.expired > 0 {
                warn(&format!(
                    "{name}: left out {}, older than the policy keeps points. See \"Read expired points\" in docs/reference/backup.md",
                    format_count(findings.expired, "expired value")
                ));
            }
        }

        for query in &self.missing_queries {
            warn(&format!(
                "a merge does not create this continuous query: {query}"
            ));
        }
    }

    /// Fails with status 3 if something remains to be done.
    pub fn into_result(self) -> Result<(), CommandError> {
        let mut remarks = Vec::new();
        if self.unread_files > 0 {
            let files = format_count(self.unread_files, "file");
            remarks.push(format!("the merge could not read {files}, as listed above"));
        }
        if self.rejected_points > 0 {
            let points = format_count(self.rejected_points, "point");
            remarks.push(format!("the node has refused {points}"));
        }
        for ((database, policy), findings) in &self.findings {
            if self.is_earlier_copy && findings.different > 0 {
                remarks.push(format!(
                    "{}.{} has InfluxDB's value in place of {} of the earlier copy",
                    quote_ident(database),
                    quote_ident(policy),
                    format_count(findings.different, "different value")
                ));
            }
        }
        let missing = self.total(MergeFindings::missing);
        if !self.applies && missing == 0 && self.has_found_anything() {
            remarks.push("nothing has changed yet. To run the statements above, repeat the command with --apply".to_string());
        }
        if !self.applies && missing > 0 {
            remarks.push(format!(
                "{} would return, and nothing has changed yet. The list includes points that were deleted on purpose, \
                 and those that a correction has removed or renamed. So check it, and narrow it with --measurement, --tag, --start or --end. Then repeat the command with --apply",
                format_count(missing, "value")
            ));
        }

        if remarks.is_empty() {
            return Ok(());
        }
        Err(PartialFailure(remarks.join("; ")).into())
    }
}

fn format_fields(fields: &BTreeSet<String>) -> String {
    let listed: Vec<&str> = fields
        .iter()
        .take(MAX_LISTED_FIELDS)
        .map(String::as_str)
        .collect();

    match fields.len() - listed.len() {
        0 => listed.join(","),
        more => format!("{} and {more} more", listed.join(",")),
    }
}
