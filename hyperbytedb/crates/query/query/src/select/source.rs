//! Reads the rows of a statement's sources.

use std::collections::BTreeMap;
use std::sync::Arc;

use influxql::Interval;
use influxql::ast::{DataType, Expr};
use storage::SeriesFilter;

use super::batches::into_blocks;
use super::subquery_rows;
use crate::blocks::{Block, BlockMerger, BlockStream, slice_blocks};
use crate::context::QueryContext;
use crate::distinct::{DistinctList, Named};
use crate::error::QueryError;
use crate::expression::column::Column;
use crate::expression::column_type;
use crate::expression::value::Value;
use crate::memory_budget::MemoryBudget;
use crate::plan::filter::{TableFilter, for_table};
use crate::plan::predicate;
use crate::plan::{PlanSource, SelectPlan, SourceTable};
use crate::scan::{
    Condition, EndRows, FieldRef, FieldType, Predicate, Scan, ScanOutput, TimeSpan, TopN,
};
use crate::select::StatementReader;
use crate::slices::CELL_BYTES;

/// The context that all steps of a statement share.
#[derive(Clone)]
pub struct ScanContext<'a> {
    pub reader: StatementReader<'a>,
    pub context: &'a QueryContext,
    pub budget: MemoryBudget,
    /// By measurement, the series to which `SLIMIT` and `SOFFSET` restrict all scans.
    pub series_filters: Arc<BTreeMap<String, SeriesFilter>>,
}

/// A column requested from every source.
#[derive(Debug, Clone, PartialEq)]
pub struct ColumnRequest {
    pub name: String,
    /// `None` if no source has the column.
    pub data_type: Option<DataType>,
    /// True for a tag that only partitions values. Subqueries must group by it, and no column of theirs stands for it.
    pub hidden: bool,
}

impl Named for ColumnRequest {
    fn name(&self) -> &str {
        &self.name
    }
}

impl ColumnRequest {
    /// A tag that the result does not show.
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
pub struct RowRequest {
    pub columns: Vec<ColumnRequest>,
    /// The keys to group by, sorted.
    pub dimensions: Vec<String>,
    pub time: TimeSpan,
    /// The times at which a subquery's transformation of raw points keeps its results. They include `time`.
    pub kept_times: TimeSpan,
    pub ascending: bool,
    /// The maximum number of rows of each group.
    pub limit: Option<u64>,
    /// The `GROUP BY time` interval for a subquery that has none of its own.
    pub interval: Option<Interval>,
    /// If true, values that cannot be converted to the requested type are kept. Raw queries allow this, so one of their
    /// columns may mix several types.
    pub allow_mixed_types: bool,
    /// True if the rows of each group must be sorted by time even if a subquery orders them otherwise.
    pub sorted_by_time: bool,
    /// If set, tables may omit rows that are not in the top or bottom N. Its `field` is an index into `columns`.
    pub top_n: Option<TopN>,
    /// If set, tables may omit all other rows. Its `field` is an index into `columns`.
    pub end_rows: Option<EndRows>,
}

/// The rows of all sources of a statement that match its condition.
pub fn read_rows<'a>(
    select: &SelectPlan,
    request: &RowRequest,
    scans: &ScanContext<'a>,
) -> Result<BlockStream<'a>, QueryError> {
    let mut inputs = Vec::new();
    let tables = tables_by_name(select, request.ascending);
    if !tables.is_empty() {
        inputs.push(table_rows(tables, select.condition.clone(), request, scans));
    }
    for source in &select.sources {
        if let PlanSource::Subquery(inner) = source {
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
        _ => Box::new(BlockMerger::new(inputs, request.ascending, &scans.budget)),
    })
}

/// The tables sorted and grouped by the name of their measurement.
pub fn tables_by_name(select: &SelectPlan, ascending: bool) -> Vec<Vec<SourceTable>> {
    let mut tables: Vec<SourceTable> = select
        .sources
        .iter()
        .filter_map(|source| match source {
            PlanSource::Table(table) => Some(table.clone()),
            PlanSource::Subquery(_) => None,
        })
        .collect();
    tables.sort_by(|a, b| a.name.measurement.cmp(&b.name.measurement));
    if !ascending {
        tables.reverse();
    }
    let mut groups: Vec<Vec<SourceTable>> = Vec::new();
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
    tables: Vec<Vec<SourceTable>>,
    condition: Option<Expr>,
    request: &RowRequest,
    scans: &ScanContext<'a>,
) -> BlockStream<'a> {
    let scans = scans.clone();
    let request = request.clone();
    let scan_measurement = move |group: Vec<SourceTable>| -> BlockStream<'a> {
        let mut inputs: Vec<BlockStream<'a>> = Vec::new();
        for table in &group {
            match scan_table(table, condition.as_ref(), &request, &scans) {
                Ok(Some(blocks)) => inputs.push(blocks),
                Ok(None) => {}
                Err(error) => inputs.push(Box::new(std::iter::once(Err(error)))),
            }
        }
        if inputs.len() == 1 {
            inputs.remove(0)
        } else {
            Box::new(BlockMerger::new(inputs, request.ascending, &scans.budget))
        }
    };
    Box::new(tables.into_iter().flat_map(scan_measurement))
}

/// Chooses the field to read from a table for a requested type. The caller may still have to cast the values. For
/// example, a float field is read as a float even if an integer is requested.
pub fn readable_field(
    table: &SourceTable,
    name: &str,
    requested_type: DataType,
) -> Option<FieldRef> {
    let stored_field_type = table.info.field_type(name)?;
    let is_numeric = |t| matches!(t, DataType::Float | DataType::Integer | DataType::Unsigned);
    let stored_type = column_type(stored_field_type);
    let field_type = match requested_type {
        DataType::AnyField => stored_field_type,
        _ if stored_type == requested_type => stored_field_type,
        DataType::Integer | DataType::Unsigned if stored_type == DataType::Float => {
            stored_field_type
        }
        DataType::Float if is_numeric(stored_type) => FieldType::Float,
        DataType::Integer if table.info.has_other_type(name, requested_type) => FieldType::Integer,
        DataType::Unsigned if table.info.has_other_type(name, requested_type) => {
            FieldType::Unsigned
        }
        // Readers convert only to floats.
        DataType::Integer | DataType::Unsigned if is_numeric(stored_type) => stored_field_type,
        DataType::String if table.info.has_other_type(name, requested_type) => FieldType::String,
        DataType::Boolean if table.info.has_other_type(name, requested_type) => FieldType::Boolean,
        _ => return None,
    };
    Some(FieldRef {
        name: name.to_owned(),
        field_type,
    })
}

/// The origin of a requested column.
enum ColumnOrigin {
    Scanned(usize),
    Dimension(usize),
    Missing,
}

fn scan_table<'a>(
    table: &SourceTable,
    condition: Option<&Expr>,
    request: &RowRequest,
    scans: &ScanContext<'a>,
) -> Result<Option<BlockStream<'a>>, QueryError> {
    let filter = match for_table(condition, table)? {
        TableFilter::MatchNone => return Ok(None),
        TableFilter::MatchAll => None,
        TableFilter::Where(expr) => Some(predicate::translate(expr)?),
    };

    let mut fields = DistinctList::default();
    let mut tags = DistinctList::default();
    for column in &request.columns {
        match column.data_type {
            Some(DataType::Tag) if !column.hidden || table.info.has_tag(&column.name) => {
                tags.insert(column.name.clone());
            }
            Some(DataType::Tag) | None => {}
            Some(requested_type) => {
                if let Some(field) = readable_field(table, &column.name, requested_type) {
                    fields.insert(field);
                }
            }
        }
    }
    if fields.is_empty() {
        return Ok(None);
    }

    let origins = column_origins(table, request, &fields, &tags);
    let top_n = request.top_n.and_then(|top_n| {
        let column = request.columns.get(top_n.field)?;
        let field = readable_field(table, &column.name, column.data_type?)?;
        // A cast may create new ties with the top value.
        let needs_no_cast = Some(column_type(field.field_type)) == column.data_type;
        let field = fields.position(&field)?;
        needs_no_cast.then_some(TopN { field, ..top_n })
    });
    let end_rows = request.end_rows.and_then(|rows| match origins[rows.field] {
        ColumnOrigin::Scanned(field) if field < fields.len() => Some(EndRows { field, ..rows }),
        _ => None,
    });

    let types: Vec<Option<DataType>> = request
        .columns
        .iter()
        .map(|column| column.data_type)
        .collect();
    let scan = Scan {
        table: table.name.clone(),
        time: request.time,
        filter,
        dimensions: request.dimensions.clone(),
        descending: !request.ascending,
        output: ScanOutput::Rows {
            fields: fields.into_vec(),
            tags: tags.into_vec(),
            limit: request.limit,
            top_n,
            end_rows,
        },
    };

    let blocks = slice_for_projection(run_scan(&scan, scans)?, origins.len(), &scans.budget);
    Ok(Some(Box::new(blocks.map(move |block| {
        let block = block?;
        let columns = project_columns(&block, &origins, &types)?;
        Ok(Block { columns, ..block })
    }))))
}

/// Cuts blocks that will become `column_count` columns, which may be nulls or repeat the tags of the group.
pub(super) fn slice_for_projection<'a>(
    blocks: BlockStream<'a>,
    column_count: usize,
    budget: &MemoryBudget,
) -> BlockStream<'a> {
    slice_blocks(blocks, budget, move |block| {
        column_count * CELL_BYTES + block.key.values.iter().map(String::len).sum::<usize>()
    })
}

/// The origin of each requested column.
fn column_origins(
    table: &SourceTable,
    request: &RowRequest,
    fields: &DistinctList<FieldRef>,
    tags: &DistinctList<String>,
) -> Vec<ColumnOrigin> {
    let find_origin = |column: &ColumnRequest| match column.data_type {
        Some(DataType::Tag) => {
            if let Some(index) = request.dimensions.iter().position(|d| *d == column.name) {
                return ColumnOrigin::Dimension(index);
            }
            let index = tags.position(&column.name);
            index.map_or(ColumnOrigin::Missing, |index| {
                ColumnOrigin::Scanned(fields.len() + index)
            })
        }
        None => ColumnOrigin::Missing,
        Some(requested_type) => readable_field(table, &column.name, requested_type)
            .and_then(|field| fields.position(&field))
            .map_or(ColumnOrigin::Missing, ColumnOrigin::Scanned),
    };
    request.columns.iter().map(find_origin).collect()
}

/// The requested columns of a block, converted to their types.
fn project_columns(
    block: &Block,
    origins: &[ColumnOrigin],
    types: &[Option<DataType>],
) -> Result<Vec<Column>, QueryError> {
    let project = |(origin, data_type): (&ColumnOrigin, &Option<DataType>)| match origin {
        ColumnOrigin::Scanned(index) if *data_type == Some(DataType::Tag) => {
            block.columns.get(*index).map(empty_to_null)
        }
        ColumnOrigin::Scanned(index) => {
            let column = block.columns.get(*index);
            column.map(|column| match (column, data_type) {
                (
                    Column::Float(_) | Column::Integer(_) | Column::Unsigned(_),
                    Some(requested_type),
                ) => column.cast(*requested_type),
                _ => column.clone(),
            })
        }
        ColumnOrigin::Dimension(index) => {
            let value = block.key.values.get(*index);
            value.map(|value| tag_column(value, block.len()))
        }
        ColumnOrigin::Missing => Some(Column::nulls(*data_type, block.len())),
    };
    let columns = origins.iter().zip(types).map(project);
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
fn empty_to_null(column: &Column) -> Column {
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

/// Runs a scan. The columns of each block are the scan's columns after `time`. A descending scan also returns its
/// groups in descending order.
pub fn run_scan<'a>(scan: &Scan, scans: &ScanContext<'a>) -> Result<BlockStream<'a>, QueryError> {
    if scan.time.is_empty() {
        return Ok(Box::new(std::iter::empty()));
    }

    let batches = match scans.series_filters.get(&scan.table.measurement) {
        Some(series) => scans
            .reader
            .scan(&restrict_scan(scan, series.clone()), scans.context)?,
        None => scans.reader.scan(scan, scans.context)?,
    };
    Ok(into_blocks(batches, scan, scans.context))
}

fn restrict_scan(scan: &Scan, series: SeriesFilter) -> Scan {
    let mut restricted = scan.clone();
    restricted.filter = Some(match restricted.filter {
        Some(filter) => filter.and_tags(series),
        None => Predicate::with_text(Condition::Tags(series), "the series within SLIMIT"),
    });
    restricted
}
