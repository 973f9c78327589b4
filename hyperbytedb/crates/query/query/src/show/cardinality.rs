//! `SHOW … CARDINALITY`. All counts are exact, even where InfluxDB estimates.

use std::collections::BTreeSet;

use influxql::ast::{Expr, ShowCardinality, ShowTagValuesCardinality};
use influxql::{reduce_dimension, validate_cardinality_dimension};
use storage::{SeriesFilter, tag_pairs};

use super::groups::{Group, GroupCounts, count_chunk, list_counts};
use super::predicate::TagPredicate;
use super::series::table_name;
use super::tags::KeyFilter;
use super::{MeasurementFilter, ShowContext, source_measurements, time_bounds};
use crate::error::QueryError;
use crate::expression::TextPattern;
use crate::output::StatementOutput;
use crate::scan::TimeSpan;
use crate::schema::{SeriesSelection, TagPair};

/// The series that are counted between two checks of the deadline.
const SERIES_PER_CHECK: usize = 1_024;

fn no_counts() -> StatementOutput<'static> {
    StatementOutput::Series(Vec::new())
}

fn total_count(column: &str, count: usize) -> StatementOutput<'static> {
    StatementOutput::Series(vec![count_chunk("", column, count)])
}

/// Returns true if a statement requests only the estimated total.
fn is_estimate(statement: &ShowCardinality) -> bool {
    !statement.exact
        && statement.sources.is_empty()
        && statement.condition.is_none()
        && statement.dimensions.is_empty()
        && statement.limit == 0
        && statement.offset == 0
}

/// The column name of a count. InfluxDB estimates the number of series unless the statement has further clauses.
fn count_column_name(target: &CountTarget<'_>, statement: &ShowCardinality) -> &'static str {
    let is_estimated = matches!(target, CountTarget::Series)
        && !statement.exact
        && statement.dimensions.is_empty()
        && (statement.limit, statement.offset) == (0, 0);
    if is_estimated {
        "cardinality estimation"
    } else {
        "count"
    }
}

/// The objects to count.
enum CountTarget<'t> {
    Series,
    TagKeys,
    /// The values of matching tag keys.
    TagValues(&'t dyn Fn(&str) -> bool),
}

impl ShowContext<'_> {
    /// The keys of `GROUP BY`, sorted. Wildcards and patterns expand to the tags of all named measurements.
    fn dimensions(
        &self,
        database: &str,
        measurements: &MeasurementFilter,
        statement: &ShowCardinality,
    ) -> Result<Vec<String>, QueryError> {
        let mut keys = BTreeSet::new();
        for dimension in &statement.dimensions {
            let dimension = reduce_dimension(dimension);
            validate_cardinality_dimension(&dimension)
                .map_err(|error| QueryError::Invalid(error.to_string()))?;
            let pattern = match &dimension {
                Expr::VarRef { name, .. } => {
                    keys.insert(name.clone());
                    continue;
                }
                Expr::Regex(pattern) => Some(TextPattern::new(pattern)?),
                _wildcard => None,
            };
            for name in self.matching_measurements(database, None, measurements) {
                let all = SeriesFilter::Const(true);
                let mut tag_keys = self.schema.tag_keys(
                    database,
                    &name,
                    SeriesSelection::new(&all, &self.budget),
                )?;
                tag_keys.retain(|key| pattern.as_ref().is_none_or(|p| p.is_match(key)));
                keys.extend(tag_keys);
            }
        }
        Ok(keys.into_iter().collect())
    }

    /// Counts distinct objects for each measurement and group.
    fn count_per_measurement(
        &self,
        statement: &ShowCardinality,
        predicate: &TagPredicate,
        time: Option<TimeSpan>,
        target: &CountTarget<'_>,
    ) -> Result<StatementOutput<'static>, QueryError> {
        // As in a `SELECT`, the default policy applies if none is named.
        let (database, policy) = self.policy(statement.database.as_deref(), &statement.sources)?;
        let measurements = MeasurementFilter::new(source_measurements(&statement.sources))?;
        let keys = self.dimensions(&database, &measurements, statement)?;
        let column = count_column_name(target, statement);

        // A count is a single row, so any offset leaves nothing.
        if statement.offset > 0 {
            return Ok(no_counts());
        }

        let mut totals = Vec::new();
        let mut grouped = Vec::new();
        for name in self.matching_measurements(&database, Some(&policy), &measurements) {
            self.check()?;
            let filter = predicate.series_filter(&name);
            let selection = SeriesSelection {
                time,
                policy: Some(&policy),
                ..SeriesSelection::new(&filter, &self.budget)
            };

            if keys.is_empty() {
                let count = self.count_all(&database, &name, selection, target)?;
                totals.extend((count > 0).then(|| count_chunk(&name, column, count)));
            } else {
                let counts = self.count_groups(&database, &name, selection, &keys, target)?;
                grouped.push((name, counts));
            }
        }

        Ok(if keys.is_empty() {
            StatementOutput::Series(totals)
        } else {
            list_counts(grouped, keys, column, self.context)
        })
    }

    fn count_all(
        &self,
        database: &str,
        name: &str,
        selection: SeriesSelection<'_>,
        target: &CountTarget<'_>,
    ) -> Result<usize, QueryError> {
        Ok(match target {
            CountTarget::Series => self.schema.series_count(database, name, selection)?,
            CountTarget::TagKeys => self.schema.tag_keys(database, name, selection)?.len(),
            CountTarget::TagValues(is_counted) => self
                .schema
                .tag_value_count(database, name, selection, is_counted)?,
        })
    }

    fn count_groups(
        &self,
        database: &str,
        name: &str,
        selection: SeriesSelection<'_>,
        keys: &[String],
        target: &CountTarget<'_>,
    ) -> Result<GroupCounts, QueryError> {
        let mut counts = GroupCounts::new(self.context);
        let series = self.schema.series(database, name, selection, usize::MAX)?;
        for (index, key) in series.enumerate() {
            if index.is_multiple_of(SERIES_PER_CHECK) {
                self.check()?;
            }

            let tags: Vec<TagPair<'_>> = tag_pairs(&key).collect();
            let group = group_values(&tags, keys);
            match target {
                CountTarget::Series => counts.add(group, 1)?,
                CountTarget::TagKeys => {
                    counts.add_distinct(group, tags.iter().map(|(key, _)| &**key))?;
                }
                CountTarget::TagValues(is_counted) => {
                    let values = tags
                        .iter()
                        .filter(|(key, _)| is_counted(key))
                        .map(|(_, value)| &**value);
                    counts.add_distinct(group, values)?;
                }
            }
        }
        Ok(counts)
    }

    pub(super) fn series_cardinality(
        &self,
        statement: &ShowCardinality,
    ) -> Result<StatementOutput<'static>, QueryError> {
        if is_estimate(statement) {
            let database = self.database(statement.database.as_deref())?;
            let mut total = 0;
            for name in self.schema.measurements(&database, None) {
                let all = SeriesFilter::Const(true);
                let selection = SeriesSelection::new(&all, &self.budget);
                total += self.schema.series_count(&database, &name, selection)?;
            }
            return Ok(total_count("cardinality estimation", total));
        }
        let condition = self.condition_without_time(
            statement.condition.as_ref(),
            "SHOW SERIES EXACT CARDINALITY",
        )?;
        let predicate = TagPredicate::for_count(condition.as_ref())?;
        self.count_per_measurement(statement, &predicate, None, &CountTarget::Series)
    }

    pub(super) fn measurement_cardinality(
        &self,
        statement: &ShowCardinality,
    ) -> Result<StatementOutput<'static>, QueryError> {
        if is_estimate(statement) {
            let database = self.database(statement.database.as_deref())?;
            let names = self.schema.measurements(&database, None);
            return Ok(total_count("cardinality estimation", names.len()));
        }

        let condition = self.condition_without_time(
            statement.condition.as_ref(),
            "SHOW MEASUREMENT EXACT CARDINALITY",
        )?;
        let (database, policy) = &self.policy(statement.database.as_deref(), &statement.sources)?;
        let measurements = MeasurementFilter::new(source_measurements(&statement.sources))?;
        let predicate = TagPredicate::for_count(condition.as_ref())?;
        let keys = self.dimensions(database, &measurements, statement)?;

        if statement.offset > 0 {
            return Ok(no_counts());
        }
        if !keys.is_empty() {
            return self.measurements_by_group(database, policy, &measurements, &predicate, keys);
        }

        let mut names = Vec::new();
        for name in self.matching_measurements(database, Some(policy), &measurements) {
            if self.has_series(database, &name, &predicate)? {
                names.push(name);
            }
        }

        if names.is_empty() {
            return Ok(no_counts());
        }
        Ok(total_count("count", names.len()))
    }

    /// The groups of a measurement's series.
    fn series_groups(
        &self,
        database: &str,
        name: &str,
        predicate: &TagPredicate,
        keys: &[String],
    ) -> Result<GroupCounts, QueryError> {
        self.check()?;
        let filter = predicate.series_filter(name);
        let selection = SeriesSelection::new(&filter, &self.budget);
        self.count_groups(database, name, selection, keys, &CountTarget::Series)
    }

    /// Groups the series by `keys` and counts the measurements in each group.
    fn measurements_by_group(
        &self,
        database: &str,
        policy: &str,
        measurements: &MeasurementFilter,
        predicate: &TagPredicate,
        keys: Vec<String>,
    ) -> Result<StatementOutput<'static>, QueryError> {
        let mut counts = GroupCounts::new(self.context);
        for name in self.matching_measurements(database, Some(policy), measurements) {
            for (group, _) in self
                .series_groups(database, &name, predicate, &keys)?
                .into_counts()
            {
                counts.add(group, 1)?;
            }
        }
        Ok(list_counts(
            vec![(String::new(), counts)],
            keys,
            "count",
            self.context,
        ))
    }

    pub(super) fn tag_key_cardinality(
        &self,
        statement: &ShowCardinality,
    ) -> Result<StatementOutput<'static>, QueryError> {
        let condition = self.condition_without_time(
            statement.condition.as_ref(),
            "SHOW TAG KEY EXACT CARDINALITY",
        )?;
        let predicate = TagPredicate::for_count(condition.as_ref())?;
        self.count_per_measurement(statement, &predicate, None, &CountTarget::TagKeys)
    }

    pub(super) fn tag_values_cardinality(
        &self,
        statement: &ShowTagValuesCardinality,
    ) -> Result<StatementOutput<'static>, QueryError> {
        let keys = KeyFilter::new(Some(&statement.key))?;
        let (condition, range) = self.split_time_range(statement.show.condition.as_ref())?;
        let predicate = TagPredicate::for_count(condition.as_ref())?.require_tags_present();
        let is_counted = |key: &str| keys.contains(key) && predicate.matches_key(key);
        let target = CountTarget::TagValues(&is_counted);
        self.count_per_measurement(&statement.show, &predicate, time_bounds(range), &target)
    }

    pub(super) fn field_key_cardinality(
        &self,
        statement: &ShowCardinality,
    ) -> Result<StatementOutput<'static>, QueryError> {
        let condition = self
            .condition_without_time(statement.condition.as_ref(), "SHOW FIELD KEY CARDINALITY")?;
        let predicate = TagPredicate::for_count(condition.as_ref())?;
        let (database, policy) = self.policy(statement.database.as_deref(), &statement.sources)?;
        let measurements = MeasurementFilter::new(source_measurements(&statement.sources))?;
        if statement.offset > 0 {
            return Ok(no_counts());
        }

        let keys = self.dimensions(&database, &measurements, statement)?;
        let mut totals = Vec::new();
        let mut grouped = Vec::new();
        for name in self.matching_measurements(&database, Some(&policy), &measurements) {
            let mut fields = self
                .schema
                .field_types(&table_name(&database, &policy, &name));
            fields.dedup_by(|a, b| a.0 == b.0);
            if fields.is_empty() {
                continue;
            }

            if !keys.is_empty() {
                let mut counts = self.series_groups(&database, &name, &predicate, &keys)?;
                counts.set_all(fields.len());
                grouped.push((name, counts));
            } else if predicate.is_always_true() || self.has_series(&database, &name, &predicate)? {
                totals.push(count_chunk(&name, "count", fields.len()));
            }
        }

        Ok(if keys.is_empty() {
            StatementOutput::Series(totals)
        } else {
            list_counts(grouped, keys, "count", self.context)
        })
    }
}

/// The group of a series: its values of the grouping keys.
fn group_values(tags: &[TagPair<'_>], keys: &[String]) -> Group {
    Group::new(keys.iter().map(|key| tag_value(tags, key)))
}

/// The value of a tag; empty if the series lacks it.
fn tag_value<'t>(tags: &'t [TagPair<'_>], key: &str) -> &'t str {
    let index = tags.binary_search_by(|(tag_key, _)| tag_key.as_ref().cmp(key));
    index.map_or("", |index| &tags[index].1)
}
