//! Rows for a node that lacks them, encoded as WAL entries.

use std::collections::HashSet;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{Array, ArrayRef};
use arrow_schema::DataType;
use bytes::Bytes;
use points::{Batch, FieldColumn, Strings, Table as PointTable, Values};

use super::{Compared, time_of};
use crate::catalog::record::{ColumnDef, TableName};
use crate::digest::hash_of_series;
use crate::error::Result;
use crate::read::series_walk::Portion;
use crate::rows::Column;
use crate::series::decode_key;
use crate::wal::{RowVersions, encode_rows};
use crate::write::admit::created;
use crate::write::dropped_fields::remove_empty_rows;

/// Passes the rows of some hours (both ends included) with their versions to `hand_on`, until it returns false. Selects
/// the series with the given hashes, or all if there are none.
pub(crate) fn visit_rows(
    compared: &Compared<'_>,
    name: &TableName,
    hours: (i64, i64),
    series: &HashSet<u64>,
    hand_on: &mut dyn FnMut(Bytes) -> bool,
) -> Result<()> {
    let created = created(compared.state, &name.database, &name.policy);
    // After a drop, the policy may belong to a successor of the table.
    let Some(created) = created.filter(|_| !compared.table.is_dropped()) else {
        return Ok(());
    };
    let time = time_of(hours);
    let files = compared.files_within(time);
    compared.verify(&files)?;
    let is_wanted = |key: &[u8]| series.contains(&hash_of_series(key));
    let wants = (!series.is_empty()).then_some(&is_wanted as &dyn Fn(&[u8]) -> bool);
    let mut walk = compared.walk(&files, time, wants)?;
    while let Some(portion) = walk.next_portion()? {
        let (batch, versions) = batch_of(name, portion, &compared.columns);
        let entry = encode_rows((&name.database, &name.policy), created, &batch, &versions);
        if !hand_on(entry.into()) {
            break;
        }
    }
    Ok(())
}

/// Passes the points of a time range (nanoseconds, both ends included) to `hand_on`, sorted by tags, then by time,
/// until it returns false.
pub(crate) fn visit_points(
    compared: &Compared<'_>,
    name: &TableName,
    time: (i64, i64),
    hand_on: &mut dyn FnMut(PointTable) -> bool,
) -> Result<()> {
    let files = compared.files_within(time);
    let mut walk = compared.walk(&files, time, None)?;
    while let Some(mut portion) = walk.next_portion()? {
        portion.rows = compared.retyped.cast(portion.rows);
        let (mut batch, _) = batch_of(name, portion, &compared.columns);
        if !compared.retyped.is_empty() {
            // A cast may hide the only value of a point.
            batch.tables.iter_mut().for_each(remove_empty_rows);
        }
        if !batch.tables.into_iter().all(&mut *hand_on) {
            break;
        }
    }
    Ok(())
}

pub(crate) fn batch_of(
    name: &TableName,
    portion: Portion,
    columns: &[ColumnDef],
) -> (Batch, RowVersions) {
    let Portion { keys, rows } = portion;
    let versions = (0..rows.len()).map(|row| rows.version(row)).collect();
    let of_values = rows.columns.iter();
    let versions = RowVersions {
        rows: versions,
        values: of_values
            .map(|column| column.value_versions.clone())
            .collect(),
    };
    let fields = rows.columns.iter().map(|column| FieldColumn {
        name: columns[column.id as usize].name.clone(),
        values: values_of(column),
        present: present_of(&column.values),
    });
    let table = PointTable {
        measurement: name.measurement.clone(),
        series: keys.iter().map(|key| decode_key(key)).collect(),
        fields: fields.collect(),
        series_of_row: rows.series,
        times: rows.times,
    };
    let batch = Batch {
        tables: vec![table],
    };
    (batch, versions)
}

fn present_of(values: &ArrayRef) -> Option<Vec<bool>> {
    let nulls = values.nulls().filter(|nulls| nulls.null_count() > 0)?;
    Some(nulls.iter().collect())
}

fn values_of(column: &Column) -> Values {
    let values = &column.values;
    match values.data_type() {
        DataType::Float64 => Values::Float(values.as_primitive::<Float64Type>().values().to_vec()),
        DataType::Int64 => Values::Integer(values.as_primitive::<Int64Type>().values().to_vec()),
        DataType::UInt64 => Values::Unsigned(values.as_primitive::<UInt64Type>().values().to_vec()),
        DataType::Boolean => Values::Boolean(values.as_boolean().values().iter().collect()),
        _ => {
            let texts = values.as_string::<i32>();
            let mut strings = Strings::default();
            for row in 0..texts.len() {
                strings.push(match texts.is_null(row) {
                    true => &[],
                    false => texts.value(row).as_bytes(),
                });
            }
            Values::String(strings)
        }
    }
}
