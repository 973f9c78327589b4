//! Turns the values of each group's functions into result rows.

use influxql::ast::{DataType, Fill};

use super::call::{CallNode, GroupStream, GroupValues};
use super::fill::{fill_nulls, filled_text_bytes};
use super::merge::TimeJoin;
use crate::blocks::{Block, BlockStream, slice_blocks};
use crate::error::QueryError;
use crate::expression::Expression;
use crate::expression::column::Column;
use crate::memory_budget::{MemoryBudget, Reservation};
use crate::slices::CELL_BYTES;

/// Joins the functions of a select list.
pub(super) struct RowAssembler {
    pub nodes: Vec<CallNode>,
    /// The types of the functions, followed by those of the auxiliary columns.
    pub types: Vec<Option<DataType>>,
    /// The indices of the auxiliary columns that are written as tags.
    pub written_tags: Vec<usize>,
    pub limit: u64,
    pub offset: u64,
    pub fill: Fill,
    pub ascending: bool,
    pub budget: MemoryBudget,
}

impl RowAssembler {
    /// Returns blocks with a column for each of `fields`, and for each written tag. The functions of a group are held as
    /// a whole, and the fields are computed from them slice by slice.
    pub fn into_blocks(
        self,
        mut groups: GroupStream<'_>,
        fields: Vec<Expression>,
    ) -> BlockStream<'_> {
        let budget = self.budget.clone();
        let tag_count = self.written_tags.len();
        let mut memory = budget.result_reservation();
        let joined = std::iter::from_fn(move || {
            loop {
                // The previous group has been returned.
                memory.shrink(memory.bytes());
                let block = groups
                    .next()?
                    .and_then(|group| self.assemble_rows(group, &mut memory));
                if let Some(block) = block.transpose() {
                    return Some(block);
                }
            }
        });

        let field_bytes = fields.len() * CELL_BYTES;
        let slices = slice_blocks(Box::new(joined), &budget, move |_| field_bytes);
        let scan_budget = budget.scan_budget();
        Box::new(slices.map(move |block| {
            let block = block?;
            let (inputs, tags) = block.columns.split_at(block.columns.len() - tag_count);
            let columns = fields
                .iter()
                .map(|field| field.evaluate(inputs, block.len(), &scan_budget))
                .chain(tags.iter().cloned().map(Ok))
                .collect::<Result<_, _>>()?;
            Ok(Block { columns, ..block })
        }))
    }

    /// The filled columns of a group, followed by its written tags; `None` if it has no rows.
    fn assemble_rows(
        &self,
        group: GroupValues,
        memory: &mut Reservation,
    ) -> Result<Option<Block>, QueryError> {
        let (offset, limit) = self.offset_and_limit();
        let mut join = TimeJoin::default();
        let mut types = self.types.clone();
        let mut aux = Vec::new();
        for (node, data_type) in self.nodes.iter().zip(&mut types) {
            let mut series = node
                .evaluate(&group.leaves, offset.saturating_add(limit), &self.budget)?
                .page(offset, limit)?;
            // A group may lack most functions of a wildcard. Untyped nulls take no memory.
            if series.times.is_empty() {
                *data_type = series.values.data_type().or(*data_type);
                series.values = Column::Null(0);
            }

            memory.grow(series.values.bytes() + join.push(series.times, series.values))?;
            if self.nodes.len() == 1 {
                aux = series.aux;
            }
        }
        drop(group.leaves);

        let (times, mut columns) = join.finish(self.ascending, memory)?;
        if times.is_empty() {
            return Ok(None);
        }
        memory.grow(aux.iter().map(Column::bytes).sum())?;

        // `fill()` does not apply to tags that a point lacks.
        let tags: Vec<Column> = self
            .written_tags
            .iter()
            .map(|index| aux[*index].clone())
            .collect();
        columns.extend(aux);
        self.fill_columns(&mut columns, &types, memory)?;
        columns.extend(tags);

        Ok(Some(Block {
            key: group.key,
            times: times.into(),
            columns,
        }))
    }

    fn fill_columns(
        &self,
        columns: &mut [Column],
        types: &[Option<DataType>],
        memory: &mut Reservation,
    ) -> Result<(), QueryError> {
        // The columns without any value share one for each type.
        let mut shared: Vec<(DataType, Column)> = Vec::new();
        for (index, column) in columns.iter_mut().enumerate() {
            match (&*column, types.get(index).copied().flatten()) {
                // InfluxDB does not fill in a number where the column's type is unknown.
                (Column::Null(_), None) => {}
                (&Column::Null(len), Some(data_type)) => {
                    if let Some((_, filled)) = shared.iter().find(|(other, _)| *other == data_type)
                    {
                        *column = filled.clone();
                        continue;
                    }
                    *column =
                        fill_nulls(Column::nulls(Some(data_type), len), self.fill, &self.budget)?;
                    memory.grow(column.bytes())?;
                    shared.push((data_type, column.clone()));
                }
                _ if column.null_count() == 0 => {}
                _ => {
                    let text_bytes = filled_text_bytes(column, self.fill);
                    memory.grow(text_bytes)?;
                    memory.shrink(text_bytes + column.bytes());

                    *column = fill_nulls(column.clone(), self.fill, &self.budget)?;
                    memory.grow(column.bytes())?;
                }
            }
        }
        Ok(())
    }

    /// The number of rows to skip and the maximum number of rows to return, for each function.
    fn offset_and_limit(&self) -> (usize, usize) {
        let to_usize = |count: u64| usize::try_from(count).unwrap_or(usize::MAX);
        match self.limit {
            0 => (to_usize(self.offset), usize::MAX),
            limit => (to_usize(self.offset), to_usize(limit)),
        }
    }
}
