//! Digests of values, which are equal if two databases hold the same points, regardless of order and storage layout.

use twox_hash::{XxHash3_64, XxHash3_128};

use crate::batch::{FieldColumn, Table, Values};

/// The number of values, and the sum of their hashes modulo 2^128.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ValueDigest {
    pub values: u64,
    pub sum: u128,
}

impl ValueDigest {
    /// Adds the values of another digest.
    pub fn add(&mut self, other: ValueDigest) {
        self.values += other.values;
        self.sum = self.sum.wrapping_add(other.sum);
    }
}

/// Calls `visit` with the series index, the field and the digest of each run of rows that share a series.
///
/// The hash of a value is the XXH3-128 of four little-endian 64-bit numbers: the XXH3-64 of the series key
/// ([`encode_series_key`](crate::TagSet::encode_series_key)); the XXH3-64 of the field name, a zero byte and the field
/// type; the time; and the value. A string value is represented by its XXH3-64.
pub fn visit_digests(table: &Table, visit: &mut dyn FnMut(usize, &FieldColumn, ValueDigest)) {
    let keys = table.series.iter();
    let keys = keys.map(|tags| XxHash3_64::oneshot(&tags.encode_series_key(&table.measurement)));
    let series_hashes: Vec<u64> = keys.collect();
    for field in &table.fields {
        let name = format!("{}\0{}", field.name, field.field_type());
        let field_hash = XxHash3_64::oneshot(name.as_bytes());
        let mut row = 0;
        for series_run in table.series_indexes.chunk_by(|a, b| a == b) {
            let series_index = series_run[0] as usize;
            let mut digest = ValueDigest::default();
            for (row, time) in (row..).zip(&table.times[row..row + series_run.len()]) {
                if field.is_present(row) {
                    let time = time.cast_unsigned();
                    let value = value_bits(&field.values, row);
                    digest.add(ValueDigest {
                        values: 1,
                        sum: hash([series_hashes[series_index], field_hash, time, value]),
                    });
                }
            }
            row += series_run.len();
            if digest.values > 0 {
                visit(series_index, field, digest);
            }
        }
    }
}

fn value_bits(values: &Values, row: usize) -> u64 {
    match values {
        Values::Float(values) => values[row].to_bits(),
        Values::Integer(values) => values[row].cast_unsigned(),
        Values::Unsigned(values) => values[row],
        Values::Boolean(values) => u64::from(values[row]),
        Values::String(strings) => XxHash3_64::oneshot(strings.get(row)),
    }
}

fn hash(parts: [u64; 4]) -> u128 {
    XxHash3_128::oneshot(parts.map(u64::to_le_bytes).as_flattened())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::line_protocol::{DecodeOptions, decode};

    fn digest(lines: &str) -> ValueDigest {
        let mut total = ValueDigest::default();
        let batch = decode(lines.as_bytes(), &DecodeOptions::default()).batch;
        for table in &batch.tables {
            visit_digests(table, &mut |_, _, digest| total.add(digest));
        }
        total
    }

    #[test]
    fn digest_ignores_order_but_detects_changes() {
        let lines = "m,t=a f=1,s=\"x\" 1\nm,t=b f=1 1\nn f=1 2";
        let expected = digest(lines);
        assert_eq!(expected.values, 4);
        assert_eq!(
            expected,
            digest("n f=1 2\nm,t=b f=1 1\nm,t=a s=\"x\" 1\nm,t=a f=1 1")
        );
        for other in [
            "m,t=a f=1,s=\"y\" 1\nm,t=b f=1 1\nn f=1 2",
            "m,t=a f=1,s=\"x\" 1\nm,t=b f=1i 1\nn f=1 2",
            "m,t=a f=1,s=\"x\" 1\nm,t=b f=1 2\nn f=1 2",
            "m,t=a f=1,s=\"x\" 1\nm,u=b f=1 1\nn f=1 2",
            "m,t=a f=1,s=\"x\" 1\nm,t=b f=1 1\nk f=1 2",
            "m,t=a f=1,s=\"x\" 1\nm,t=b g=1 1\nn f=1 2",
        ] {
            assert_ne!(expected, digest(other), "{other}");
        }
    }
}
