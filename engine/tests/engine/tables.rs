//! The fake node's rows, and how it sends them.

use std::io::Write;
use std::sync::Arc;

use arrow_array::types::Int32Type;
use arrow_array::{
    ArrayRef, BooleanArray, DictionaryArray, Float64Array, Int64Array, RecordBatch, StringArray,
    TimestampNanosecondArray, UInt64Array,
};
use arrow_ipc::writer::StreamWriter;
use arrow_schema::ArrowError;
use sql_protocol::{Column, ColumnType, OpenScan, ScanRange, Table};

pub const SECOND: i64 = 1_000_000_000;
pub const HOUR: i64 = 3600 * SECOND;
/// 2024-03-30 00:00:00 UTC, a day before Europe's clocks went forward.
pub const START: i64 = 1_711_756_800 * SECOND;

const HOSTS: [&str; 5] = ["a", "b", "c", "", "it's\\é\n"];
const REGIONS: [&str; 2] = ["east", "west"];

#[derive(Debug, Clone, Copy)]
pub struct Row {
    pub time: i64,
    /// The tags and fields are derived from this.
    pub n: i64,
}

impl Row {
    fn tag(self, column: u32) -> &'static str {
        match column {
            1 => HOSTS[self.n as usize % HOSTS.len()],
            2 => REGIONS[self.n as usize % REGIONS.len()],
            _ => panic!("column {column} is not a tag"),
        }
    }

    pub fn is_in(self, ranges: &[ScanRange]) -> bool {
        ranges.iter().any(|range| {
            (range.min_time..=range.max_time).contains(&self.time)
                && (range.tags.iter())
                    .all(|tag| tag.values.iter().any(|value| value == self.tag(tag.column)))
        })
    }
}

pub fn rows(times: impl IntoIterator<Item = i64>) -> Vec<Row> {
    (0..).zip(times).map(|(n, time)| Row { time, n }).collect()
}

/// Rows from `START`, one a second.
pub fn regular_rows(count: i64) -> Vec<Row> {
    rows((0..count).map(|n| START + n * SECOND))
}

pub fn column(name: &str, column_type: ColumnType) -> Column {
    Column {
        name: name.into(),
        column_type: column_type.into(),
    }
}

pub fn table(id: u32, database: &str, name: &str) -> Table {
    Table {
        id,
        database: database.into(),
        name: name.into(),
        columns: vec![
            column("time", ColumnType::Time),
            column("host", ColumnType::Tag),
            column("region", ColumnType::Tag),
            column("n", ColumnType::Integer),
            column("v", ColumnType::Float),
            column("u", ColumnType::Unsigned),
            column("ok", ColumnType::Boolean),
            column("note", ColumnType::String),
        ],
    }
}

fn array(rows: &[Row], column: u32) -> ArrayRef {
    let numbers = rows.iter().map(|row| row.n);
    let sparse = numbers.clone().map(|n| (n % 3 != 2).then_some(n));
    match column {
        0 => Arc::new(
            TimestampNanosecondArray::from_iter_values(rows.iter().map(|row| row.time))
                .with_timezone("UTC"),
        ),
        1 | 2 => Arc::new(
            rows.iter()
                .map(|row| row.tag(column))
                .collect::<DictionaryArray<Int32Type>>(),
        ),
        3 => Arc::new(Int64Array::from_iter_values(numbers)),
        5 => Arc::new(
            sparse
                .map(|n| n.map(|n| u64::MAX - n as u64))
                .collect::<UInt64Array>(),
        ),
        6 => Arc::new(
            sparse
                .map(|n| n.map(|n| n % 2 == 0))
                .collect::<BooleanArray>(),
        ),
        7 => Arc::new(
            sparse
                .map(|n| n.map(|n| format!("n{n}")))
                .collect::<StringArray>(),
        ),
        _ => Arc::new(
            sparse
                .map(|n| n.map(|n| n as f64 / 2.0))
                .collect::<Float64Array>(),
        ),
    }
}

/// Writes exactly the rows that the scan asks for, in batches with different dictionaries.
pub fn write_scan(
    socket: impl Write,
    rows: &[Row],
    scan: &OpenScan,
    finish: bool,
) -> Result<(), ArrowError> {
    let batch = |rows: &[Row]| {
        let columns = scan
            .columns
            .iter()
            .map(|&column| (format!("c{column}"), array(rows, column), true));
        RecordBatch::try_from_iter_with_nullable(columns)
    };
    let selected: Vec<_> = rows
        .iter()
        .copied()
        .filter(|row| row.is_in(&scan.ranges))
        .collect();
    let mut writer = StreamWriter::try_new_buffered(socket, &batch(&[])?.schema())?;
    for rows in selected.chunks((selected.len() / 7).clamp(1, 8191)) {
        writer.write(&batch(rows)?)?;
    }
    if finish {
        writer.finish()
    } else {
        writer.flush()
    }
}
