//! Digests of values, which nodes use to compare their data.

pub mod cache;

pub use crate::catalog::digests::Digest;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{Array, ArrayRef};
use arrow_schema::DataType;
use points::calendar::HOUR_NS;
use twox_hash::{XxHash3_64, XxHash3_128};

use crate::catalog::file::FileEntry;
use crate::catalog::record::ColumnDef;
use crate::clock::Version;
use crate::rows::Rows;
use crate::series::SeriesId;

/// The first and the last hour in which a file has rows.
pub fn hour_range(file: &FileEntry) -> (i64, i64) {
    (
        file.min_time.div_euclid(HOUR_NS),
        file.max_time.div_euclid(HOUR_NS),
    )
}

/// Identifies a series across nodes, since series ids are local to a node.
pub fn series_hash(key: &[u8]) -> u64 {
    XxHash3_64::oneshot(key)
}

/// Identifies a field of one type across nodes.
pub fn field_hash(column: &ColumnDef) -> u64 {
    let mut name = column.name.clone().into_bytes();
    name.extend([0, column.field_type as u8]);
    XxHash3_64::oneshot(&name)
}

/// Calls `visit` with a digest for each column, series and hour of `rows`. `series` and `fields` hold the hashes,
/// indexed by series id and by column id. With `below`, only values with a lower version count.
pub fn visit_hourly_digests(
    rows: &Rows,
    series: &[u64],
    fields: &[u64],
    below: Option<Version>,
    visit: &mut dyn FnMut(SeriesId, i64, Digest),
) {
    for column in &rows.columns {
        let bits = value_bits(column.values.entries());
        let field = fields[column.id as usize];
        let mut open: Option<(SeriesId, i64, Digest)> = None;

        column.values.visit(0..rows.len(), |row, entry| {
            let version = rows.entry_version(column, row, entry);
            if below.is_some_and(|below| version >= below) {
                return;
            }

            let id = rows.series[row];
            let time = rows.times[row];
            let hour = time.div_euclid(HOUR_NS);
            if let Some((id, hour, digest)) = open.take_if(|open| (open.0, open.1) != (id, hour)) {
                visit(id, hour, digest);
            }

            let parts = [
                series[id as usize],
                field,
                time.cast_unsigned(),
                version.0,
                bits[entry],
            ];
            let (_, _, digest) = open.get_or_insert((id, hour, Digest::default()));
            digest.add(Digest {
                values: 1,
                sum: hash(parts),
            });
        });

        if let Some((id, hour, digest)) = open {
            visit(id, hour, digest);
        }
    }
}

fn hash(parts: [u64; 5]) -> u128 {
    XxHash3_128::oneshot(parts.map(u64::to_le_bytes).as_flattened())
}

/// The values of a column as 64 bits each; strings are hashed.
fn value_bits(values: &ArrayRef) -> Vec<u64> {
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
