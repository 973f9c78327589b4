//! Converts a remote write of version 2, which keeps its strings in a symbol table, to version 1.

use super::NAME_LABEL;
use super::messages::{Decode, Label, Sample, TimeSeries, WriteRequest};
use super::protobuf::{Content, WireError, fields, varint};

/// A remote write of version 2.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct SymbolRequest {
    pub samples: WriteRequest,
    /// The names of metrics with native histograms, which are not stored.
    pub histograms: Vec<String>,
}

impl Decode for SymbolRequest {
    fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        // The symbols need not precede the series.
        let mut symbols = Vec::new();
        fields(bytes, |number, content| {
            if number == 4 {
                let text = std::str::from_utf8(content.bytes()?);
                symbols.push(text.map_err(|_| WireError::Utf8)?);
            }
            Ok(())
        })?;
        let mut request = SymbolRequest::default();
        fields(bytes, |number, content| match number {
            5 => request.add(content.bytes()?, &symbols),
            _ => Ok(()),
        })?;
        Ok(request)
    }
}

impl SymbolRequest {
    fn add(&mut self, bytes: &[u8], symbols: &[&str]) -> Result<(), WireError> {
        let (mut places, mut samples, mut is_histogram) = (Vec::new(), Vec::new(), false);
        fields(bytes, |number, content| {
            match number {
                1 => integers(content, &mut places)?,
                2 => samples.push(Sample::decode(content.bytes()?)?),
                3 => is_histogram = true,
                _ => {}
            }
            Ok(())
        })?;
        let text = |place: u64| {
            let text = usize::try_from(place).ok().and_then(|at| symbols.get(at));
            text.map(ToString::to_string)
                .ok_or(WireError::Symbol(place))
        };
        let (pairs, rest) = places.as_chunks::<2>();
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
        if is_histogram {
            let name = labels.iter().find(|label| label.name == NAME_LABEL);
            let name = name.map(|label| label.value.clone()).unwrap_or_default();
            if !self.histograms.contains(&name) {
                self.histograms.push(name);
            }
        }
        if !samples.is_empty() {
            self.samples.timeseries.push(TimeSeries { labels, samples });
        }
        Ok(())
    }
}

/// Decodes integers, either one per field or packed into one field.
fn integers(content: Content<'_>, to: &mut Vec<u64>) -> Result<(), WireError> {
    let Content::Bytes(mut packed) = content else {
        to.push(content.integer()?.cast_unsigned());
        return Ok(());
    };
    while !packed.is_empty() {
        to.push(varint(&mut packed)?);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::protobuf::{put_bytes, put_double, put_integer};
    use super::*;

    fn request(places: &[u8], histogram: bool) -> Vec<u8> {
        let mut sample = Vec::new();
        put_double(1, 1.5, &mut sample);
        put_integer(2, 7, &mut sample);
        let mut series = Vec::new();
        put_bytes(1, places, &mut series);
        put_bytes(if histogram { 3 } else { 2 }, &sample, &mut series);
        let mut out = Vec::new();
        put_bytes(5, &series, &mut out);
        for symbol in ["", "__name__", "up", "job", "a"] {
            put_bytes(4, symbol.as_bytes(), &mut out);
        }
        out
    }

    #[test]
    fn texts_are_found_in_the_table() {
        let read = SymbolRequest::decode(&request(&[1, 2, 3, 4], false)).unwrap();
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
        let read = SymbolRequest::decode(&request(&[1, 2], true)).unwrap();
        assert_eq!(read.histograms, ["up"]);
        assert!(read.samples.timeseries.is_empty());
    }

    #[test]
    fn a_place_outside_of_the_table_is_named() {
        let told = |places: &[u8]| SymbolRequest::decode(&request(places, false)).unwrap_err();
        assert_eq!(told(&[1, 9]), WireError::Symbol(9));
        assert_eq!(told(&[1, 2, 3]), WireError::Symbol(3));
    }
}
