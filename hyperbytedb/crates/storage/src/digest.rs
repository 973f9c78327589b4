//! Digests of values, by which nodes compare their data.

pub mod cache;

pub use crate::catalog::sums::Digest;

use arrow_array::Array;
use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_schema::DataType;
use points::calendar::HOUR_NS;
use twox_hash::{XxHash3_64, XxHash3_128};

use crate::catalog::file::FileEntry;
use crate::catalog::record::ColumnDef;
use crate::rows::{Column, Rows};
use crate::series::SeriesId;

/// The first and the last hour in which a file has rows.
pub fn hours_of(file: &FileEntry) -> (i64, i64) {
    (
        file.min_time.div_euclid(HOUR_NS),
        file.max_time.div_euclid(HOUR_NS),
    )
}

/// Identifies a series across nodes, where its number has no meaning.
pub fn hash_of_series(key: &[u8]) -> u64 {
    XxHash3_64::oneshot(key)
}

/// Identifies a field of one type across nodes.
pub fn hash_of_field(column: &ColumnDef) -> u64 {
    let mut name = column.name.clone().into_bytes();
    name.extend([0, column.field_type as u8]);
    XxHash3_64::oneshot(&name)
}

/// Calls `visit` with the digests of rows, each for one series and hour. `series` and `fields` are the hashes by
/// series and column number.
pub fn visit_sums(
    rows: &Rows,
    series: &[u64],
    fields: &[u64],
    hand_on: &mut dyn FnMut(SeriesId, i64, Digest),
) {
    for column in &rows.columns {
        let (bits, field) = (bits_of(column), fields[column.id as usize]);
        for (id, range) in rows.by_series() {
            let (mut hour, mut digest) = (i64::MIN, Digest::default());
            for row in range {
                if column.values.is_null(row) {
                    continue;
                }
                let time = rows.times[row];
                let own = time.div_euclid(HOUR_NS);
                if own != hour {
                    if digest.values > 0 {
                        hand_on(id, hour, digest);
                    }
                    (hour, digest) = (own, Digest::default());
                }
                let version = rows.value_version(column, row).0;
                let parts = [
                    series[id as usize],
                    field,
                    time.cast_unsigned(),
                    version,
                    bits[row],
                ];
                digest.add(Digest {
                    values: 1,
                    sum: hash(parts),
                });
            }
            if digest.values > 0 {
                hand_on(id, hour, digest);
            }
        }
    }
}

fn hash(parts: [u64; 5]) -> u128 {
    let mut bytes = [0; 40];
    for (place, part) in bytes.chunks_exact_mut(8).zip(parts) {
        place.copy_from_slice(&part.to_le_bytes());
    }
    XxHash3_128::oneshot(&bytes)
}

/// The values of a column as 64 bits each; a text is hashed.
fn bits_of(column: &Column) -> Vec<u64> {
    let values = &column.values;
    match values.data_type() {
        DataType::Float64 => {
            let values = values.as_primitive::<Float64Type>().values().iter();
            values.map(|value| value.to_bits()).collect()
        }
        DataType::Int64 => {
            let values = values.as_primitive::<Int64Type>().values().iter();
            values.map(|value| value.cast_unsigned()).collect()
        }
        DataType::UInt64 => values.as_primitive::<UInt64Type>().values().to_vec(),
        DataType::Boolean => {
            let values = values.as_boolean().values().iter();
            values.map(u64::from).collect()
        }
        _ => {
            let texts = values.as_string::<i32>();
            let hash = |row| XxHash3_64::oneshot(texts.value(row).as_bytes());
            (0..values.len()).map(hash).collect()
        }
    }
}
