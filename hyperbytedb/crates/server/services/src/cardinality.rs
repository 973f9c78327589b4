//! The cardinality of a database. It is computed from the tag index, so no points are read.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap};
use std::sync::Arc;

use serde::Serialize;
use storage::{Engine, StorageError, Table};

/// The series counts of a database per measurement and, for one requested measurement, per tag.
#[derive(Debug, Serialize)]
pub struct Cardinality {
    database: String,
    series: usize,
    /// The limits at which new series are rejected; `null` without a limit.
    limits: CardinalityLimits,
    /// Sorted by series count, largest first.
    measurements: Vec<MeasurementCardinality>,
    tags: Vec<TagCardinality>,
    top_values: Vec<TagValueCardinality>,
}

#[derive(Debug, Serialize)]
struct CardinalityLimits {
    series: Option<usize>,
    values_per_tag: Option<usize>,
}

#[derive(Debug, Serialize)]
struct MeasurementCardinality {
    name: String,
    series: usize,
}

#[derive(Debug, Serialize)]
struct TagCardinality {
    key: String,
    values: usize,
}

#[derive(Debug, Serialize)]
struct TagValueCardinality {
    key: String,
    value: String,
    series: u64,
}

/// The scope of the count.
#[derive(Debug)]
pub struct CardinalityRequest<'a> {
    pub database: &'a str,
    pub policy: Option<&'a str>,
    /// The measurement whose tags are counted.
    pub measurement: Option<&'a str>,
    /// The maximum number of measurements and of tag values to list.
    pub top: usize,
}

/// Counts series. A series that exists in several retention policies is counted once for each.
///
/// # Errors
/// When the database does not exist.
pub fn cardinality(
    engine: &Engine,
    request: &CardinalityRequest<'_>,
) -> Result<Cardinality, StorageError> {
    let mut tables = engine.with_schema(|schema| {
        schema.database(request.database)?;
        Ok::<_, StorageError>(schema.tables(Some(request.database)))
    })?;
    tables.retain(|table| request.policy.is_none_or(|policy| table.policy() == policy));
    let mut sizes: BTreeMap<String, usize> = BTreeMap::new();
    for table in &tables {
        *sizes.entry(table.name().measurement.clone()).or_default() += table.series_count();
    }
    let series = sizes.values().sum();
    let sizes = sizes
        .into_iter()
        .map(|(name, series)| MeasurementCardinality { name, series });
    let mut measurements: Vec<MeasurementCardinality> = sizes.collect();
    measurements.sort_by_key(|measurement| Reverse(measurement.series));
    measurements.truncate(request.top);
    let is_requested =
        |table: &&Arc<Table>| Some(table.name().measurement.as_str()) == request.measurement;
    let measurement_tables: Vec<&Arc<Table>> = tables.iter().filter(is_requested).collect();
    let limit = |limit: usize| (limit > 0).then_some(limit);
    let (max_series, max_tag_values) = engine.series_limits();
    Ok(Cardinality {
        database: request.database.to_string(),
        series,
        limits: CardinalityLimits {
            series: limit(max_series),
            values_per_tag: limit(max_tag_values),
        },
        measurements,
        tags: tags(&measurement_tables),
        top_values: top_values(&measurement_tables, request.top),
    })
}

/// The tags of a measurement, those with the most values first.
fn tags(tables: &[&Arc<Table>]) -> Vec<TagCardinality> {
    let keys: BTreeSet<String> = tables.iter().flat_map(|table| table.tag_keys()).collect();
    let count_values = |key: &str| match tables {
        [table] => table.tag_value_count(key),
        // Retention policies usually share most tag values, so count each value only once.
        _ => {
            let mut values = BTreeSet::new();
            for table in tables {
                table.visit_tag_values(key, None, &mut |value| {
                    values.insert(value.to_string());
                    true
                });
            }
            values.len()
        }
    };
    let tags = keys.into_iter().map(|key| TagCardinality {
        values: count_values(&key),
        key,
    });
    let mut tags: Vec<TagCardinality> = tags.collect();
    tags.sort_by_key(|tag| Reverse(tag.values));
    tags
}

/// The tag values that occur in the most series.
fn top_values(tables: &[&Arc<Table>], top: usize) -> Vec<TagValueCardinality> {
    let mut series: HashMap<(String, String), u64> = HashMap::new();
    for table in tables {
        table.with_series(|index| {
            let mut largest = BinaryHeap::new();
            for (key, values) in index.tag_index().keys() {
                for (value, postings) in values.iter() {
                    largest.push(Reverse((postings.len(), key, value)));
                    if largest.len() > top {
                        largest.pop();
                    }
                }
            }
            for Reverse((count, key, value)) in largest {
                let name = (key.to_string(), value.to_string());
                *series.entry(name).or_default() += count;
            }
        });
    }
    let values = series
        .into_iter()
        .map(|((key, value), series)| TagValueCardinality { key, value, series });
    let mut values: Vec<TagValueCardinality> = values.collect();
    values.sort_by(|a, b| (b.series, &a.key, &a.value).cmp(&(a.series, &b.key, &b.value)));
    values.truncate(top);
    values
}
