//! Converts a remote write of version 2, which keeps its strings in a symbol table, to version 1.

use bytes::Bytes;
use prost::Message;

use super::NAME_LABEL;
use super::messages::{Decode, Label, Sample, TimeSeries, WireError, WriteRequest};

/// A remote write of version 2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct SymbolRequest {
    pub samples: WriteRequest,
    /// The names of metrics with native histograms, which are not stored.
    pub histograms: Vec<String>,
}

/// `io.prometheus.write.v2.Request`.
#[derive(Message)]
struct WireRequest {
    #[prost(string, repeated, tag = "4")]
    symbols: Vec<String>,
    /// Slices of the body. They are decoded one at a time, so that series without samples do not accumulate.
    #[prost(bytes = "bytes", repeated, tag = "5")]
    timeseries: Vec<Bytes>,
}

/// `io.prometheus.write.v2.TimeSeries`.
#[derive(Message)]
struct WireSeries {
    /// Symbol indices, in pairs of a label's name and its value.
    #[prost(uint64, repeated, tag = "1")]
    label_refs: Vec<u64>,
    #[prost(message, repeated, tag = "2")]
    samples: Vec<Sample>,
    /// A repeated field in the protocol, but only its presence matters here.
    #[prost(message, optional, tag = "3")]
    histogram: Option<()>,
}

impl Decode for SymbolRequest {
    fn from_protobuf(bytes: Bytes) -> Result<Self, WireError> {
        let wire = WireRequest::decode(bytes)?;
        let mut request = SymbolRequest::default();
        for series in wire.timeseries {
            request.add(WireSeries::decode(&*series)?, &wire.symbols)?;
        }
        Ok(request)
    }
}

impl SymbolRequest {
    fn add(&mut self, series: WireSeries, symbols: &[String]) -> Result<(), WireError> {
        let text = |place: u64| {
            let text = usize::try_from(place).ok().and_then(|at| symbols.get(at));
            text.cloned().ok_or(WireError::Symbol(place))
        };
        let (pairs, rest) = series.label_refs.as_chunks::<2>();
        if let [alone] = rest {
            return Err(WireError::Symbol(*alone));
        }
        let labels = pairs.iter().map(|[name, value]| {
            Ok(Label {
                name: text(*name)?,
                value: text(*value)?,
            })
        });
        let labels = labels.collect::<Result<Vec<_>, WireError>>()?;
        if series.histogram.is_some() {
            let name = labels.iter().find(|label| label.name == NAME_LABEL);
            let name = name.map(|label| label.value.clone()).unwrap_or_default();
            if !self.histograms.contains(&name) {
                self.histograms.push(name);
            }
        }
        let samples = series.samples;
        if !samples.is_empty() {
            self.samples.timeseries.push(TimeSeries { labels, samples });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Appends a short field, independently of the field numbers that the messages declare.
    fn put_bytes(number: u8, bytes: &[u8], out: &mut Vec<u8>) {
        out.extend([number << 3 | 2, u8::try_from(bytes.len()).unwrap()]);
        out.extend(bytes);
    }

    fn request(places: &[u8], histogram: bool) -> Bytes {
        let sample = [&[0x09][..], &1.5_f64.to_le_bytes(), &[0x10, 7]].concat();
        let mut series = Vec::new();
        put_bytes(1, places, &mut series);
        put_bytes(if histogram { 3 } else { 2 }, &sample, &mut series);
        let mut out = Vec::new();
        put_bytes(5, &series, &mut out);
        for symbol in ["", "__name__", "up", "job", "a"] {
            put_bytes(4, symbol.as_bytes(), &mut out);
        }
        out.into()
    }

    #[test]
    fn texts_are_found_in_the_table() {
        let read = SymbolRequest::from_protobuf(request(&[1, 2, 3, 4], false)).unwrap();
        let series = &read.samples.timeseries[0];
        assert_eq!(
            (
                series.labels[1].name.as_str(),
                series.labels[1].value.as_str()
            ),
            ("job", "a")
        );
        assert_eq!(
            (series.samples[0].value, series.samples[0].timestamp),
            (1.5, 7)
        );
        assert!(read.histograms.is_empty());
        let read = SymbolRequest::from_protobuf(request(&[1, 2], true)).unwrap();
        assert_eq!(read.histograms, ["up"]);
        assert!(read.samples.timeseries.is_empty());
    }

    #[test]
    fn a_place_outside_of_the_table_is_named() {
        let told =
            |places: &[u8]| SymbolRequest::from_protobuf(request(places, false)).unwrap_err();
        assert_eq!(told(&[1, 9]), WireError::Symbol(9));
        assert_eq!(told(&[1, 2, 3]), WireError::Symbol(3));
    }
}
