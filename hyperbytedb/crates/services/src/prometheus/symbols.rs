//! Converts a remote write of version 2, which keeps its strings in a symbol table, to version 1.

use std::collections::BTreeSet;

use bytes::Bytes;
use prost::Message;

use super::messages::{Label, Sample, TimeSeries, WriteRequest};
use super::{NAME_LABEL, PrometheusError, decompress};

/// The encoding overhead of a label in version 1: three field numbers and three lengths.
const LABEL_OVERHEAD_BYTES: usize = 6;

/// A remote write of version 2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct SymbolRequest {
    pub samples: WriteRequest,
    /// The names of metrics with native histograms, which are not stored.
    pub histograms: BTreeSet<String>,
}

/// The messages, under the protocol's names because decoding errors quote them.
mod v2 {
    use super::{Bytes, Message, Sample};

    /// `io.prometheus.write.v2.Request`.
    #[derive(Message)]
    pub struct Request {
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
        /// A repeated field in the protocol, but only its presence matters here.
        #[prost(message, optional, tag = "3")]
        pub histogram: Option<()>,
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
                let (name, value) = (symbol(*name)?, symbol(*value)?);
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
        if series.histogram.is_some() {
            let name = labels.iter().find(|label| label.name == NAME_LABEL);
            self.histograms
                .insert(name.map(|label| label.value.clone()).unwrap_or_default());
        }
        let samples = series.samples;
        if !samples.is_empty() {
            self.samples.timeseries.push(TimeSeries { labels, samples });
        }
    }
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
        put_bytes(if histogram { 3 } else { 2 }, &sample, &mut series);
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
        let series = &request.samples.timeseries[0];
        let (label, sample) = (&series.labels[1], &series.samples[0]);
        assert_eq!((&*label.name, &*label.value), ("job", "a"));
        assert_eq!((sample.value, sample.timestamp), (1.5, 7));
        assert!(request.histograms.is_empty());
        let request = decode(&[1, 2], true).unwrap();
        assert_eq!(Vec::from_iter(request.histograms), ["up"]);
        assert!(request.samples.timeseries.is_empty());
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
