//! Converts a remote write of version 2, which keeps its strings in a symbol table, to version 1.

use std::collections::BTreeSet;

use bytes::Bytes;
use prost::Message;

use super::messages::{Label, Sample, TimeSeries, metric_name};
use super::skipped::{SkippedData, is_stale_marker};
use super::{PrometheusError, decompress};

/// The encoding overhead of a label in version 1: three field numbers and three lengths.
const LABEL_OVERHEAD_BYTES: usize = 6;

/// A remote write of version 2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct SymbolRequest {
    pub timeseries: Vec<TimeSeries>,
    pub skipped: SkippedData,
}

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

impl SymbolRequest {
    /// Decompresses and decodes a request. A small body can refer to a large symbol many times, so the expanded labels
    /// count against `limit` too, as they would in version 1.
    ///
    /// # Errors
    /// When the body is invalid or too large.
    pub fn decode(body: &[u8], limit: usize) -> Result<Self, PrometheusError> {
        let wire = v2::Request::decode(Bytes::from(decompress(body, limit)?))?;
        if wire.v1_timeseries.is_some() {
            let message = "prometheus.WriteRequest";
            return Err(PrometheusError::WrongVersion { message });
        }
        let symbol = |reference: u64| {
            let symbol = usize::try_from(reference)
                .ok()
                .and_then(|index| wire.symbols.get(index));
            symbol.ok_or(PrometheusError::MissingSymbol(reference))
        };
        let mut request = SymbolRequest::default();
        let mut label_bytes = 0;
        for series in &wire.timeseries {
            let series = v2::TimeSeries::decode(&**series)?;
            let (pairs, rest) = series.label_refs.as_chunks::<2>();
            if let [unpaired] = rest {
                return Err(PrometheusError::MissingSymbol(*unpaired));
            }
            let mut labels = Vec::new();
            for [name, value] in pairs {
                let name = symbol(*name)?;
                let value = symbol(*value)?;
                label_bytes += name.len() + value.len() + LABEL_OVERHEAD_BYTES;
                if label_bytes > limit {
                    return Err(PrometheusError::TooLarge(limit));
                }
                labels.push(Label {
                    name: name.clone(),
                    value: value.clone(),
                });
            }
            request.add(series, labels);
        }
        Ok(request)
    }

    fn add(&mut self, series: v2::TimeSeries, labels: Vec<Label>) {
        let skipped = &mut self.skipped;
        skipped.exemplars += series.exemplars.len();
        for histogram in &series.histograms {
            if is_stale_marker(histogram.sum) {
                skipped.stale_histograms += 1;
            } else {
                skipped.histograms.add(1, metric_name(&labels));
            }
        }
        let samples = series.samples;
        if samples.is_empty() {
            return;
        }
        if are_valid(&labels) {
            self.timeseries.push(TimeSeries { labels, samples });
        } else {
            let metric = metric_name(&labels);
            skipped.invalid_labels.add(samples.len(), metric);
        }
    }
}

/// Returns false for labels that identify no series, or that would lose a label on their way to tags. The specification
/// also demands sorted names and non-empty values, but nothing depends on that here.
fn are_valid(labels: &[Label]) -> bool {
    let names = labels.iter().map(|label| label.name.as_str());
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
    fn decode(label_refs: &[u8], histogram: bool) -> Result<SymbolRequest, PrometheusError> {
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
        let body = snap::raw::Encoder::new().compress_vec(&message).unwrap();
        SymbolRequest::decode(&body, LIMIT)
    }

    #[test]
    fn labels_resolve_through_symbol_table() {
        let request = decode(&[1, 2, 3, 4], false).unwrap();
        let series = &request.timeseries[0];
        let (label, sample) = (&series.labels[1], &series.samples[0]);
        assert_eq!((&*label.name, &*label.value), ("job", "a"));
        assert_eq!((sample.value, sample.timestamp), (1.5, 7));
        assert_eq!(request.skipped, SkippedData::default());
        let request = decode(&[1, 2], true).unwrap();
        assert!(
            request.skipped.rejections()[0].starts_with("1 native histogram(s), such as \"up\"")
        );
        assert!(request.timeseries.is_empty());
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
