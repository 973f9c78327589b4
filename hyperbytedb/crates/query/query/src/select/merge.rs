//! Joins the values of a group's functions by time.

use std::cmp::Ordering;

use arrow_array::UInt64Array;

use crate::blocks::GroupSeries;
use crate::blocks::apply_direction;
use crate::error::QueryError;
use crate::expression::column::Column;

/// Returns one row for each time at which any function has a value. Functions without a value at that time are null.
/// The columns are the functions' values, followed by the auxiliary columns if there is only one function.
pub(super) fn join_by_time(
    mut series: Vec<GroupSeries>,
    ascending: bool,
) -> Result<(Vec<i64>, Vec<Column>), QueryError> {
    if series.len() == 1 {
        let only = series.remove(0);
        let mut columns = vec![only.values];
        columns.extend(only.aux);
        return Ok((only.times, columns));
    }

    if series.windows(2).all(|pair| pair[0].times == pair[1].times) {
        let times = series.first().map(|s| s.times.clone()).unwrap_or_default();
        let columns = series.into_iter().map(|input| input.values).collect();
        return Ok((times, columns));
    }

    let mut cursors = vec![0; series.len()];
    let mut rows: Vec<Vec<Option<u64>>> = vec![Vec::new(); series.len()];
    let mut times = Vec::new();
    loop {
        let heads = series
            .iter()
            .zip(&cursors)
            .filter_map(|(s, cursor)| s.times.get(*cursor));
        let next = heads.copied().reduce(|a, b| {
            if apply_direction(b.cmp(&a), ascending) == Ordering::Less {
                b
            } else {
                a
            }
        });
        let Some(time) = next else { break };

        times.push(time);
        for ((input, cursor), rows) in series.iter().zip(&mut cursors).zip(&mut rows) {
            if input.times.get(*cursor) == Some(&time) {
                rows.push(Some(*cursor as u64));
                *cursor += 1;
            } else {
                rows.push(None);
            }
        }
    }

    let columns = series
        .iter()
        .zip(rows)
        .map(|(input, rows)| input.values.take(&UInt64Array::from(rows)))
        .collect::<Result<_, _>>()?;
    Ok((times, columns))
}
