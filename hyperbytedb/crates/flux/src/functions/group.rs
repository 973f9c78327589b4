//! Regrouping.

use super::{Function, Literal, TABLES, optional, required};
use crate::error::Result;
use crate::stream::{Input, KeyShape, Operation, Tables};
use crate::table::is_time_or_value;
use crate::value::{Name, Value};
use crate::vector::Vector;

pub(super) const FUNCTIONS: &[Function] = &[
    Function::tables(
        "group",
        &[
            TABLES,
            optional("columns", Literal::Strings(&[])),
            optional("mode", Literal::String("by")),
        ],
        "Groups rows by some columns or, with the mode `except`, by all others.",
        |call| {
            let grouping =
                [Grouping::By, Grouping::Except][call.choice("mode", &["by", "except"])?];
            call.then(Group(grouping(call.names("columns")?)))
        },
    ),
    Function::tables(
        "experimental.group",
        &[TABLES, required("columns"), required("mode")],
        "Adds columns to the group key. The mode must be `extend`.",
        |call| {
            call.choice("mode", &["extend"])?;
            call.then(Group(Grouping::Extend(call.names("columns")?)))
        },
    ),
];

pub(crate) enum Grouping {
    By(Vec<Name>),
    Except(Vec<Name>),
    Extend(Vec<Name>),
}

pub(crate) struct Group(pub Grouping);

impl Group {
    /// Returns true if the new key has neither `_time` nor `_value`, whatever the old one had.
    pub fn is_by_tags(&self) -> bool {
        matches!(&self.0, Grouping::By(columns) if !columns.iter().any(|name| is_time_or_value(name)))
    }
}

impl Operation for Group {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        input.regroup(|mut table| {
            if let Grouping::Extend(names) = &self.0 {
                names
                    .iter()
                    .try_for_each(|name| table.column(name).map(drop))?;
            } else {
                table.absent_key.clear();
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

    fn key(&self, _: KeyShape) -> KeyShape {
        if self.is_by_tags() {
            KeyShape::Tags
        } else {
            KeyShape::Any
        }
    }
}
