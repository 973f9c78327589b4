//! The fake node's rows, and how it sends them.

use std::collections::BTreeSet;
use std::io::Write;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int32Type, Int64Type, UInt64Type};
use arrow_array::{
    Array, ArrayRef, BooleanArray, DictionaryArray, Float64Array, Int64Array, RecordBatch,
    StringArray, TimestampNanosecondArray, UInt64Array,
};
use arrow_ipc::writer::StreamWriter;
use arrow_schema::ArrowError;
use regex::Regex;
use sql_protocol::{
    Column, ColumnType, OpenScan, PartialCall, PartialFunction, Period, ScanRange, Table,
};

pub const SECOND: i64 = 1_000_000_000;
pub const HOUR: i64 = 3600 * SECOND;
/// 2024-03-30 00:00:00 UTC, a day before Europe's clocks went forward.
pub const START: i64 = 1_711_756_800 * SECOND;

const HOSTS: [&str; 5] = ["a", "b", "c", "", "it's\\é\n"];
const REGIONS: [&str; 2] = ["east", "west"];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Row {
    /// The tags and fields are derived from this.
    pub n: i64,
    pub time: i64,
}

impl Row {
    fn tag(self, column: u32) -> &'static str {
        match column {
            1 => HOSTS[self.n as usize % HOSTS.len()],
            2 => REGIONS[self.n as usize % REGIONS.len()],
            _ => panic!("column {column} is not a tag"),
        }
    }

    /// The earliest time that may stand for this row in partial aggregates.
    fn at_start_of_cell(self, periods: &[Period]) -> Self {
        let mut periods = periods
            .iter()
            .filter(|p| (p.min_time..=p.max_time).contains(&self.time));
        let (period, None) = (periods.next().unwrap(), periods.next()) else {
            panic!("periods overlap");
        };
        let elapsed = self.time.checked_rem_euclid(period.bucket_ns);
        let start = elapsed.map_or(i64::MIN, |elapsed| self.time - elapsed);
        let time = start.max(period.min_time);
        Self { time, ..self }
    }
}

fn rows_in(rows: &[Row], ranges: &[ScanRange]) -> BTreeSet<Row> {
    let mut selected = BTreeSet::new();
    for range in ranges {
        let mut rows = rows.to_vec();
        rows.retain(|row| (range.min_time..=range.max_time).contains(&row.time));
        for tag in &range.tags {
            let pattern = (tag.pattern.as_ref()).map(|pattern| Regex::new(pattern).unwrap());
            let matches = |value: &str| match &pattern {
                Some(pattern) => pattern.is_match(value),
                None => tag.values.iter().any(|listed| listed == value),
            };
            rows.retain(|row| matches(row.tag(tag.column)) != tag.is_negated);
        }
        selected.extend(rows);
    }
    selected
}

/// Exactly the rows that a scan asks for, or all instead of its top rows, in the order of their numbers.
pub fn requested_rows(rows: &[Row], scan: &OpenScan) -> Vec<Row> {
    let mut selected = rows_in(rows, &scan.ranges);
    for newest in &scan.newest {
        let rows = rows_in(rows, &newest.ranges);
        let mut times: Vec<_> = rows.iter().map(|row| row.time).collect();
        times.sort_unstable();
        let start = times.get(times.len().saturating_sub(newest.count as usize));
        selected.extend(rows.iter().filter(|row| Some(&row.time) >= start));
    }
    selected.into_iter().collect()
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

/// A partial aggregate of each row by itself.
fn partial_array(rows: &[Row], call: PartialCall) -> ArrayRef {
    let values = array(rows, call.column);
    match call.function() {
        PartialFunction::Points | PartialFunction::Count => {
            let counts = (0..rows.len()).map(|row| values.is_valid(row).then_some(1));
            Arc::new(counts.collect::<Int64Array>())
        }
        PartialFunction::Sum
        | PartialFunction::WrappingSum
        | PartialFunction::Min
        | PartialFunction::Max
        | PartialFunction::FirstTime
        | PartialFunction::LastTime => values,
        PartialFunction::FloatSum => match values.as_primitive_opt::<Int64Type>() {
            Some(values) => Arc::new(values.unary::<_, Float64Type>(|value| value as f64)),
            None => Arc::new(
                (values.as_primitive::<UInt64Type>()).unary::<_, Float64Type>(|value| value as f64),
            ),
        },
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
        let in_cell = |row: &Row| match &scan.partials {
            Some(partials) => row.at_start_of_cell(&partials.periods),
            None => *row,
        };
        let keys: Vec<Row> = rows.iter().map(in_cell).collect();
        let columns = scan
            .columns
            .iter()
            .map(|&column| (format!("c{column}"), array(&keys, column), true));
        let calls = scan.partials.iter().flat_map(|partials| &partials.calls);
        let calls = calls.map(|call| (format!("{call:?}"), partial_array(rows, *call), true));
        RecordBatch::try_from_iter_with_nullable(columns.chain(calls))
    };
    let selected = requested_rows(rows, scan);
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
