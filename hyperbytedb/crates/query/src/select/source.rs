//! Reads the rows of a statement's sources.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{RecordBatch, StringArray};
use influxql::Interval;
use influxql::ast::{DataType, Expr};

use super::subquery_rows;
use crate::blocks::{Block, Blocks, GroupKey, Merge, reverse_groups};
use crate::budget::Budget;
use crate::context::QueryContext;
use crate::distinct::{DistinctList, Named};
use crate::error::QueryError;
use crate::expression::column::Column;
use crate::expression::column_type;
use crate::expression::value::Value;
use crate::plan::filter::{Filter, for_table};
use crate::plan::{Select, Source, Table};
use crate::scan::{Batches, Best, FieldRef, FieldType, Output, Reader, Scan, TimeBounds};

/// The context that all steps of a statement share.
#[derive(Clone)]
pub struct ScanContext<'a> {
    pub reader: &'a dyn Reader,
    pub context: &'a QueryContext,
    pub budget: Budget,
}

/// A column requested from every source.
#[derive(Debug, Clone, PartialEq)]
pub struct Want {
    pub name: String,
    /// `None` if no source has the column.
    pub data_type: Option<DataType>,
    /// True for a tag by which subqueries are also grouped, although their results do not show it.
    pub hidden: bool,
}

impl Named for Want {
    fn name(&self) -> &str {
        &self.name
    }
}

impl Want {
    /// A tag that only groups the rows of subqueries.
    pub fn hidden(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            data_type: Some(DataType::Tag),
            hidden: true,
        }
    }
}

/// The rows requested from the sources.
#[derive(Debug, Clone)]
pub struct Request {
    pub wants: Vec<Want>,
    /// The keys to group by, sorted.
    pub dimensions: Vec<String>,
    pub time: TimeBounds,
    pub ascending: bool,
    /// The maximum number of rows of each group.
    pub limit: Option<u64>,
    /// The buckets for a subquery that has none of its own.
    pub interval: Option<Interval>,
    /// Keeps values that cannot be converted to the requested type. Rows that are only printed may have several types
    /// under one name.
    pub keeps_types: bool,
    /// True if the rows of each group must be sorted by time even if a subquery orders them otherwise.
    pub by_time: bool,
    /// Indices of requested columns. The first value of a subquery outside `time` ends such a column for all groups.
    pub within: Vec<usize>,
    /// Allows tables to return only these rows. The field is an index into `wants`.
    pub best: Option<Best>,
}

/// The rows of all sources of a statement that match its condition.
pub fn rows<'a>(
    select: &Select,
    request: &Request,
    scans: &ScanContext<'a>,
) -> Result<Blocks<'a>, QueryError> {
    let mut inputs = Vec::new();
    let tables = tables_by_name(select, request.ascending);
    if !tables.is_empty() {
        inputs.push(table_rows(tables, select.condition.clone(), request, scans));
    }
    for source in &select.sources {
        if let Source::Subquery(inner) = source {
            inputs.push(subquery_rows(
                inner,
                select.condition.as_ref(),
                request,
                scans,
            )?);
        }
    }
    Ok(match inputs.len() {
        1 => inputs.remove(0),
        _ => Box::new(Merge::new(inputs, request.ascending, &scans.budget)),
    })
}

/// The tables sorted and grouped by the name of their measurement.
pub fn tables_by_name(select: &Select, ascending: bool) -> Vec<Vec<Table>> {
    let mut tables: Vec<Table> = select
        .sources
        .iter()
        .filter_map(|source| match source {
            Source::Table(table) => Some(table.clone()),
            Source::Subquery(_) => None,
        })
        .collect();
    tables.sort_by(|a, b| a.name.measurement.cmp(&b.name.measurement));
    if !ascending {
        tables.reverse();
    }
    let mut groups: Vec<Vec<Table>> = Vec::new();
    for table in tables {
        match groups.last_mut() {
            Some(group) if group[0].name.measurement == table.name.measurement => group.push(table),
            _ => groups.push(vec![table]),
        }
    }
    groups
}

/// Reads one measurement after another. Each scan starts when the previous one has been read.
fn table_rows<'a>(
    tables: Vec<Vec<Table>>,
    condition: Option<Expr>,
    request: &Request,
    scans: &ScanContext<'a>,
) -> Blocks<'a> {
    let scans = scans.clone();
    let request = request.clone();
    let open = move |group: Vec<Table>| -> Blocks<'a> {
        let mut inputs: Vec<Blocks<'a>> = Vec::new();
        for table in &group {
            match one_table(table, condition.as_ref(), &request, &scans) {
                Ok(Some(blocks)) => inputs.push(blocks),
                Ok(None) => {}
                Err(error) => inputs.push(Box::new(std::iter::once(Err(error)))),
            }
        }
        if inputs.len() == 1 {
            inputs.remove(0)
        } else {
            Box::new(Merge::new(inputs, request.ascending, &scans.budget))
        }
    };
    Box::new(tables.into_iter().flat_map(open))
}

/// The field to read from a table for a requested type. The values may still need a cast: floats, for example, are
/// always read as floats.
pub fn readable(table: &Table, name: &str, wanted: DataType) -> Option<FieldRef> {
    let stored = table.info.field_type(name)?;
    let numeric = |t| matches!(t, DataType::Float | DataType::Integer | DataType::Unsigned);
    let stored_type = column_type(stored);
    let field_type = match wanted {
        DataType::AnyField => stored,
        _ if stored_type == wanted => stored,
        DataType::Integer | DataType::Unsigned if stored_type == DataType::Float => stored,
        DataType::Float if numeric(stored_type) => FieldType::Float,
        DataType::Integer if numeric(stored_type) => FieldType::Integer,
        DataType::Unsigned if numeric(stored_type) => FieldType::Unsigned,
        DataType::String if table.info.has_also(name, wanted) => FieldType::String,
        DataType::Boolean if table.info.has_also(name, wanted) => FieldType::Boolean,
        _ => return None,
    };
    Some(FieldRef {
        name: name.to_owned(),
        field_type,
    })
}

/// The origin of a requested column.
enum Origin {
    Scanned(usize),
    Dimension(usize),
    Missing,
}

fn one_table<'a>(
    table: &Table,
    condition: Option<&Expr>,
    request: &Request,
    scans: &ScanContext<'a>,
) -> Result<Option<Blocks<'a>>, QueryError> {
    let filter = match for_table(condition, &table.info)? {
        Filter::Nothing => return Ok(None),
        Filter::All => None,
        Filter::Where(expr) => Some(expr),
    };
    let (mut fields, mut tags) = (DistinctList::default(), Vec::<String>::new());
    for want in &request.wants {
        match want.data_type {
            Some(DataType::Tag) if !want.hidden && !tags.contains(&want.name) => {
                tags.push(want.name.clone())
            }
            Some(DataType::Tag) | None => {}
            Some(wanted) => {
                if let Some(field) = readable(table, &want.name, wanted) {
                    fields.insert(field);
                }
            }
        }
    }
    if fields.is_empty() {
        return Ok(None);
    }
    let origins = origins_of(table, request, &fields, &tags);
    let best = request.best.and_then(|best| {
        let want = request.wants.get(best.field)?;
        let field = readable(table, &want.name, want.data_type?)?;
        // After a cast, further values may equal the best.
        let is_as_wanted = Some(column_type(field.field_type)) == want.data_type;
        let field = fields.position(&field)?;
        is_as_wanted.then_some(Best { field, ..best })
    });
    let types: Vec<Option<DataType>> = request.wants.iter().map(|want| want.data_type).collect();
    let scan = Scan {
        table: table.name.clone(),
        time: request.time,
        filter,
        dimensions: request.dimensions.clone(),
        descending: !request.ascending,
        output: Output::Rows {
            fields: fields.into_vec(),
            tags,
            limit: request.limit,
            best,
        },
    };
    let blocks = scanned(&scan, scans)?;
    Ok(Some(Box::new(blocks.map(move |block| {
        let block = block?;
        let columns = columns_of(&block, &origins, &types)?;
        Ok(Block { columns, ..block })
    }))))
}

/// The origin of each requested column.
fn origins_of(
    table: &Table,
    request: &Request,
    fields: &DistinctList<FieldRef>,
    tags: &[String],
) -> Vec<Origin> {
    let origin_of = |want: &Want| match want.data_type {
        Some(DataType::Tag) => {
            if let Some(place) = request.dimensions.iter().position(|d| *d == want.name) {
                return Origin::Dimension(place);
            }
            let place = tags.iter().position(|tag| *tag == want.name);
            place.map_or(Origin::Missing, |place| {
                Origin::Scanned(fields.len() + place)
            })
        }
        None => Origin::Missing,
        Some(wanted) => readable(table, &want.name, wanted)
            .and_then(|field| fields.position(&field))
            .map_or(Origin::Missing, Origin::Scanned),
    };
    request.wants.iter().map(origin_of).collect()
}

/// The requested columns of a block, converted to their types.
fn columns_of(
    block: &Block,
    origins: &[Origin],
    types: &[Option<DataType>],
) -> Result<Vec<Column>, QueryError> {
    let column_of = |(origin, data_type): (&Origin, &Option<DataType>)| match origin {
        Origin::Scanned(place) if *data_type == Some(DataType::Tag) => {
            block.columns.get(*place).map(without_empty)
        }
        Origin::Scanned(place) => {
            let column = block.columns.get(*place);
            column.map(|column| match (column, data_type) {
                (Column::Float(_), Some(wanted)) => column.cast(*wanted),
                _ => column.clone(),
            })
        }
        Origin::Dimension(place) => {
            let value = block.key.values.get(*place);
            value.map(|value| tag_column(value, block.len()))
        }
        Origin::Missing => Some(Column::nulls(*data_type, block.len())),
    };
    let columns = origins.iter().zip(types).map(column_of);
    let columns = columns.collect::<Option<Vec<Column>>>();
    columns.ok_or_else(|| QueryError::Internal("scan reader returned too few columns".to_owned()))
}

/// A tag column with the same value in all rows.
pub fn tag_column(value: &str, len: usize) -> Column {
    match value {
        "" => Column::nulls(Some(DataType::Tag), len),
        value => Column::repeated(&Value::String(value.to_owned()), len),
    }
}

/// Replaces empty strings by null: a missing tag compares as an empty string but is printed as null.
fn without_empty(column: &Column) -> Column {
    match column {
        Column::String(array) if array.iter().any(|text| text == Some("")) => {
            let texts = array
                .iter()
                .map(|text| text.filter(|text| !text.is_empty()));
            Column::String(texts.collect())
        }
        other => other.clone(),
    }
}

/// Runs a scan. The blocks have the columns after `time`. The groups of a descending scan are returned in descending
/// order.
pub fn scanned<'a>(scan: &Scan, scans: &ScanContext<'a>) -> Result<Blocks<'a>, QueryError> {
    if scan.time.min > scan.time.max {
        return Ok(Box::new(std::iter::empty()));
    }
    let batches: Batches = scans.reader.scan(scan, scans.context)?;
    let measurement = scan.table.measurement.clone();
    let dimensions = scan.dimensions.len();
    let context = scans.context;
    let blocks: Blocks<'a> = Box::new(batches.flat_map(move |batch| {
        let blocks = context
            .check()
            .and(batch)
            .and_then(|batch| split(&batch, &measurement, dimensions));
        match blocks {
            Ok(blocks) => blocks.into_iter().map(Ok).collect::<Vec<_>>(),
            Err(error) => vec![Err(error)],
        }
    }));
    if scan.descending && dimensions > 0 {
        return Ok(reverse_groups(blocks, &scans.budget));
    }
    Ok(blocks)
}

/// Splits a batch where its group changes.
fn split(
    batch: &RecordBatch,
    measurement: &str,
    dimensions: usize,
) -> Result<Vec<Block>, QueryError> {
    let malformed = |what: &str| QueryError::Internal(format!("scan reader returned {what}"));
    if batch.num_columns() <= dimensions {
        return Err(malformed("too few columns"));
    }
    let keys: Vec<&StringArray> = batch.columns()[..dimensions]
        .iter()
        .map(|column| column.as_string_opt::<i32>())
        .collect::<Option<_>>()
        .ok_or_else(|| malformed("a non-string dimension column"))?;
    let times = batch
        .column(dimensions)
        .as_primitive_opt::<Int64Type>()
        .ok_or_else(|| malformed("a non-integer time column"))?
        .values()
        .clone();
    let columns: Vec<Column> = batch.columns()[dimensions + 1..]
        .iter()
        .map(Column::from_array)
        .collect::<Result<_, _>>()?;
    let rows = batch.num_rows();
    let same = |a: usize, b: usize| keys.iter().all(|key| key.value(a) == key.value(b));
    let mut blocks = Vec::new();
    let mut start = 0;
    while start < rows {
        let end = end_of_run(start, rows, &same);
        let key = GroupKey {
            name: measurement.to_owned(),
            values: keys.iter().map(|key| key.value(start).to_owned()).collect(),
        };
        blocks.push(Block {
            key: Arc::new(key),
            times: times.slice(start, end - start),
            columns: columns
                .iter()
                .map(|c| c.slice(start, end - start))
                .collect(),
        });
        start = end;
    }
    Ok(blocks)
}

/// Finds the end of a group's rows with an exponential search, because they are adjacent.
fn end_of_run(start: usize, rows: usize, same: &impl Fn(usize, usize) -> bool) -> usize {
    let (mut known, mut step) = (start, 1);
    while known + step < rows && same(start, known + step) {
        known += step;
        step *= 2;
    }
    let mut beyond = (known + step).min(rows);
    while known + 1 < beyond {
        let middle = known + (beyond - known) / 2;
        if same(start, middle) {
            known = middle;
        } else {
            beyond = middle;
        }
    }
    known + 1
}
