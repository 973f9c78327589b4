//! The cardinality of a database. All of it comes from the index of tags, so no points are read.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap};
use std::sync::Arc;

use serde::Serialize;
use storage::{Engine, StorageError, Table};

/// The series of a database by measurement, and those of one measurement by tag.
#[derive(Debug, Serialize)]
pub struct Cardinality {
    database: String,
    series: usize,
    /// The limits at which new series are rejected; `null` without a limit.
    limits: Limits,
    /// The largest first.
    measurements: Vec<Measurement>,
    tags: Vec<Tag>,
    top_values: Vec<TagValue>,
}

#[derive(Debug, Serialize)]
struct Limits {
    series: Option<usize>,
    values_per_tag: Option<usize>,
}

#[derive(Debug, Serialize)]
struct Measurement {
    name: String,
    series: usize,
}

#[derive(Debug, Serialize)]
struct Tag {
    key: String,
    values: usize,
}

#[derive(Debug, Serialize)]
struct TagValue {
    key: String,
    value: String,
    series: u64,
}

/// The scope of the count.
#[derive(Debug)]
pub struct Asked<'a> {
    pub database: &'a str,
    pub policy: Option<&'a str>,
    /// The measurement whose tags are counted.
    pub measurement: Option<&'a str>,
    /// The length of the lists of measurements and tag values.
    pub top: usize,
}

/// Counts series. A series that exists in several retention policies is counted once for each.
///
/// # Errors
/// When the database does not exist.
pub fn cardinality(engine: &Engine, asked: &Asked<'_>) -> Result<Cardinality, StorageError> {
    let mut tables = engine.with_schema(|schema| {
        schema.database(asked.database)?;
        Ok::<_, StorageError>(schema.tables(Some(asked.database)))
    })?;
    tables.retain(|table| asked.policy.is_none_or(|policy| table.policy() == policy));
    let mut sizes: BTreeMap<String, usize> = BTreeMap::new();
    for table in &tables {
        *sizes.entry(table.name().measurement.clone()).or_default() += table.series_count();
    }
    let series = sizes.values().sum();
    let sizes = sizes
        .into_iter()
        .map(|(name, series)| Measurement { name, series });
    let mut measurements: Vec<Measurement> = sizes.collect();
    measurements.sort_by_key(|own| Reverse(own.series));
    measurements.truncate(asked.top);
    let is_asked =
        |table: &&Arc<Table>| Some(table.name().measurement.as_str()) == asked.measurement;
    let of_measurement: Vec<&Arc<Table>> = tables.iter().filter(is_asked).collect();
    let limit = |limit: usize| (limit > 0).then_some(limit);
    let (series_max, tag_values_max) = engine.series_limits();
    Ok(Cardinality {
        database: asked.database.to_string(),
        series,
        limits: Limits {
            series: limit(series_max),
            values_per_tag: limit(tag_values_max),
        },
        measurements,
        tags: tags(&of_measurement),
        top_values: top_values(&of_measurement, asked.top),
    })
}

/// The tags of a measurement, those with the most values first.
fn tags(tables: &[&Arc<Table>]) -> Vec<Tag> {
    let keys: BTreeSet<String> = tables.iter().flat_map(|table| table.tag_keys()).collect();
    let values = |key: &str| match tables {
        [table] => table.tag_value_count(key),
        // The policies of a measurement have most values in common.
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
    let tags = keys.into_iter().map(|key| Tag {
        values: values(&key),
        key,
    });
    let mut tags: Vec<Tag> = tags.collect();
    tags.sort_by_key(|tag| Reverse(tag.values));
    tags
}

/// The values that most series have.
fn top_values(tables: &[&Arc<Table>], top: usize) -> Vec<TagValue> {
    let mut series: HashMap<(String, String), u64> = HashMap::new();
    for table in tables {
        table.with_series(|index| {
            let mut largest = BinaryHeap::new();
            for (key, values) in index.index().keys() {
                for (value, postings) in values.iter() {
                    largest.push(Reverse((postings.len(), key, value)));
                    if largest.len() > top {
                        largest.pop();
                    }
                }
            }
            for Reverse((own, key, value)) in largest {
                let name = (key.to_string(), value.to_string());
                *series.entry(name).or_default() += own;
            }
        });
    }
    let values = series
        .into_iter()
        .map(|((key, value), series)| TagValue { key, value, series });
    let mut values: Vec<TagValue> = values.collect();
    values.sort_by(|a, b| (b.series, &a.key, &a.value).cmp(&(a.series, &b.key, &b.value)));
    values.truncate(top);
    values
}
