//! `SHOW … CARDINALITY`. All counts are exact, even where InfluxDB estimates.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use influxql::ast::{Expr, ShowCardinality, ShowTagValuesCardinality};
use influxql::{reduce_dimension, validate_cardinality_dimension};
use storage::SeriesFilter;

use super::predicate::TagPredicate;
use super::series::table_name;
use super::tags::KeyFilter;
use super::{MeasurementFilter, ShowContext, result_chunk, source_measurements, time_bounds};
use crate::error::QueryError;
use crate::expression::TextPattern;
use crate::expression::column::Column;
use crate::expression::value::Value;
use crate::output::{SeriesChunk, SeriesKey};
use crate::scan::TimeSpan;
use crate::schema::{SeriesSelection, TagPair};

fn count_column(value: usize) -> Column {
    let value = i64::try_from(value).unwrap_or(i64::MAX);
    Column::repeated(&Value::Integer(value), 1)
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

impl CountTarget<'_> {
    /// Returns the items that one series contributes to the count.
    fn items(&self, tags: &[TagPair<'_>]) -> Vec<String> {
        match self {
            CountTarget::Series => vec![points::series_key("", tags)],
            CountTarget::TagKeys => tags.iter().map(|(key, _)| key.to_string()).collect(),
            CountTarget::TagValues(is_counted) => tags
                .iter()
                .filter(|(key, _)| is_counted(key.as_ref()))
                .map(|(_, value)| value.to_string())
                .collect(),
        }
    }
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
    ) -> Result<Vec<SeriesChunk>, QueryError> {
        // As in a `SELECT`, the default policy applies if none is named.
        let (database, policy) = self.policy(statement.database.as_deref(), &statement.sources)?;
        let measurements = MeasurementFilter::new(source_measurements(&statement.sources))?;
        let keys = self.dimensions(&database, &measurements, statement)?;
        let column = count_column_name(target, statement);

        let mut out = Vec::new();
        // A count is a single row, so any offset leaves nothing.
        if statement.offset > 0 {
            return Ok(out);
        }

        for name in self.matching_measurements(&database, Some(&policy), &measurements) {
            self.check()?;
            let filter = predicate.series_filter(&name);
            let selection = SeriesSelection {
                time,
                policy: Some(&policy),
                ..SeriesSelection::new(&filter, &self.budget)
            };

            let groups = if keys.is_empty() {
                vec![(
                    Vec::new(),
                    self.count_all(&database, &name, selection, target)?,
                )]
            } else {
                self.count_groups(&database, &name, selection, &keys, target)?
            };
            for (group, item_count) in groups.into_iter().filter(|(_, item_count)| *item_count > 0)
            {
                let mut result = result_chunk(&name, &[column], vec![count_column(item_count)]);
                result.key = group_key(&name, &keys, group);
                out.push(result);
            }
        }
        Ok(out)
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
    ) -> Result<Vec<(Vec<String>, usize)>, QueryError> {
        let mut groups: BTreeMap<Vec<String>, BTreeSet<String>> = BTreeMap::new();
        self.schema
            .series(database, name, selection, usize::MAX, &mut |tags| {
                let group = group_values(tags, keys);
                groups.entry(group).or_default().extend(target.items(tags));
                true
            })?;
        let counts = groups
            .into_iter()
            .map(|(group, items)| (group, items.len()));
        Ok(counts.collect())
    }

    pub(super) fn series_cardinality(
        &self,
        statement: &ShowCardinality,
    ) -> Result<Vec<SeriesChunk>, QueryError> {
        if is_estimate(statement) {
            let database = self.database(statement.database.as_deref())?;
            let mut total = 0;
            for name in self.schema.measurements(&database, None) {
                let all = SeriesFilter::Const(true);
                let selection = SeriesSelection::new(&all, &self.budget);
                total += self.schema.series_count(&database, &name, selection)?;
            }
            return Ok(vec![result_chunk(
                "",
                &["cardinality estimation"],
                vec![count_column(total)],
            )]);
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
    ) -> Result<Vec<SeriesChunk>, QueryError> {
        if is_estimate(statement) {
            let database = self.database(statement.database.as_deref())?;
            let names = self.schema.measurements(&database, None);
            return Ok(vec![result_chunk(
                "",
                &["cardinality estimation"],
                vec![count_column(names.len())],
            )]);
        }

        let condition = self.condition_without_time(
            statement.condition.as_ref(),
            "SHOW MEASUREMENT EXACT CARDINALITY",
        )?;
        let (database, policy) = &self.policy(statement.database.as_deref(), &statement.sources)?;
        let measurements = MeasurementFilter::new(source_measurements(&statement.sources))?;
        let predicate = TagPredicate::for_count(condition.as_ref())?;
        let keys = self.dimensions(database, &measurements, statement)?;

        if !keys.is_empty() {
            let chunks =
                self.measurements_by_group(database, policy, &measurements, &predicate, &keys)?;
            return Ok(if statement.offset > 0 {
                Vec::new()
            } else {
                chunks
            });
        }

        let mut names = Vec::new();
        for name in self.matching_measurements(database, Some(policy), &measurements) {
            if self.has_series(database, &name, &predicate)? {
                names.push(name);
            }
        }

        if names.is_empty() || statement.offset > 0 {
            return Ok(Vec::new());
        }
        Ok(vec![result_chunk(
            "",
            &["count"],
            vec![count_column(names.len())],
        )])
    }

    /// The groups of a measurement's series.
    fn series_groups(
        &self,
        database: &str,
        name: &str,
        predicate: &TagPredicate,
        keys: &[String],
    ) -> Result<BTreeSet<Vec<String>>, QueryError> {
        self.check()?;
        let filter = predicate.series_filter(name);
        let selection = SeriesSelection::new(&filter, &self.budget);
        let mut groups = BTreeSet::new();
        self.schema
            .series(database, name, selection, usize::MAX, &mut |tags| {
                groups.insert(group_values(tags, keys));
                true
            })?;
        Ok(groups)
    }

    /// Groups the series by `keys` and counts the measurements in each group.
    fn measurements_by_group(
        &self,
        database: &str,
        policy: &str,
        measurements: &MeasurementFilter,
        predicate: &TagPredicate,
        keys: &[String],
    ) -> Result<Vec<SeriesChunk>, QueryError> {
        let mut groups: BTreeMap<Vec<String>, usize> = BTreeMap::new();
        for name in self.matching_measurements(database, Some(policy), measurements) {
            for group in self.series_groups(database, &name, predicate, keys)? {
                *groups.entry(group).or_default() += 1;
            }
        }
        let counts = groups.into_iter().map(|(group, measurement_count)| {
            let mut result = result_chunk("", &["count"], vec![count_column(measurement_count)]);
            result.key = group_key("", keys, group);
            result
        });
        Ok(counts.collect())
    }

    pub(super) fn tag_key_cardinality(
        &self,
        statement: &ShowCardinality,
    ) -> Result<Vec<SeriesChunk>, QueryError> {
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
    ) -> Result<Vec<SeriesChunk>, QueryError> {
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
    ) -> Result<Vec<SeriesChunk>, QueryError> {
        let condition = self
            .condition_without_time(statement.condition.as_ref(), "SHOW FIELD KEY CARDINALITY")?;
        let predicate = TagPredicate::for_count(condition.as_ref())?;
        let (database, policy) = self.policy(statement.database.as_deref(), &statement.sources)?;
        let measurements = MeasurementFilter::new(source_measurements(&statement.sources))?;
        let mut out = Vec::new();
        if statement.offset > 0 {
            return Ok(out);
        }
        let keys = self.dimensions(&database, &measurements, statement)?;
        for name in self.matching_measurements(&database, Some(&policy), &measurements) {
            let mut fields = self
                .schema
                .field_types(&table_name(&database, &policy, &name));
            fields.dedup_by(|a, b| a.0 == b.0);
            if fields.is_empty() {
                continue;
            }
            let count_chunk = || result_chunk(&name, &["count"], vec![count_column(fields.len())]);
            if !keys.is_empty() {
                for group in self.series_groups(&database, &name, &predicate, &keys)? {
                    let mut result = count_chunk();
                    result.key = group_key(&name, &keys, group);
                    out.push(result);
                }
            } else if predicate.is_always_true() || self.has_series(&database, &name, &predicate)? {
                out.push(count_chunk());
            }
        }
        Ok(out)
    }
}

/// The group of a series: its values of the grouping keys.
fn group_values(tags: &[TagPair<'_>], keys: &[String]) -> Vec<String> {
    keys.iter()
        .map(|key| tag_value(tags, key).to_owned())
        .collect()
}

fn group_key(name: &str, keys: &[String], group: Vec<String>) -> Arc<SeriesKey> {
    Arc::new(SeriesKey {
        name: name.to_owned(),
        tags: keys.iter().cloned().zip(group).collect(),
    })
}

/// The value of a tag; empty if the series lacks it.
fn tag_value<'t>(tags: &'t [TagPair<'_>], key: &str) -> &'t str {
    let index = tags.binary_search_by(|(tag_key, _)| tag_key.as_ref().cmp(key));
    index.map_or("", |index| &tags[index].1)
}
