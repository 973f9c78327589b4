//! Condenses the parts of a merged table together, while further parts may still come between them.

use foldhash::HashSet;

use super::{Condenser, RunContext, concat_with_nulls};
use crate::error::Result;
use crate::functions::reducers::{Reduce, Reducer};
use crate::table::{Column, Table};
use crate::vector::{Row, Type, Vector};

/// The hidden column that tells which rows a condenser has kept.
const ROW_NUMBER: &str = "\0row";

/// What is still needed of each table. The condenser must be one that chooses rows.
pub(super) fn prune_tables(
    tables: Vec<Table>,
    condenser: &Condenser,
    run: RunContext<'_>,
) -> Result<Vec<Option<Table>>> {
    if tables.len() == 1 {
        return Ok(tables.into_iter().map(Some).collect());
    }

    let merged = concat_with_nulls(tables.clone(), run)?;
    let mut is_candidate = mark_candidates(merged, condenser, run)?.into_iter();
    let mut column_names = HashSet::default();
    let mut pruned = Vec::with_capacity(tables.len());
    for table in tables {
        let rows: Vec<Row> = (0..table.rows as Row)
            .zip(is_candidate.by_ref())
            .filter_map(|(row, is_candidate)| is_candidate.then_some(row))
            .collect();

        // Even without rows, the first table that has a column decides its place in the merged one.
        let earlier_columns = column_names.len();
        column_names.extend(table.columns.iter().map(|column| column.name.clone()));
        let is_needed =
            !rows.is_empty() || pruned.is_empty() || column_names.len() > earlier_columns;

        pruned.push(is_needed.then(|| table.select(&rows)).transpose()?);
    }
    Ok(pruned)
}

/// Whether each row could still be chosen, or decide which one is.
fn mark_candidates(
    mut table: Table,
    condenser: &Condenser,
    run: RunContext<'_>,
) -> Result<Vec<bool>> {
    let numbers: Vec<i64> = (0..table.rows as i64).collect();
    table.put(Column::new(
        ROW_NUMBER,
        Vector::new(Type::Int, numbers, None)?,
    ));

    // A NaN wins if it leads. So the leading value must stay, since a NaN may yet come between it and the winner.
    let leaders = match condenser {
        Condenser::Reduce(
            Reduce {
                reducer: Reducer::Min | Reducer::Max | Reducer::Spread,
                column,
                ..
            },
            spans,
        ) => {
            let first = Reduce::new(Reducer::First, column.clone());
            Some(Condenser::Reduce(first, *spans))
        }
        _ => None,
    };

    let mut is_candidate = vec![false; table.rows];
    for condenser in leaders.iter().chain([condenser]) {
        let kept = condenser.apply(table.clone(), run)?;
        for &number in kept.column(ROW_NUMBER)?.values.ints(kept.rows).iter() {
            is_candidate[number as usize] = true;
        }
    }
    Ok(is_candidate)
}
