//! Collects the series of a remote write of either version into a batch. Their labels are borrowed from the message
//! until they become tags.

use std::collections::{BTreeMap, HashMap};

use points::special::{SPECIAL_FIELD, VALUE_FIELD, special_code};
use points::{Batch, FieldColumn, Table, TagSet, Values};

use super::messages::{LabelRef, Sample, metric_name};
use super::skipped::SkippedData;

/// The points so far, and an account of what did not become a point.
#[derive(Default)]
pub struct SampleCollector<'a> {
    measurements: HashMap<&'a str, MeasurementRows>,
    pub skipped: SkippedData,
}

/// The rows of one measurement.
#[derive(Default)]
struct MeasurementRows {
    series: Vec<TagSet>,
    series_indexes: Vec<u32>,
    /// Nanoseconds since 1970.
    times: Vec<i64>,
    /// As they were sent, with stale markers, NaN and infinity.
    values: Vec<f64>,
}

impl<'a> SampleCollector<'a> {
    /// Adds those samples of a series whose time and labels a point can have.
    pub fn add(&mut self, labels: &[LabelRef<'a>], samples: &[Sample]) {
        let metric = metric_name(labels);
        let has_time_tag = labels
            .iter()
            .any(|label| label.name == "time" && !label.value.is_empty());
        let skipped = &mut self.skipped;
        let rows = self.measurements.entry(metric).or_default();

        let series_index = u32::try_from(rows.series.len()).unwrap_or(u32::MAX);
        let rows_before = rows.times.len();
        for sample in samples {
            match sample.timestamp.checked_mul(1_000_000) {
                None => skipped.out_of_range.add(1, metric),
                Some(_) if has_time_tag => skipped.time_label.add(1, metric),
                Some(time) => {
                    rows.series_indexes.push(series_index);
                    rows.times.push(time);
                    rows.values.push(sample.value);
                }
            }
        }

        if rows.times.len() > rows_before {
            rows.series.push(to_tags(labels));
        }
    }

    pub fn finish(self) -> (Batch, SkippedData) {
        let mut tables: Vec<Table> = self
            .measurements
            .into_iter()
            .filter(|(_, rows)| !rows.times.is_empty())
            .map(|(measurement, rows)| rows.into_table(measurement))
            .collect();
        tables.sort_unstable_by(|a, b| a.measurement.cmp(&b.measurement));

        (Batch { tables }, self.skipped)
    }
}

impl MeasurementRows {
    fn into_table(self, measurement: &str) -> Table {
        Table {
            measurement: measurement.to_string(),
            series: self.series,
            series_indexes: self.series_indexes,
            times: self.times,
            fields: to_fields(self.values),
        }
    }
}

/// Each sample goes into exactly one of the two fields. A field without a value is left out.
fn to_fields(samples: Vec<f64>) -> Vec<FieldColumn> {
    let column = |name: &str, values, present| FieldColumn {
        name: name.to_string(),
        values,
        present,
    };
    if samples.iter().all(|sample| sample.is_finite()) {
        return vec![column(VALUE_FIELD, Values::Float(samples), None)];
    }

    let codes = samples
        .iter()
        .map(|sample| special_code(*sample).unwrap_or(0))
        .collect();
    let are_finite: Vec<bool> = samples.iter().map(|sample| sample.is_finite()).collect();
    if !are_finite.contains(&true) {
        return vec![column(SPECIAL_FIELD, Values::Integer(codes), None)];
    }

    let are_special = are_finite.iter().map(|is_finite| !is_finite).collect();
    let values = samples
        .into_iter()
        .map(|sample| if sample.is_finite() { sample } else { 0.0 })
        .collect();
    vec![
        column(SPECIAL_FIELD, Values::Integer(codes), Some(are_special)),
        column(VALUE_FIELD, Values::Float(values), Some(are_finite)),
    ]
}

/// Empty labels are dropped, and of the others with one name the last wins.
fn to_tags(labels: &[LabelRef<'_>]) -> TagSet {
    let mut tags = Vec::with_capacity(labels.len());
    for label in labels.iter().filter(|label| !label.value.is_empty()) {
        tags.push((label.name.to_string(), label.value.to_string()));
    }

    // Senders must sort their labels, and nearly all do.
    if !tags.is_sorted_by(|a, b| a.0 < b.0) {
        let by_name: BTreeMap<String, String> = tags.into_iter().collect();
        tags = by_name.into_iter().collect();
    }
    TagSet(tags)
}
