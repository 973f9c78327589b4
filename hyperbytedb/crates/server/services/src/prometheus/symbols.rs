//! Decodes a remote write of version 2, which keeps its strings in a symbol table.

use std::collections::BTreeSet;

use bytes::Bytes;
use points::Batch;
use points::special::is_stale_marker;
use prost::Message;

use super::PrometheusError;
use super::messages::{LabelRef, Sample, metric_name};
use super::samples::SampleCollector;
use super::skipped::SkippedData;

/// The encoding overhead of a label in version 1: three field numbers and three lengths.
const LABEL_OVERHEAD_BYTES: usize = 6;

/// The messages, under the protocol's names because decoding errors quote them.
mod v2 {
    use super::{Bytes, Message, Sample};

    /// `io.prometheus.write.v2.Request`.
    #[derive(Message)]
    pub struct Request {
        /// Present if the message really is one of version 1, which has its series here.
        #[prost(message, optional, tag = "1")]
        pub v1_timeseries: Option<()>,
        #[prost(string, repeated, tag = "4")]
        pub symbols: Vec<String>,
        /// Slices of the body. They are decoded one at a time, so that series without samples do not accumulate.
        #[prost(bytes = "bytes", repeated, tag = "5")]
        pub timeseries: Vec<Bytes>,
    }

    /// `io.prometheus.write.v2.TimeSeries`.
    #[derive(Message)]
    pub struct TimeSeries {
        /// Indices into the symbol table. Each label uses two: one for its name and one for its value.
        #[prost(uint64, repeated, tag = "1")]
        pub label_refs: Vec<u64>,
        #[prost(message, repeated, tag = "2")]
        pub samples: Vec<Sample>,
        #[prost(message, repeated, tag = "3")]
        pub histograms: Vec<Histogram>,
        /// Only their number matters here.
        #[prost(message, repeated, tag = "4")]
        pub exemplars: Vec<()>,
    }

    /// `io.prometheus.write.v2.Histogram`, with the only field that can make it a stale marker.
    #[derive(Message)]
    pub struct Histogram {
        #[prost(double, tag = "3")]
        pub sum: f64,
    }
}

/// Decodes a decompressed request. A small body can refer to a large symbol many times, so the expanded labels count
/// against `limit` too, as they would in version 1.
///
/// # Errors
/// When the message is invalid or too large.
pub fn decode(message: Vec<u8>, limit: usize) -> Result<(Batch, SkippedData), PrometheusError> {
    let wire = v2::Request::decode(Bytes::from(message))?;
    if wire.v1_timeseries.is_some() {
        let message = "prometheus.WriteRequest";
        return Err(PrometheusError::WrongVersion { message });
    }
    let symbol = |reference: u64| {
        usize::try_from(reference)
            .ok()
            .and_then(|index| wire.symbols.get(index))
            .ok_or(PrometheusError::MissingSymbol(reference))
    };

    let mut collector = SampleCollector::default();
    let mut labels = Vec::new();
    let mut label_bytes = 0;
    for series in &wire.timeseries {
        let series = v2::TimeSeries::decode(&**series)?;
        let (pairs, rest) = series.label_refs.as_chunks::<2>();
        if let [unpaired] = rest {
            return Err(PrometheusError::MissingSymbol(*unpaired));
        }

        labels.clear();
        for [name, value] in pairs {
            let name = symbol(*name)?;
            let value = symbol(*value)?;
            label_bytes += name.len() + value.len() + LABEL_OVERHEAD_BYTES;
            if label_bytes > limit {
                return Err(PrometheusError::TooLarge(limit));
            }
            labels.push(LabelRef { name, value });
        }
        add_series(&mut collector, &series, &labels);
    }
    Ok(collector.finish())
}

fn add_series<'a>(
    collector: &mut SampleCollector<'a>,
    series: &v2::TimeSeries,
    labels: &[LabelRef<'a>],
) {
    let skipped = &mut collector.skipped;
    skipped.exemplars += series.exemplars.len();
    for histogram in &series.histograms {
        if is_stale_marker(histogram.sum) {
            skipped.stale_histograms += 1;
        } else {
            skipped.histograms.add(1, metric_name(labels));
        }
    }

    let samples = &series.samples;
    if samples.is_empty() {
        return;
    }
    if are_valid(labels) {
        collector.add(labels, samples);
    } else {
        skipped
            .invalid_labels
            .add(samples.len(), metric_name(labels));
    }
}

/// Returns false for labels that identify no series, or that would lose a label on their way to tags. The specification
/// also demands sorted names and non-empty values, but nothing depends on that here.
fn are_valid(labels: &[LabelRef<'_>]) -> bool {
    let names = labels.iter().map(|label| label.name);
    let are_distinct = names.clone().is_sorted_by(|left, right| left < right)
        || names.clone().collect::<BTreeSet<_>>().len() == labels.len();
    are_distinct && !labels.is_empty() && !names.clone().any(str::is_empty)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Appends a short length-delimited field. It is encoded by hand, so that the test does not depend on the field
    /// numbers declared in the message structs.
    fn put_bytes(number: u8, bytes: &[u8], out: &mut Vec<u8>) {
        out.extend([number << 3 | 2, u8::try_from(bytes.len()).unwrap()]);
        out.extend(bytes);
    }

    const LIMIT: usize = 200;

    /// Decodes a request with one series.
    fn decode(label_refs: &[u8], histogram: bool) -> Result<(Batch, SkippedData), PrometheusError> {
        let sample = [&[0x09][..], &1.5_f64.to_le_bytes(), &[0x10, 7]].concat();
        let mut series = Vec::new();
        put_bytes(1, label_refs, &mut series);
        if histogram {
            put_bytes(3, &[], &mut series);
        } else {
            put_bytes(2, &sample, &mut series);
        }
        let mut message = Vec::new();
        put_bytes(5, &series, &mut message);
        for symbol in ["", "__name__", "up", "job", "a", &"x".repeat(100)] {
            put_bytes(4, symbol.as_bytes(), &mut message);
        }
        super::decode(message, LIMIT)
    }

    #[test]
    fn labels_resolve_through_symbol_table() {
        let (batch, skipped) = decode(&[1, 2, 3, 4], false).unwrap();
        let table = &batch.tables[0];
        assert_eq!(table.series[0].get("job"), Some("a"));
        assert_eq!(table.fields[0].values, points::Values::Float(vec![1.5]));
        assert_eq!(table.times, [7_000_000]);
        assert_eq!(skipped, SkippedData::default());

        let (batch, skipped) = decode(&[1, 2], true).unwrap();
        assert!(skipped.rejections()[0].starts_with("1 native histogram(s), such as \"up\""));
        assert!(batch.tables.is_empty());
    }

    #[test]
    fn error_identifies_the_invalid_label_reference() {
        let message = |label_refs: &[u8]| decode(label_refs, false).unwrap_err().to_string();
        assert_eq!(message(&[1, 9]), "proto: label reference 9 has no symbol");
        assert_eq!(
            message(&[1, 2, 3]),
            "proto: label reference 3 has no symbol"
        );
    }

    #[test]
    fn repeated_symbol_counts_against_size_limit() {
        assert!(decode(&[3, 5], false).is_ok());
        let result = decode(&[3, 5, 4, 5], false);
        assert!(matches!(result, Err(PrometheusError::TooLarge(LIMIT))));
    }
}
