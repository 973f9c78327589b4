//! Selectors that return one row: `min`, `max`, `first`, `last`.

use std::ops::Range;

use super::element::Element;
use super::{Reducer, ReducerInput, SeriesBuilder, aux_values};
use crate::error::QueryError;
use crate::expression::value::Value;
use crate::scan::SelectorRule;

/// Holds the best row so far.
pub(super) struct SelectorReducer<E: Element> {
    rule: SelectorRule,
    best: Option<(i64, E::Item, Vec<Value>)>,
}

impl<E: Element> SelectorReducer<E> {
    pub(super) fn new(rule: SelectorRule) -> SelectorReducer<E> {
        SelectorReducer { rule, best: None }
    }
}

impl<E: Element> Reducer for SelectorReducer<E> {
    fn push(&mut self, rows: &ReducerInput<'_>, range: Range<usize>) -> Result<(), QueryError> {
        let Some(array) = E::array(rows.values) else {
            return Ok(());
        };
        let is_boolean = matches!(rows.values, crate::expression::column::Column::Boolean(_));
        let mut winner: Option<usize> = None;
        for row in range {
            let time = rows.times[row];
            let wins = match (winner, &self.best) {
                (Some(other), _) => self.rule.wins(
                    time.cmp(&rows.times[other]),
                    E::compare_rows(array, row, other),
                    is_boolean,
                ),
                (None, Some((best_time, best, _))) => self.rule.wins(
                    time.cmp(best_time),
                    E::compare(array, row, best),
                    is_boolean,
                ),
                (None, None) => true,
            };
            if wins {
                winner = Some(row);
            }
        }
        if let Some(row) = winner {
            self.best = Some((rows.times[row], E::item(array, row), aux_values(rows, row)));
        }
        Ok(())
    }

    fn finish(&mut self, _start: i64, out: &mut SeriesBuilder) -> Result<(), QueryError> {
        if let Some((time, item, aux)) = self.best.take() {
            out.push(time, &E::value(&item), &aux);
        }
        Ok(())
    }
}
