//! Converts a remote write to a batch of points.

use std::collections::BTreeMap;

use points::{Batch, FieldColumn, Table, TagSet, Values};

use super::messages::{TimeSeries, WriteRequest, metric_name};
use super::skipped::{SkippedData, is_stale_marker};
use super::symbols::SymbolRequest;
use super::{PrometheusError, VALUE_FIELD, decode};

/// The version of a remote write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RemoteWriteVersion {
    V1,
    V2,
}

/// Decodes a remote write of at most `limit` bytes. Returns its points, and an account of what did not become a point.
///
/// # Errors
/// When the body is invalid, too large, or of the other version.
pub fn decode_write(
    version: RemoteWriteVersion,
    body: &[u8],
    limit: usize,
) -> Result<(Batch, SkippedData), PrometheusError> {
    let (timeseries, mut skipped) = match version {
        RemoteWriteVersion::V1 => {
            let request: WriteRequest = decode(body, limit)?;
            if request.v2_timeseries.is_some() && request.timeseries.is_empty() {
                let message = "io.prometheus.write.v2.Request";
                return Err(PrometheusError::WrongVersion { message });
            }
            (request.timeseries, SkippedData::default())
        }
        RemoteWriteVersion::V2 => {
            let request = SymbolRequest::decode(body, limit)?;
            (request.timeseries, request.skipped)
        }
    };
    Ok((to_batch(timeseries, &mut skipped), skipped))
}

/// Converts the samples to points with times in nanoseconds.
fn to_batch(timeseries: Vec<TimeSeries>, skipped: &mut SkippedData) -> Batch {
    let mut tables: BTreeMap<String, MeasurementRows> = BTreeMap::new();
    for series in timeseries {
        let name = metric_name(&series.labels).to_string();
        tables.entry(name).or_default().add(series, skipped);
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
    Batch { tables }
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
    /// Adds those samples of a series that InfluxDB's data model can represent.
    fn add(&mut self, series: TimeSeries, skipped: &mut SkippedData) {
        let series_index = u32::try_from(self.series.len()).unwrap_or(u32::MAX);
        let rows_before = self.times.len();
        let mut tags = series.labels.iter().filter(|label| !label.value.is_empty());
        let has_time_tag = tags.any(|label| label.name == "time");
        for sample in series.samples {
            match sample.timestamp.checked_mul(1_000_000) {
                _ if is_stale_marker(sample.value) => skipped.stale_samples += 1,
                None => skipped.out_of_range.add(1, metric_name(&series.labels)),
                Some(_) if !sample.value.is_finite() => {
                    skipped.non_finite.add(1, metric_name(&series.labels))
                }
                Some(_) if has_time_tag => skipped.time_label.add(1, metric_name(&series.labels)),
                Some(time) => {
                    self.series_indexes.push(series_index);
                    self.times.push(time);
                    self.values.push(sample.value);
                }
            }
        }
        if self.times.len() > rows_before {
            let labels = series.labels.into_iter();
            let tags: BTreeMap<String, String> = labels
                .filter(|label| !label.value.is_empty())
                .map(|label| (label.name, label.value))
                .collect();
            self.series.push(TagSet(tags.into_iter().collect()));
        }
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
        let mut skipped = SkippedData::default();
        let batch = to_batch(timeseries, &mut skipped);
        assert_eq!(skipped.rejections().len(), 2);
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
