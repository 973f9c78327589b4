//! Executes a `SELECT` without series functions: its rows are streamed block by block.

use std::sync::Arc;

use influxql::ast::{DataType, Expr, Fill};

use super::fill::{fill_nulls, replace_nulls};
use super::source::{self, RowRequest, ScanContext};
use super::{SelectScope, intersect_time, references};
use crate::blocks::{Block, BlockStream, GroupKey, slice_blocks};
use crate::error::QueryError;
use crate::expression::Expression;
use crate::expression::column::Column;
use crate::expression::value::Value;
use crate::memory_budget::MemoryBudget;
use crate::plan::{PlanSource, SelectPlan};
use crate::slices::CELL_BYTES;

pub(super) fn run_raw<'a>(
    select: &SelectPlan,
    scope: &SelectScope,
    scans: &ScanContext<'a>,
) -> Result<BlockStream<'a>, QueryError> {
    let expressions: Vec<Expr> = select.fields.iter().map(|item| item.expr.clone()).collect();
    let requested_columns = references(&expressions, false);
    if requested_columns
        .iter()
        .all(|column| column.data_type.is_none())
    {
        return Ok(Box::new(std::iter::empty()));
    }

    let from_unsigned: Vec<bool> = requested_columns
        .iter()
        .map(|column| select.is_input_from_unsigned(&column.name, column.data_type))
        .collect();
    let outputs: Vec<Expression> = expressions
        .iter()
        .map(|expr| {
            Expression::compile_select(expr, &from_unsigned, &mut |name, cast| {
                requested_columns.find(name, |column| column.data_type == cast)
            })
        })
        .collect::<Result<_, _>>()?;

    let tables_only = select
        .sources
        .iter()
        .all(|source| matches!(source, PlanSource::Table(_)));
    let max_rows = match select.limit {
        0 => None,
        limit => Some(limit.saturating_add(select.offset)),
    };
    let types: Vec<Option<DataType>> = requested_columns
        .iter()
        .map(|column| column.data_type)
        .collect();
    // These rows are only passed on, so a subquery must keep as many for them as it would for the outer statement.
    // Under a limit or an offset, though, the earlier rows would take the places of later ones.
    let kept_times = match scope.outer_time {
        Some(outer) if select.limit == 0 && select.offset == 0 => {
            intersect_time(select, outer, scans.context)
        }
        _ => scope.time,
    };
    let request = RowRequest {
        columns: requested_columns.into_vec(),
        dimensions: scope.dimensions.clone(),
        time: scope.time,
        kept_times,
        ascending: scope.ascending,
        limit: if tables_only { max_rows } else { None },
        interval: scope.interval,
        allow_mixed_types: true,
        sorted_by_time: false,
        top_n: None,
        end_rows: None,
    };
    let input = source::read_rows(select, &request, scans)?;
    let input = slice_for_outputs(input, outputs.len(), scope.fill, &scans.budget);

    let mut limit = GroupLimit::new(select.limit, select.offset);
    let mut filler = NullFiller::new(scope.fill, types);
    let budget = scans.budget.clone();
    let scan_budget = budget.scan_budget();
    Ok(Box::new(input.filter_map(move |block| {
        let block = block.and_then(|block| {
            let Some(block) = limit.apply(&block) else {
                return Ok(None);
            };
            let columns = filler.apply(&block, &budget)?;
            let columns = outputs
                .iter()
                .map(|output| output.evaluate(&columns, block.len(), &scan_budget))
                .collect::<Result<_, _>>()?;
            Ok(Some(Block { columns, ..block }))
        });
        block.transpose()
    })))
}

/// Cuts blocks whose nulls will be filled, and from which `output_count` columns will be computed.
fn slice_for_outputs<'a>(
    blocks: BlockStream<'a>,
    output_count: usize,
    fill: Fill,
    budget: &MemoryBudget,
) -> BlockStream<'a> {
    // The length of each column's last text, which the next block may repeat.
    let mut last_text_bytes: Vec<usize> = Vec::new();
    slice_blocks(blocks, budget, move |block| {
        let mut added_bytes = output_count * CELL_BYTES;
        if fill != Fill::Previous {
            return added_bytes;
        }

        last_text_bytes.resize(block.columns.len(), 0);
        for (column, last) in block.columns.iter().zip(&mut last_text_bytes) {
            let mut longest = *last;
            for text in (0..block.len()).filter_map(|row| column.text(row)) {
                *last = text.len();
                longest = longest.max(text.len());
            }
            added_bytes += longest;
        }
        added_bytes
    })
}

/// Applies `LIMIT` and `OFFSET` to each group.
struct GroupLimit {
    limit: u64,
    offset: u64,
    key: Option<Arc<GroupKey>>,
    rows_seen: u64,
}

impl GroupLimit {
    fn new(limit: u64, offset: u64) -> GroupLimit {
        GroupLimit {
            limit: if limit == 0 { u64::MAX } else { limit },
            offset,
            key: None,
            rows_seen: 0,
        }
    }

    fn apply(&mut self, block: &Block) -> Option<Block> {
        if self.key.as_ref() != Some(&block.key) {
            self.key = Some(Arc::clone(&block.key));
            self.rows_seen = 0;
        }
        let rows = block.len() as u64;
        let start = self.offset.saturating_sub(self.rows_seen).min(rows);
        let end = self.offset.saturating_add(self.limit);
        let slice_end = end.saturating_sub(self.rows_seen).min(rows);
        self.rows_seen += rows;
        if start >= slice_end {
            return None;
        }
        let to_usize = |row: u64| usize::try_from(row).unwrap_or(usize::MAX);
        Some(block.slice(to_usize(start), to_usize(slice_end - start)))
    }
}

/// Applies `fill(n)` and `fill(previous)` to the missing fields of rows.
struct NullFiller {
    fill: Fill,
    types: Vec<Option<DataType>>,
    key: Option<Arc<GroupKey>>,
    last_values: Vec<Value>,
}

impl NullFiller {
    fn new(fill: Fill, types: Vec<Option<DataType>>) -> NullFiller {
        NullFiller {
            fill,
            last_values: vec![Value::Null; types.len()],
            types,
            key: None,
        }
    }

    fn apply(&mut self, block: &Block, budget: &MemoryBudget) -> Result<Vec<Column>, QueryError> {
        if matches!(self.fill, Fill::Null | Fill::None | Fill::Linear) {
            return Ok(block.columns.clone());
        }
        if self.key.as_ref() != Some(&block.key) {
            self.key = Some(Arc::clone(&block.key));
            self.last_values = vec![Value::Null; self.types.len()];
        }
        let columns = block
            .columns
            .iter()
            .map(|column| fill_nulls(column.clone(), self.fill, budget))
            .collect::<Result<Vec<_>, _>>()?;
        if self.fill != Fill::Previous {
            return Ok(columns);
        }
        let columns: Vec<Column> = columns
            .iter()
            .zip(&self.last_values)
            .map(|(column, last)| replace_nulls(column, last))
            .collect();
        for (last, column) in self.last_values.iter_mut().zip(&columns) {
            if let Some(row) = column.len().checked_sub(1) {
                *last = column.value(row);
            }
        }
        Ok(columns)
    }
}
