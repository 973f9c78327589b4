//! Converts a remote write to a batch of points.

use points::Batch;
use prost::Message;

use super::messages::{LabelRef, WriteRequest};
use super::samples::SampleCollector;
use super::skipped::SkippedData;
use super::{PrometheusError, decompress, symbols, wire};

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
    let message = decompress(body, limit)?;

    match version {
        RemoteWriteVersion::V1 => decode_v1(&message),
        RemoteWriteVersion::V2 => symbols::decode(message, limit),
    }
}

fn decode_v1(message: &[u8]) -> Result<(Batch, SkippedData), PrometheusError> {
    let mut collector = SampleCollector::default();
    if wire::visit_series(message, |labels, samples| collector.add(labels, samples)).is_some() {
        return Ok(collector.finish());
    }

    let request = WriteRequest::decode(message)?;
    if request.v2_timeseries.is_some() && request.timeseries.is_empty() {
        let message = "io.prometheus.write.v2.Request";
        return Err(PrometheusError::WrongVersion { message });
    }

    let mut collector = SampleCollector::default();
    for series in &request.timeseries {
        let labels: Vec<LabelRef<'_>> = series.labels.iter().map(LabelRef::from).collect();
        collector.add(&labels, &series.samples);
    }
    Ok(collector.finish())
}

#[cfg(test)]
mod tests {
    use points::TagSet;

    use super::super::messages::{Label, Sample, TimeSeries};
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

    fn encode(timeseries: Vec<TimeSeries>) -> Vec<u8> {
        let request = WriteRequest {
            timeseries,
            v2_timeseries: None,
        };
        request.encode_to_vec()
    }

    #[test]
    fn last_label_with_a_value_wins_among_those_of_one_name() {
        let labels = [("b", "1"), ("a", "2"), ("b", "3"), ("a", ""), ("c", "")];
        let (batch, _) = decode_v1(&encode(vec![series(&labels, &[(1.0, 2)])])).unwrap();

        let tags = [("a", "2"), ("b", "3")].map(|(name, value)| (name.into(), value.into()));
        assert_eq!(batch.tables[0].series, [TagSet(tags.into())]);
    }

    #[test]
    fn message_with_a_field_of_a_rare_wire_type_stores_each_sample_once() {
        let mut message = encode(vec![series(&[("__name__", "up")], &[(1.0, 2)])]);
        let expected = decode_v1(&message).unwrap();
        // Field 9 with 32 bits.
        message.extend([9 << 3 | 5, 0, 0, 0, 0]);

        assert_eq!(decode_v1(&message).unwrap(), expected);
        assert_eq!(expected.0.rows(), 1);
    }

    #[test]
    fn metric_names_map_to_measurements_and_labels_to_tags() {
        let timeseries = vec![
            series(&[("__name__", "up"), ("job", "a"), ("e", "")], &[(1.0, 2)]),
            series(&[("job", "b"), ("__name__", "up")], &[(0.0, 3), (1.0, 4)]),
            series(&[("job", "b")], &[(5.0, i64::MAX)]),
        ];
        let (batch, skipped) = decode_v1(&encode(timeseries)).unwrap();
        assert_eq!(skipped.rejections().len(), 1);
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
