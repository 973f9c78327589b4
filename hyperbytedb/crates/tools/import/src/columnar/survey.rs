//! The pass over the files that counts their rows, and finds what must be refused before anything is written.

use std::collections::{BTreeMap, BTreeSet};

use client::connection::{ConnectionError, encode_parameter};
use client::output::{CommandError, format_count, warn};
use file_formats::csv::{BatchDuplicates, CsvCounts, OverwriteStats};
use influxql::quote_ident;
use points::calendar::DAY_NS;
use points::{Batch, FieldColumn, FieldType, Table, TimeSpan};

use super::files::FileGroup;
use crate::rejected::RejectedLines;
use crate::{ImportCommand, PREVIEW_POINTS, hidden_tags};

#[derive(Default)]
pub struct GroupSurvey {
    pub counts: CsvCounts,
    /// As line protocol, each with its line feed.
    pub first_points: Vec<String>,
    conflicts: u64,
    is_in_1970: bool,
    /// By measurement.
    undeclared_fields: BTreeMap<String, BTreeSet<String>>,
    /// The times of each measurement that an export has cut to microseconds.
    coarse_times: BTreeMap<String, TimeSpan>,
}

impl GroupSurvey {
    pub fn run(
        group: &FileGroup,
        command: &ImportCommand,
        rejected: &mut RejectedLines,
    ) -> Result<Self, CommandError> {
        let mut survey = Self::default();
        let mut duplicates = BatchDuplicates::default();
        let mut has_declared_tags = true;

        for part in &group.files {
            let file = part.open(command)?;
            has_declared_tags &= file.has_declared_tags();
            part.read(&file, &mut |rows| {
                for (row, error) in &rows.rejected {
                    let place = if group.files.len() > 1 {
                        format!(", in {}", part.name)
                    } else {
                        String::new()
                    };
                    rejected.record(&format!("{error}{place}"), *row, 1, b"")?;
                }
                survey.counts.rows.rows += rows.rows;
                survey.counts.rows.empty_rows += rows.empty_rows;
                survey.counts.rows.missing_values += rows.missing_values;

                for table in &rows.tables {
                    survey.observe(table, file.is_coarse_export());
                    let fields = survey
                        .undeclared_fields
                        .entry(table.measurement.clone())
                        .or_default();
                    fields.extend(file.undeclared_fields().map(str::to_string));
                }
                duplicates.observe(&Batch {
                    tables: rows.tables,
                });
                Ok(())
            })?;
        }

        survey.counts.overwrites = count_overwrites(group, command, duplicates)?;
        survey.conflicts = survey
            .counts
            .overwrites
            .conflicts
            .as_ref()
            .map_or(0, |conflicts| conflicts.rows);
        if let Some(conflicts) = survey.describe_conflicts()
            && !survey.coarse_times.is_empty()
            && command.precision.is_none()
        {
            return Err(format!(
                "{conflicts}. If the export has cut their times to the same microsecond, repeat it with --timestamps ns. To \
                 import it as it is, use --precision u"
            )
            .into());
        }
        if survey.is_in_1970 && survey.coarse_times.is_empty() && command.precision.is_some() {
            warn(
                "times are read as ones in 1970; if that is wrong, use another --precision, or --time-format",
            );
        }
        // As in CSV, a field is then most likely meant to be a tag.
        if let Some(conflicts) = survey.describe_conflicts()
            && !has_declared_tags
            && survey.conflicts * 10 >= survey.counts.rows.rows
        {
            return Err(format!("{conflicts}. To import the file as it is, use --tags ''").into());
        }
        Ok(survey)
    }

    fn observe(&mut self, table: &Table, is_coarse: bool) {
        let count_values = |field: &FieldColumn| {
            let present = field.present.as_ref();
            present.map_or(table.rows(), |present| {
                present.iter().filter(|is_present| **is_present).count()
            })
        };
        self.is_in_1970 |= table
            .times
            .first()
            .is_some_and(|time| (0..365 * DAY_NS).contains(time));
        let rows = &mut self.counts.rows;
        rows.converted_rows += table.rows() as u64;
        rows.values += table.fields.iter().map(count_values).sum::<usize>() as u64;
        rows.has_unsigned_values |= table
            .fields
            .iter()
            .any(|field| field.field_type() == FieldType::Unsigned);

        for row in (0..table.rows()).take(PREVIEW_POINTS - self.first_points.len()) {
            let mut line = Vec::new();
            let point = table
                .write_row(row, &mut line)
                .map(|()| String::from_utf8_lossy(&line).into_owned());
            self.first_points.push(
                point.unwrap_or_else(|error| {
                    format!("# a point that line protocol cannot show: {error}")
                }) + "\n",
            );
        }

        let spans = table
            .times
            .iter()
            .filter(|_| is_coarse)
            .map(|time| TimeSpan::new(*time, time.saturating_add(999)));
        if let Some(span) = spans.reduce(TimeSpan::hull) {
            let known = self
                .coarse_times
                .entry(table.measurement.clone())
                .or_insert(span);
            *known = known.hull(span);
        }
    }

    pub fn add(&mut self, other: Self) {
        let (rows, more) = (&mut self.counts.rows, other.counts.rows);
        rows.rows += more.rows;
        rows.converted_rows += more.converted_rows;
        rows.empty_rows += more.empty_rows;
        rows.values += more.values;
        rows.missing_values += more.missing_values;

        let (overwrites, more) = (&mut self.counts.overwrites, other.counts.overwrites);
        overwrites.merged_rows += more.merged_rows;
        overwrites.replacing_rows += more.replacing_rows;
        overwrites.replaced_values += more.replaced_values;
        self.conflicts += other.conflicts;
        self.first_points.extend(other.first_points);
    }

    pub fn describe_conflicts(&self) -> Option<String> {
        (self.conflicts > 0).then(|| {
            format!(
                "earlier values with the same time and tags are replaced by different ones in {}. If a column distinguishes \
                 these rows, name it with --tags",
                format_count(self.conflicts, "row")
            )
        })
    }

    /// Fails if the points would hide a tag, would be stored beside their own originals, or cannot be written at all.
    pub fn check_with_node(
        &self,
        group: &FileGroup,
        command: &ImportCommand,
    ) -> Result<(), CommandError> {
        let Some(database) = &group.database else {
            return Ok(());
        };
        let target = ImportCommand {
            database: Some(database.clone()),
            retention_policy: group.policy.clone(),
            ..command.clone()
        };
        if !command.dry_run {
            super::send::check_target(group, command, self.counts.rows.has_unsigned_values)?;
        }

        let fields = self
            .undeclared_fields
            .iter()
            .filter(|(_, fields)| !fields.is_empty());
        let fields = fields.map(|(measurement, fields)| {
            (
                measurement.as_str(),
                fields.iter().map(String::as_str).collect(),
            )
        });
        hidden_tags::check_with_node(
            &fields.collect(),
            &target,
            &command.path().display().to_string(),
        )?;

        for (measurement, span) in self
            .coarse_times
            .iter()
            .filter(|_| command.precision.is_none())
        {
            match has_points(&target, database, measurement, *span) {
                Ok(Some(false)) => {}
                Ok(Some(true)) => {
                    return Err(format!(
                        "the export has cut its times to microseconds, and the measurement {measurement:?} has points in that \
                         time already, so those with finer times would be stored twice; export them again with --timestamps ns, \
                         or use --precision u if none has a finer time"
                    )
                    .into());
                }
                Ok(None) | Err(_) => warn(&format!(
                    "cannot check whether the measurement {measurement:?} has these points already, with finer times"
                )),
            }
        }
        Ok(())
    }
}

/// Reads the files again if some of their rows may share a point.
fn count_overwrites(
    group: &FileGroup,
    command: &ImportCommand,
    duplicates: BatchDuplicates,
) -> Result<OverwriteStats, CommandError> {
    let Some(mut overwrites) = duplicates.second_pass() else {
        return Ok(OverwriteStats::default());
    };
    for part in &group.files {
        part.read(&part.open(command)?, &mut |rows| {
            Ok(overwrites.observe(&Batch {
                tables: rows.tables,
            })?)
        })?;
    }
    Ok(overwrites.finish()?)
}

/// Returns `None` if the login may not read the measurement.
fn has_points(
    target: &ImportCommand,
    database: &str,
    measurement: &str,
    span: TimeSpan,
) -> Result<Option<bool>, ConnectionError> {
    let statement = format!(
        "SELECT * FROM {} WHERE time >= {} AND time <= {} LIMIT 1",
        quote_ident(measurement),
        span.first,
        span.last
    );
    let [database, policy, statement] = [
        database,
        target.retention_policy.as_deref().unwrap_or_default(),
        &statement,
    ]
    .map(encode_parameter);
    let form = format!("db={database}&rp={policy}&q={statement}");
    let rows = hidden_tags::query_if_allowed(&mut target.connection.session()?, form)?;
    Ok(rows.map(|rows| !rows.is_empty()))
}
