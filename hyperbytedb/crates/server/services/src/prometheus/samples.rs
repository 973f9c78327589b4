//! Collects the series of a remote write of either version into a batch. Their labels are borrowed from the message
//! until they become tags.

use std::collections::{BTreeMap, HashMap};

use points::{Batch, FieldColumn, Table, TagSet, Values};

use super::VALUE_FIELD;
use super::messages::{LabelRef, Sample, metric_name};
use super::skipped::{SkippedData, is_stale_marker};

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
    values: Vec<f64>,
}

impl<'a> SampleCollector<'a> {
    /// Adds those samples of a series that InfluxDB's data model can represent.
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
                _ if is_stale_marker(sample.value) => skipped.stale_samples += 1,
                None => skipped.out_of_range.add(1, metric),
                Some(_) if !sample.value.is_finite() => skipped.non_finite.add(1, metric),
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
            fields: vec![FieldColumn {
                name: VALUE_FIELD.to_string(),
                values: Values::Float(self.values),
                present: None,
            }],
        }
    }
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
