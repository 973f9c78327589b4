//! Turns the values that a step removes into few tombstones. Does no I/O.

use std::collections::BTreeMap;

use correction_protocol::{Step, ValueChange};
use points::TimeSpan;

use super::StepTables;
use super::lookup::{FoundPoint, StepLookup, tag_set};
use crate::catalog::part::{SeriesRemoval, SortedSpans, TableRemoval, TombstonePart};
use crate::clock::Version;
use crate::error::{Result, StorageError};

/// The fields that one series loses, by time.
type RemovedFields<'a> = BTreeMap<i64, Vec<&'a str>>;

/// `lookup` must have read all columns, and have found each of `values`.
pub(super) fn table_removals<'a>(
    step: &'a Step,
    tables: &StepTables<'_>,
    lookup: &StepLookup,
    values: impl Iterator<Item = &'a ValueChange>,
    below: Version,
) -> Result<Vec<TableRemoval>> {
    let mut by_measurement: BTreeMap<&str, BTreeMap<usize, RemovedFields<'_>>> = BTreeMap::new();
    for value in values {
        by_measurement
            .entry(&step.series[value.series].measurement)
            .or_default()
            .entry(value.series)
            .or_default()
            .entry(value.time.0)
            .or_default()
            .push(&value.field);
    }

    let mut removals = Vec::new();
    for (measurement, by_series) in by_measurement {
        let mut series = Vec::new();
        for (index, removed) in by_series {
            series.push(SeriesRemoval {
                tags: tag_set(&step.series[index]).0,
                parts: series_parts(&removed, |time| lookup.points[&(index, time)], below)?,
            });
        }

        let table = &tables.tables[measurement];
        removals.push(TableRemoval {
            measurement: table.stored_name.measurement.clone(),
            tag_keys: table.tag_keys(),
            series,
        });
    }
    Ok(removals)
}

/// A point is removed whole only if the step removes every value that it has read there, because a client may have added
/// a field since the planning.
fn series_parts(
    removed: &RemovedFields<'_>,
    found_at: impl Fn(i64) -> FoundPoint,
    below: Version,
) -> Result<Vec<TombstonePart>> {
    let mut whole = Vec::new();
    let mut by_field: BTreeMap<&str, Vec<TimeSpan>> = BTreeMap::new();
    for (time, fields) in removed {
        let point = found_at(*time);
        if fields.len() == point.field_count {
            add_point(&mut whole, *time, point);
        } else {
            for field in fields {
                add_point(by_field.entry(field).or_default(), *time, point);
            }
        }
    }

    let mut by_spans: BTreeMap<Vec<TimeSpan>, Vec<String>> = BTreeMap::new();
    for (field, spans) in by_field {
        by_spans.entry(spans).or_default().push(field.to_string());
    }

    let of_points = (!whole.is_empty()).then_some((whole, None));
    let of_fields = by_spans
        .into_iter()
        .map(|(spans, fields)| (spans, Some(fields)));
    of_points
        .into_iter()
        .chain(of_fields)
        .map(|(spans, fields)| {
            let spans = SortedSpans::new(spans)
                .map_err(|error| StorageError::UnencodableRecord(error.to_string()))?;
            Ok(TombstonePart {
                below,
                spans,
                fields,
            })
        })
        .collect()
}

/// A span grows only across times at which the step has seen that the series has no point.
fn add_point(spans: &mut Vec<TimeSpan>, time: i64, point: FoundPoint) {
    match spans.last_mut() {
        Some(span) if point.previous_time == Some(span.last) => span.last = time,
        _ => spans.push(TimeSpan::new(time, time)),
    }
}
