//! A request body of columnar MessagePack that can be divided if it is too large.
//!
//! A short series takes several times more memory as a table than in the body, and few bodies are ever divided. So a body
//! keeps only the places of its tables, and decodes a table again if it must divide that one.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use points::Table;
use points::columnar::{self, ColumnarEncoder, ColumnarOptions};
use points::line_protocol::Precision;

pub const COLUMNAR_CONTENT_TYPE: &str = "application/x-msgpack";

/// These accept whatever any node may accept.
const DECODE_OPTIONS: ColumnarOptions = ColumnarOptions {
    precision: Precision::Nanosecond,
    default_time_ns: 0,
    max_points: usize::MAX,
    copied_tag_bytes_max: usize::MAX,
    allow_unsigned: true,
    allow_stored_names: true,
};

/// Collects tables of one series each, in which each field has one type.
#[derive(Default)]
pub struct PointBodyBuilder {
    parts: Vec<EncodedPart>,
    encoder: ColumnarEncoder,
}

/// Encoded points.
pub struct PointBody {
    pub parts: Vec<EncodedPart>,
    pub bytes: Bytes,
}

/// One table of a body.
pub struct EncodedPart {
    /// Consecutive parts share it.
    pub measurement: Arc<str>,
    pub rows: usize,
    /// Its place among the body's bytes.
    range: Range<usize>,
}

impl PointBodyBuilder {
    pub fn push(&mut self, table: Table) {
        let start = self.encoder.len();
        self.encoder.push(
            &table.measurement,
            &table.series[0],
            &table.times,
            &table.fields,
        );

        let measurement = match self.parts.last() {
            Some(last) if *last.measurement == *table.measurement => last.measurement.clone(),
            _ => table.measurement.as_str().into(),
        };
        self.parts.push(EncodedPart {
            measurement,
            rows: table.rows(),
            range: start..self.encoder.len(),
        });
    }

    /// The length of the body so far, in bytes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.encoder.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    /// Returns the body, and begins the next one.
    pub fn take(&mut self) -> PointBody {
        let Self { parts, encoder } = std::mem::take(self);
        PointBody {
            parts,
            bytes: encoder.finish().into(),
        }
    }
}

impl PointBody {
    /// Divides the body, and keeps the order of its points. Returns `None` if no smaller request could succeed: the body
    /// has only one point, or only one table, which a node would refuse as malformed.
    #[must_use]
    pub fn halves(&self) -> Option<[Self; 2]> {
        if self.parts.len() > 1 {
            let (first, second) = self.parts.split_at(self.parts.len() / 2);
            return Some([first, second].map(|parts| self.copy_parts(parts)));
        }

        let batch = columnar::decode(&self.bytes, &DECODE_OPTIONS).ok()?;
        let table = batch.tables.first().filter(|table| table.rows() > 1)?;
        let middle = table.rows() / 2;
        Some([0..middle, middle..table.rows()].map(|rows| {
            let mut builder = PointBodyBuilder::default();
            builder.push(table.slice(rows));
            builder.take()
        }))
    }

    fn copy_parts(&self, parts: &[EncodedPart]) -> Self {
        let mut builder = PointBodyBuilder::default();
        for part in parts {
            let start = builder.len();
            builder
                .encoder
                .push_encoded(&self.bytes[part.range.clone()]);
            builder.parts.push(EncodedPart {
                measurement: part.measurement.clone(),
                rows: part.rows,
                range: start..builder.len(),
            });
        }
        builder.take()
    }
}

#[cfg(test)]
mod tests {
    use points::line_protocol::{DecodeOptions, decode};

    use super::*;

    fn body_with_series(series: &[&str]) -> PointBody {
        let mut builder = PointBodyBuilder::default();
        for lines in series {
            let mut batch = decode(lines.as_bytes(), &DecodeOptions::default()).batch;
            builder.push(batch.tables.remove(0));
        }
        builder.take()
    }

    /// Divides a body as far as possible, and returns the points of the pieces as line protocol.
    fn divide(body: &PointBody) -> Vec<String> {
        if let Some(halves) = body.halves() {
            return halves.iter().flat_map(divide).collect();
        }

        let batch = columnar::decode(&body.bytes, &DECODE_OPTIONS).unwrap();
        assert_eq!((batch.rows(), body.parts[0].rows), (1, 1));
        assert_eq!(batch.tables[0].measurement, *body.parts[0].measurement);

        let mut line = Vec::new();
        batch.tables[0].write_row(0, &mut line).unwrap();
        vec![String::from_utf8(line).unwrap()]
    }

    #[test]
    fn body_that_is_halved_down_to_single_points_keeps_their_values_and_their_order() {
        let series = [
            "m,id=a f=1.5,i=-2i 1\nm,id=a f=2.5 2\nm,id=a i=3i 3",
            "m,id=b b=true 1",
            "n s=\"text\" 4\nn s=\"\" 5",
        ];

        assert_eq!(
            divide(&body_with_series(&series)).join("\n"),
            series.join("\n")
        );
    }
}
