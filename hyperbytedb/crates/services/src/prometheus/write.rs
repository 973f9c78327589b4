//! Converts a remote write to a batch of points.

use std::collections::BTreeMap;

use points::{Batch, FieldColumn, Table, TagSet, Values};

use super::messages::{TimeSeries, WriteRequest};
use super::{NAME_LABEL, VALUE_FIELD};

/// The measurement of series without a name, as in InfluxDB.
const UNNAMED_MEASUREMENT: &str = "prom_metric_not_specified";

/// Converts the samples to points with times in nanoseconds. Also returns the number of samples that were dropped
/// because InfluxDB does not support them: NaN, infinity, and times after the year 2262.
#[must_use]
pub fn to_batch(request: WriteRequest) -> (Batch, usize) {
    let mut tables: BTreeMap<String, MeasurementRows> = BTreeMap::new();
    let mut dropped = 0;
    for series in request.timeseries {
        let name = series.labels.iter().find(|label| label.name == NAME_LABEL);
        let name = name.map_or(UNNAMED_MEASUREMENT, |label| label.value.as_str());
        let rows = tables.entry(name.to_string()).or_default();
        dropped += rows.add(series);
    }
    let tables = tables.into_iter().map(|(measurement, rows)| Table {
        measurement,
        series: rows.series,
        series_indexes: rows.series_indexes,
        times: rows.times,
        fields: vec![FieldColumn {
            name: VALUE_FIELD.to_string(),
            values: Values::Float(rows.values),
            present: None,
        }],
    });
    let tables = tables.filter(|table| !table.times.is_empty()).collect();
    (Batch { tables }, dropped)
}

/// The rows of one measurement.
#[derive(Default)]
struct MeasurementRows {
    series: Vec<TagSet>,
    series_indexes: Vec<u32>,
    times: Vec<i64>,
    values: Vec<f64>,
}

impl MeasurementRows {
    /// Adds the samples of a series; returns the number of samples left out.
    fn add(&mut self, series: TimeSeries) -> usize {
        let labels: BTreeMap<String, String> = series
            .labels
            .into_iter()
            .filter(|label| !label.value.is_empty())
            .map(|label| (label.name, label.value))
            .collect();
        let series_index = u32::try_from(self.series.len()).unwrap_or(u32::MAX);
        let rows_before = self.times.len();
        let sample_count = series.samples.len();
        for sample in series.samples {
            let Some(time) = sample.timestamp.checked_mul(1_000_000) else {
                continue;
            };
            if sample.value.is_finite() {
                self.series_indexes.push(series_index);
                self.times.push(time);
                self.values.push(sample.value);
            }
        }
        let added = self.times.len() - rows_before;
        if added > 0 {
            self.series.push(TagSet(labels.into_iter().collect()));
        }
        sample_count - added
    }
}

#[cfg(test)]
mod tests {
    use super::super::messages::{Label, Sample};
    use super::*;

    fn series(labels: &[(&str, &str)], samples: &[(f64, i64)]) -> TimeSeries {
        let label = |(name, value): &(&str, &str)| Label {
            name: (*name).to_string(),
            value: (*value).to_string(),
        };
        let sample = |(value, timestamp): &(f64, i64)| Sample {
            value: *value,
            timestamp: *timestamp,
        };
        TimeSeries {
            labels: labels.iter().map(label).collect(),
            samples: samples.iter().map(sample).collect(),
        }
    }

    #[test]
    fn metric_names_map_to_measurements_and_labels_to_tags() {
        let timeseries = vec![
            series(&[("__name__", "up"), ("job", "a"), ("e", "")], &[(1.0, 2)]),
            series(&[("job", "b"), ("__name__", "up")], &[(0.0, 3), (1.0, 4)]),
            series(&[("job", "b")], &[(f64::NAN, 3), (5.0, i64::MAX)]),
        ];
        let (batch, dropped) = to_batch(WriteRequest { timeseries });
        assert_eq!(dropped, 2);
        assert_eq!(batch.tables.len(), 1);
        let table = &batch.tables[0];
        assert_eq!(table.measurement, "up");
        assert_eq!(table.times, [2_000_000, 3_000_000, 4_000_000]);
        assert_eq!(table.series_indexes, [0, 1, 1]);
        let tag = |name: &str, value: &str| (name.to_string(), value.to_string());
        assert_eq!(
            table.series[0],
            TagSet(vec![tag("__name__", "up"), tag("job", "a")])
        );
    }
}
