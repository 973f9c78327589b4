//! `SHOW … CARDINALITY`. All counts are exact, even where InfluxDB estimates.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use influxql::ast::{Expr, ShowCardinality, ShowTagValuesCardinality};
use influxql::{reduce_dimension, validate_count_dimension};
use storage::SeriesFilter;

use super::predicate::Predicate;
use super::tags::Keys;
use super::{Names, Show, bounds, chunk, measurements_of};
use crate::error::QueryError;
use crate::expression::column::Column;
use crate::expression::compile_regex;
use crate::expression::value::Value;
use crate::output::{SeriesChunk, SeriesKey};
use crate::scan::TimeBounds;
use crate::schema::{Selection, Tag};

fn count(value: usize) -> Column {
    let value = i64::try_from(value).unwrap_or(i64::MAX);
    Column::repeated(&Value::Integer(value), 1)
}

/// Returns true if a statement asks for the total alone.
fn is_estimate(statement: &ShowCardinality) -> bool {
    !statement.exact
        && statement.sources.is_empty()
        && statement.condition.is_none()
        && statement.dimensions.is_empty()
        && statement.limit == 0
        && statement.offset == 0
}

/// The column name of a count. InfluxDB estimates the number of series unless the statement has further clauses.
fn column_of(things: &Things<'_>, statement: &ShowCardinality) -> &'static str {
    let is_estimated = matches!(things, Things::Series)
        && !statement.exact
        && statement.dimensions.is_empty()
        && (statement.limit, statement.offset) == (0, 0);
    match is_estimated {
        true => "cardinality estimation",
        false => "count",
    }
}

/// The objects to count.
enum Things<'t> {
    Series,
    TagKeys,
    /// The values of matching tag keys.
    ValuesOf(&'t dyn Fn(&str) -> bool),
}

impl Things<'_> {
    /// The objects of this kind in one series.
    fn of(&self, tags: &[Tag<'_>]) -> Vec<String> {
        match self {
            Things::Series => vec![points::series_key("", tags)],
            Things::TagKeys => tags.iter().map(|(key, _)| key.to_string()).collect(),
            Things::ValuesOf(is_counted) => tags
                .iter()
                .filter(|(key, _)| is_counted(key.as_ref()))
                .map(|(_, value)| value.to_string())
                .collect(),
        }
    }
}

impl Show<'_> {
    /// The keys of `GROUP BY`, sorted. Wildcards and patterns expand to the tags of all named measurements.
    fn dimensions(
        &self,
        database: &str,
        wanted: &Names,
        statement: &ShowCardinality,
    ) -> Result<Vec<String>, QueryError> {
        let mut keys = BTreeSet::new();
        for dimension in &statement.dimensions {
            let dimension = reduce_dimension(dimension);
            validate_count_dimension(&dimension)
                .map_err(|error| QueryError::Invalid(error.to_string()))?;
            let pattern = match &dimension {
                Expr::VarRef { name, .. } => {
                    keys.insert(name.clone());
                    continue;
                }
                Expr::Regex(pattern) => Some(compile_regex(pattern)?),
                _wildcard => None,
            };
            for name in self.named(database, None, wanted) {
                let all = SeriesFilter::Const(true);
                let mut own = self.schema.tag_keys(database, &name, Selection::of(&all))?;
                own.retain(|key| pattern.as_ref().is_none_or(|p| p.is_match(key)));
                keys.extend(own);
            }
        }
        Ok(keys.into_iter().collect())
    }

    /// Counts distinct objects for each measurement and group.
    fn count_each(
        &self,
        statement: &ShowCardinality,
        predicate: &Predicate,
        time: Option<TimeBounds>,
        things: &Things<'_>,
    ) -> Result<Vec<SeriesChunk>, QueryError> {
        // As in a `SELECT`, the default policy is meant where none is named.
        let (database, policy) = self.policy(statement.database.as_deref(), &statement.sources)?;
        let wanted = Names::of(measurements_of(&statement.sources))?;
        let keys = self.dimensions(&database, &wanted, statement)?;
        let column = column_of(things, statement);
        let mut out = Vec::new();
        // A count is a single row, so any offset leaves nothing.
        if statement.offset > 0 {
            return Ok(out);
        }
        for name in self.named(&database, Some(&policy), &wanted) {
            self.context.check()?;
            let filter = predicate.of(&name);
            let selection = Selection {
                time,
                policy: Some(&policy),
                ..Selection::of(&filter)
            };
            let groups = if keys.is_empty() {
                vec![(
                    Vec::new(),
                    self.count_all(&database, &name, selection, things)?,
                )]
            } else {
                self.count_groups(&database, &name, selection, &keys, things)?
            };
            for (group, found) in groups.into_iter().filter(|(_, found)| *found > 0) {
                let mut one = chunk(&name, &[column], vec![count(found)]);
                one.key = grouped(&name, &keys, group);
                out.push(one);
            }
        }
        Ok(out)
    }

    fn count_all(
        &self,
        database: &str,
        name: &str,
        selection: Selection<'_>,
        things: &Things<'_>,
    ) -> Result<usize, QueryError> {
        Ok(match things {
            Things::Series => self.schema.series_count(database, name, selection)?,
            Things::TagKeys => self.schema.tag_keys(database, name, selection)?.len(),
            Things::ValuesOf(is_counted) => self
                .schema
                .tag_value_count(database, name, selection, is_counted)?,
        })
    }

    fn count_groups(
        &self,
        database: &str,
        name: &str,
        selection: Selection<'_>,
        keys: &[String],
        things: &Things<'_>,
    ) -> Result<Vec<(Vec<String>, usize)>, QueryError> {
        let mut groups: BTreeMap<Vec<String>, BTreeSet<String>> = BTreeMap::new();
        self.schema
            .series(database, name, selection, usize::MAX, &mut |tags| {
                let group = group_of(tags, keys);
                groups.entry(group).or_default().extend(things.of(tags));
                true
            })?;
        let counted = groups
            .into_iter()
            .map(|(group, found)| (group, found.len()));
        Ok(counted.collect())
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
                let selection = Selection::of(&all);
                total += self.schema.series_count(&database, &name, selection)?;
            }
            return Ok(vec![chunk(
                "",
                &["cardinality estimation"],
                vec![count(total)],
            )]);
        }
        let condition = self.timeless(
            statement.condition.as_ref(),
            "SHOW SERIES EXACT CARDINALITY",
        )?;
        let predicate = Predicate::of_count(condition.as_ref())?;
        self.count_each(statement, &predicate, None, &Things::Series)
    }

    pub(super) fn measurement_cardinality(
        &self,
        statement: &ShowCardinality,
    ) -> Result<Vec<SeriesChunk>, QueryError> {
        if is_estimate(statement) {
            let database = self.database(statement.database.as_deref())?;
            let names = self.schema.measurements(&database, None);
            return Ok(vec![chunk(
                "",
                &["cardinality estimation"],
                vec![count(names.len())],
            )]);
        }
        let condition = self.timeless(
            statement.condition.as_ref(),
            "SHOW MEASUREMENT EXACT CARDINALITY",
        )?;
        let place = self.policy(statement.database.as_deref(), &statement.sources)?;
        let (database, policy) = &place;
        let wanted = Names::of(measurements_of(&statement.sources))?;
        let predicate = Predicate::of_count(condition.as_ref())?;
        let keys = self.dimensions(database, &wanted, statement)?;
        if !keys.is_empty() {
            let found = self.measurements_by_group(&place, &wanted, &predicate, &keys)?;
            return Ok(if statement.offset > 0 {
                Vec::new()
            } else {
                found
            });
        }
        let mut names = Vec::new();
        for name in self.named(database, Some(policy), &wanted) {
            if self.has_series(database, &name, &predicate)? {
                names.push(name);
            }
        }
        if names.is_empty() || statement.offset > 0 {
            return Ok(Vec::new());
        }
        Ok(vec![chunk("", &["count"], vec![count(names.len())])])
    }

    /// The groups of a measurement's series.
    fn groups_of(
        &self,
        database: &str,
        name: &str,
        predicate: &Predicate,
        keys: &[String],
    ) -> Result<BTreeSet<Vec<String>>, QueryError> {
        self.context.check()?;
        let filter = predicate.of(name);
        let selection = Selection::of(&filter);
        let mut groups = BTreeSet::new();
        self.schema
            .series(database, name, selection, usize::MAX, &mut |tags| {
                groups.insert(group_of(tags, keys));
                true
            })?;
        Ok(groups)
    }

    /// Counts the measurements of each group of series.
    fn measurements_by_group(
        &self,
        (database, policy): &(String, String),
        wanted: &Names,
        predicate: &Predicate,
        keys: &[String],
    ) -> Result<Vec<SeriesChunk>, QueryError> {
        let mut groups: BTreeMap<Vec<String>, usize> = BTreeMap::new();
        for name in self.named(database, Some(policy), wanted) {
            for group in self.groups_of(database, &name, predicate, keys)? {
                *groups.entry(group).or_default() += 1;
            }
        }
        let counted = groups.into_iter().map(|(group, found)| {
            let mut one = chunk("", &["count"], vec![count(found)]);
            one.key = grouped("", keys, group);
            one
        });
        Ok(counted.collect())
    }

    pub(super) fn tag_key_cardinality(
        &self,
        statement: &ShowCardinality,
    ) -> Result<Vec<SeriesChunk>, QueryError> {
        let condition = self.timeless(
            statement.condition.as_ref(),
            "SHOW TAG KEY EXACT CARDINALITY",
        )?;
        let predicate = Predicate::of_count(condition.as_ref())?;
        self.count_each(statement, &predicate, None, &Things::TagKeys)
    }

    pub(super) fn tag_values_cardinality(
        &self,
        statement: &ShowTagValuesCardinality,
    ) -> Result<Vec<SeriesChunk>, QueryError> {
        let keys = Keys::new(Some(&statement.key))?;
        let (condition, range) = self.split(statement.show.condition.as_ref())?;
        let predicate = Predicate::of_count(condition.as_ref())?.where_present();
        let is_counted = |key: &str| keys.contains(key) && predicate.passes_key(key);
        let things = Things::ValuesOf(&is_counted);
        self.count_each(&statement.show, &predicate, bounds(range), &things)
    }

    pub(super) fn field_key_cardinality(
        &self,
        statement: &ShowCardinality,
    ) -> Result<Vec<SeriesChunk>, QueryError> {
        let condition =
            self.timeless(statement.condition.as_ref(), "SHOW FIELD KEY CARDINALITY")?;
        let predicate = Predicate::of_count(condition.as_ref())?;
        let (database, policy) = self.policy(statement.database.as_deref(), &statement.sources)?;
        let wanted = Names::of(measurements_of(&statement.sources))?;
        let mut out = Vec::new();
        if statement.offset > 0 {
            return Ok(out);
        }
        let keys = self.dimensions(&database, &wanted, statement)?;
        for name in self.named(&database, Some(&policy), &wanted) {
            let fields = self.fields(&database, &policy, &name);
            if fields.is_empty() {
                continue;
            }
            let one = || chunk(&name, &["count"], vec![count(fields.len())]);
            if !keys.is_empty() {
                for group in self.groups_of(&database, &name, &predicate, &keys)? {
                    let mut one = one();
                    one.key = grouped(&name, &keys, group);
                    out.push(one);
                }
            } else if predicate.is_always_true() || self.has_series(&database, &name, &predicate)? {
                out.push(one());
            }
        }
        Ok(out)
    }
}

/// The group of a series: its values of the grouping keys.
fn group_of(tags: &[Tag<'_>], keys: &[String]) -> Vec<String> {
    keys.iter().map(|key| tag(tags, key).to_owned()).collect()
}

fn grouped(name: &str, keys: &[String], group: Vec<String>) -> Arc<SeriesKey> {
    Arc::new(SeriesKey {
        name: name.to_owned(),
        tags: keys.iter().cloned().zip(group).collect(),
    })
}

/// The value of a tag; empty if the series lacks it.
fn tag<'t>(tags: &'t [Tag<'_>], key: &str) -> &'t str {
    let place = tags.binary_search_by(|(own, _)| own.as_ref().cmp(key));
    place.map_or("", |place| &tags[place].1)
}
