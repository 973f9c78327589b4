//! Orders the series of buffered rows, which decides between rows with equal times.

use std::collections::HashMap;

use arrow_array::{ArrayRef, StringArray, UInt32Array};
use arrow_select::take::take;
use storage::{ReadView, SeriesId, SeriesIndex};

use super::UnitRows;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::expression::column::arrow_error;
use crate::memory_budget::Reservation;
use crate::scan::{Scan, ScanOutput};

/// The bytes that a series needs in addition to its tags.
const SERIES_BYTES: usize = 24;

/// Ranks the series in a set of units by their tag values, then by their series keys.
pub struct SeriesRanks {
    pub by_series: HashMap<SeriesId, u32>,
    /// The values of each requested tag by rank; '' if a series lacks the tag.
    pub tags: Vec<ArrayRef>,
    /// The text columns that break ties between rows with equal times, before the series rank is used.
    pub text_columns: Vec<usize>,
    _memory: Reservation,
}

impl SeriesRanks {
    pub(super) fn new(
        buffers: &[UnitRows],
        view: &ReadView,
        scan: &Scan,
        tags: &[String],
        context: &QueryContext,
    ) -> Result<Self, QueryError> {
        let text_indices = scan.output.leading_text_columns();
        let (leading_tags, text_columns) = match leading_tags(&scan.output, &text_indices) {
            Some(tags) => (tags, Vec::new()),
            None => (Vec::new(), text_indices),
        };
        let series_runs = buffers
            .iter()
            .flat_map(|rows| rows.series.chunk_by(|a, b| a == b));
        let mut series: Vec<SeriesId> = series_runs.map(|run| run[0]).collect();
        series.sort_unstable();
        series.dedup();
        let mut memory = Reservation::new(context);
        memory.grow(series.len() * SERIES_BYTES)?;
        let (values, order) = view.table.with_series(|index| {
            let values = tag_values(index, &series, tags, &mut memory)?;
            let order = sort_series(index, &series, &leading_tags, &values);
            Ok::<_, QueryError>((values, order))
        })?;
        let ranked = order.iter().map(|position| series[*position as usize]);
        let by_series = ranked.zip(0..).collect();
        let order = UInt32Array::from(order);
        let by_rank = |tag: StringArray| take(&tag, &order, None).map_err(|e| arrow_error(&e));
        Ok(Self {
            by_series,
            tags: values.into_iter().map(by_rank).collect::<Result<_, _>>()?,
            text_columns,
            _memory: memory,
        })
    }
}

/// For each tag, the value of each series.
fn tag_values(
    index: &SeriesIndex,
    series: &[SeriesId],
    tags: &[String],
    memory: &mut Reservation,
) -> Result<Vec<StringArray>, QueryError> {
    let values = |tag: &String| {
        let values = StringArray::from_iter_values(series.iter().map(|id| index.tag(*id, tag)));
        memory.grow(values.value_data().len() + size_of_val(values.value_offsets()))?;
        Ok(values)
    };
    tags.iter().map(values).collect()
}

/// The positions of `series`, sorted by their `values` at `leading_tags`, then by their keys.
fn sort_series(
    index: &SeriesIndex,
    series: &[SeriesId],
    leading_tags: &[usize],
    values: &[StringArray],
) -> Vec<u32> {
    let mut order: Vec<u32> = (0..).take(series.len()).collect();
    order.sort_unstable_by(|a, b| {
        let a = *a as usize;
        let b = *b as usize;
        let compare = |tag: &usize| values[*tag].value(a).cmp(values[*tag].value(b));
        let by_tags = leading_tags.iter().map(compare).find(|order| order.is_ne());
        by_tags.unwrap_or_else(|| index.key(series[a]).cmp(index.key(series[b])))
    });
    order
}

/// Returns the leading text columns as indices among the tags, or `None` if one of them is a field. If all are tags,
/// ties between rows can be broken by ordering the series once.
fn leading_tags(output: &ScanOutput, text_indices: &[usize]) -> Option<Vec<usize>> {
    let ScanOutput::Rows { fields, .. } = output else {
        return None;
    };
    let tag = |index: &usize| index.checked_sub(fields.len());
    text_indices.iter().map(tag).collect()
}
