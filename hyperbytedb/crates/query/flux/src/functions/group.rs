//! `group` and `experimental.group`, which choose the columns of the group key.
//!
//! The operation only marks columns. [`Input::regroup`] then splits and merges the tables by their new keys.

use super::Function;
use super::arguments::{ColumnNames, Text, choice};
use super::declare::declare;
use crate::error::Result;
use crate::stream::Stream;
use crate::stream::{Input, KeyShape, Operation, PointUse, RowWise, Tables};
use crate::table::{TIME, VALUE, is_time_or_value};
use crate::value::{Name, Value};
use crate::vector::Vector;

pub(super) const FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// Groups rows by some columns or, with the mode `except`, by all others.
    tables: Stream |> "group"(columns: ColumnNames = [], mode: Text = "by") => {
        let is_inverted = choice("mode", mode, &[("by", false), ("except", true)])?;
        call.then(tables, Group(if is_inverted { Grouping::Except(columns) } else { Grouping::By(columns) }))
    };
    /// Adds columns to the group key. The mode must be `extend`.
    tables: Stream |> "experimental.group"(columns: ColumnNames, mode: Text) => {
        choice("mode", mode, &[("extend", ())])?;
        call.then(tables, Group(Grouping::Extend(columns)))
    };
};

/// The columns of the new group key.
pub(crate) enum Grouping {
    /// These columns, as far as the table has them.
    By(Vec<Name>),
    /// All columns but these.
    Except(Vec<Name>),
    /// The present key and these columns, which must exist.
    Extend(Vec<Name>),
}

pub(crate) struct Group(pub Grouping);

fn are_tags(names: &[Name]) -> bool {
    !names.iter().any(|name| is_time_or_value(name))
}

impl Operation for Group {
    fn is_repeatable(&self) -> bool {
        true
    }

    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        input.regroup(|mut table| {
            if let Grouping::Extend(names) = &self.0 {
                names
                    .iter()
                    .try_for_each(|name| table.column(name).map(drop))?;
            } else {
                table.forget_storage_key();
            }
            for column in &mut table.columns {
                column.in_key = match &self.0 {
                    Grouping::By(names) => names.contains(&column.name),
                    Grouping::Except(names) => !names.contains(&column.name),
                    Grouping::Extend(names) => column.in_key || names.contains(&column.name),
                };
                if column.in_key && table.rows == 0 && column.values.constant().is_none() {
                    column.values = Vector::Constant(Value::TypedNull(column.values.kind()));
                }
            }
            Ok(Some(table))
        })
    }

    fn row_wise(&self, _: KeyShape) -> Option<RowWise> {
        let points = match &self.0 {
            Grouping::By(names) | Grouping::Extend(names) => PointUse::for_columns(names),
            Grouping::Except(names)
                if [TIME, VALUE]
                    .iter()
                    .all(|name| names.iter().any(|other| &**other == *name)) =>
            {
                PointUse::Ignores { keeps_time: true }
            }
            Grouping::Except(_) => PointUse::Any,
        };
        Some(RowWise {
            merges: true,
            points,
        })
    }

    fn key(&self, input: KeyShape) -> KeyShape {
        match &self.0 {
            Grouping::By(names) if are_tags(names) => KeyShape::Tags,
            Grouping::Extend(names) if are_tags(names) => input.max(KeyShape::Tags),
            _ => KeyShape::Any,
        }
    }
}
