//! `map`, which replaces each row by the record that a function of the script returns.
//!
//! In general that can change the group key, so the tables must be regrouped. The usual function returns a record
//! literal, though, which shows which columns it reads and sets. This module analyzes that literal, so that such a
//! `map` streams its tables and the planner can reduce rows across it.

use std::sync::Arc;

use super::columns::key_after;
use crate::error::Result;
use crate::machine::{RowFunction, RowSource};
use crate::program::{Expr, Kind};
use crate::stream::{Input, KeyShape, Operation, PointUse, RowWise, Tables};
use crate::table::{TIME, VALUE, is_bound, is_time_or_value};
use crate::value::{Closure, Name};

pub(crate) struct Map(pub Arc<Closure>);

/// The record literal that a function returns.
struct RecordLiteral<'a> {
    /// Whether it begins with `r with`.
    extends_row: bool,
    names: &'a [Name],
    values: &'a [Expr],
}

/// What a function of the form `(r) => ({r with …})` or `(r) => ({…})` does.
struct MapShape<'a> {
    extends_row: bool,
    /// The members that are not just copied from the row.
    sets: Vec<&'a Name>,
    /// The columns that those are computed from.
    reads: Vec<Name>,
    copies_time: bool,
}

impl Map {
    /// The record literal that the function returns, unless it extends something other than the row.
    fn record(&self) -> Option<RecordLiteral<'_>> {
        let lambda = &self.0.lambda;
        let Kind::Record {
            base,
            names,
            values,
        } = &lambda.result.kind
        else {
            return None;
        };
        let is_plain = &*lambda.parameters[0].0 == "r"
            && base
                .as_ref()
                .is_none_or(|base| matches!(base.kind, Kind::Local(0)));
        is_plain.then_some(RecordLiteral {
            extends_row: base.is_some(),
            names,
            values,
        })
    }

    /// `None` without such a literal, or if a computed member uses the row as a whole.
    fn shape(&self) -> Option<MapShape<'_>> {
        let RecordLiteral {
            extends_row,
            names,
            values,
        } = self.record()?;
        let is_copy = |(name, value): &(&Name, &Expr)| value.local_member() == Some((0, name));
        let (copied, computed): (Vec<_>, Vec<_>) = names.iter().zip(values).partition(is_copy);
        let uses = self
            .0
            .lambda
            .row_uses_with(computed.iter().map(|(_, value)| *value));
        (!uses.is_whole).then(|| MapShape {
            extends_row,
            sets: computed.into_iter().map(|(name, _)| name).collect(),
            reads: uses.members,
            copies_time: copied.iter().any(|(name, _)| &***name == TIME),
        })
    }

    /// Returns true for `(r) => ({r with _value: …})`.
    fn touches_only_values(&self) -> bool {
        self.record().is_some_and(|record| {
            record.extends_row && record.names.iter().all(|name| is_time_or_value(name))
        })
    }

    /// Returns true if it sets only `_value`, to something that does not depend on the row's window or time.
    pub fn ignores_windows(&self) -> bool {
        self.touches_only_values()
            && self
                .record()
                .is_some_and(|record| record.names.iter().all(|name| &**name == VALUE))
            && self.shape().is_some_and(|shape| {
                !shape
                    .reads
                    .iter()
                    .any(|name| is_bound(name) || &**name == TIME)
            })
    }
}

impl Operation for Map {
    fn is_repeatable(&self) -> bool {
        self.0.is_pure()
    }

    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let function = RowFunction::for_map(&self.0, input.run);
        input.rewrite(self.touches_only_values(), move |table| {
            if table.rows == 0 {
                return Ok(None);
            }
            let mut mapped = function.records(&[RowSource::new("r", &table)])?;
            if mapped.columns.is_empty() {
                return Ok(None);
            }
            if !self.0.lambda.is_simple {
                mapped.sort_columns();
            }

            mapped.buffer_starts.clone_from(&table.buffer_starts);
            let keeps_key = self.touches_only_values();
            let indexes = mapped.column_indexes();
            for old in table.key_columns() {
                if let Some(&index) = indexes.get(&old.name) {
                    mapped.columns[index].in_key = true;
                    // Evaluated row by row, even an unchanged column is not constant.
                    if keeps_key && !is_time_or_value(&old.name) {
                        mapped.columns[index].values = old.values.clone();
                    }
                }
            }
            Ok(Some(mapped))
        })
    }

    fn key(&self, input: KeyShape) -> KeyShape {
        key_after(self.touches_only_values(), input)
    }

    fn row_wise(&self, input: KeyShape) -> Option<RowWise> {
        let points = self.shape().map_or(PointUse::Any, |shape| {
            match PointUse::for_columns(shape.sets.into_iter().chain(&shape.reads)) {
                PointUse::Ignores { .. } => PointUse::Ignores {
                    keeps_time: shape.extends_row || shape.copies_time,
                },
                other => other,
            }
        });
        Some(RowWise::rewrite(self.touches_only_values(), input, points))
    }
}
