//! `join.tables` and `experimental.join`, which pair tables with the same group key and build each row with a function.
//!
//! The condition `on` is never evaluated. It must consist of equalities between columns, which are read from its
//! expression.

use std::collections::BTreeMap;
use std::sync::Arc;

use flux_syntax::BinaryOperator;

use super::{JoinIndex, JoinInput, MatchingRows, collect};
use crate::error::{Error, Result};
use crate::functions::arguments::choice;
use crate::machine::{RowFunction, RowSource};
use crate::memory::Reservation;
use crate::program::{Expr, Kind};
use crate::stream::{Input, KeyShape, Merger, Operation, Tables};
use crate::table::{Column, GroupKey, TIME, Table};
use crate::value::{Closure, Name};
use crate::vector::{NO_ROW, Row};

pub(super) struct JoinTables {
    /// The columns that must be equal, for each side.
    on: [Vec<Name>; 2],
    /// For each side, whether its rows stay without a match, as in an outer join.
    keeps: [bool; 2],
    /// The function that makes an output row of a left and a right row.
    build: Arc<Closure>,
    /// The names of its two parameters.
    parameters: [&'static str; 2],
    /// Whether one side may have no tables at all. `experimental.join` allows that, and InfluxDB's package `join` does
    /// not.
    allows_no_tables: bool,
}

/// The columns of each side that a condition compares.
fn compared_columns(condition: &Closure) -> Result<[Vec<Name>; 2]> {
    let lambda = &condition.lambda;
    let member = |expr: &Expr| {
        expr.local_member()
            .and_then(|(local, name)| Some((lambda.parameters.get(local)?.0.clone(), name.clone())))
    };
    let pair = |expr: &Expr| {
        let Kind::Binary { first, rest } = &expr.kind else {
            return None;
        };
        let [(BinaryOperator::Equal, second)] = &rest[..] else {
            return None;
        };
        let first = member(first)?;
        let second = member(second)?;
        match (&*first.0, &*second.0) {
            ("l", "r") => Some((first.1, second.1)),
            ("r", "l") => Some((second.1, first.1)),
            _ => None,
        }
    };
    let pairs: Option<(Vec<_>, Vec<_>)> = lambda.result.conjuncts().into_iter().map(pair).collect();
    let pairs = pairs.ok_or_else(|| {
        Error::script("the argument on must have the form (l, r) => l.a == r.a and l.b == r.b")
    })?;
    Ok(pairs.into())
}

/// Stands in for the missing partner of `other`: its key, and the remaining columns of `like`, without rows.
fn empty_partner(other: &Table, like: &Table) -> Result<Table> {
    let mut table = like.take(&[])?;
    table
        .columns
        .iter_mut()
        .for_each(|column| column.in_key = false);
    table.put_all(other.key_columns().cloned());
    Ok(table)
}

impl JoinTables {
    pub fn on_condition(condition: &Closure, build: Arc<Closure>, method: &str) -> Result<Self> {
        let methods = [
            ("inner", [false, false]),
            ("left", [true, false]),
            ("right", [false, true]),
            ("full", [true, true]),
        ];
        Ok(Self {
            on: compared_columns(condition)?,
            keeps: choice("method", method, &methods)?,
            build,
            parameters: ["l", "r"],
            allows_no_tables: false,
        })
    }

    pub fn experimental(build: Arc<Closure>) -> Self {
        Self {
            on: [vec![TIME.into()], vec![TIME.into()]],
            keeps: [false, false],
            build,
            parameters: ["left", "right"],
            allows_no_tables: true,
        }
    }

    /// Joins two tables with the same key. `None` if no row results.
    fn join(
        &self,
        left: &Table,
        right: &Table,
        function: &RowFunction<'_>,
    ) -> Result<Option<Table>> {
        let sides = [
            JoinInput {
                table: left,
                columns: &self.on[0],
            },
            JoinInput {
                table: right,
                columns: &self.on[1],
            },
        ];
        let sides: Vec<_> = sides
            .into_iter()
            .filter(|side| side.table.rows > 0)
            .collect();
        let matches = JoinIndex::new(&sides, left.rows)?;
        let mut reservation = matches.reserve_pairs()?;
        reservation.add(4 * size_of::<Row>() * (left.rows + right.rows))?;

        let mut pairs: (Vec<Row>, Vec<Row>) = Default::default();
        for MatchingRows {
            left: lefts,
            right: rights,
            can_match,
        } in matches.classes()
        {
            let rights = rights.iter().map(|row| row - left.rows as Row);
            if can_match && !lefts.is_empty() && rights.len() > 0 {
                pairs.extend(
                    lefts
                        .iter()
                        .flat_map(|&left| rights.clone().map(move |right| (left, right))),
                );
            } else {
                pairs.extend(
                    lefts
                        .iter()
                        .filter(|_| self.keeps[0])
                        .map(|&left| (left, NO_ROW)),
                );
                pairs.extend(
                    rights
                        .filter(|_| self.keeps[1])
                        .map(|right| (NO_ROW, right)),
                );
            }
        }
        if pairs.0.is_empty() {
            return Ok(None);
        }

        let mut joined = function.records(&[
            RowSource::new(self.parameters[0], &left.take(&pairs.0)?),
            RowSource::new(self.parameters[1], &right.take(&pairs.1)?),
        ])?;

        let indexes = joined.column_indexes();
        for key in left.key_columns() {
            let is_kept = |column: &Column| {
                (0..joined.rows).all(|row| column.values.cell(row) == key.values.cell(0))
            };
            if !indexes
                .get(&key.name)
                .is_some_and(|&index| is_kept(&joined.columns[index]))
            {
                return Err(Error::script(format!(
                    "the joined row must keep the column {:?} of the group key unchanged",
                    key.name
                )));
            }
        }

        joined.put_all(left.key_columns().cloned());
        joined.sort_columns();
        Ok(Some(joined))
    }
}

impl Operation for JoinTables {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let run = input.run;
        let mut reservation = Reservation::new();
        let sides = [
            collect(input.tables, &mut reservation)?,
            collect(
                Box::new(input.others.into_iter().flatten()),
                &mut reservation,
            )?,
        ];
        let (Some(first_left), Some(first_right)) = (sides[0].first(), sides[1].first()) else {
            if self.allows_no_tables || sides.iter().all(Vec::is_empty) {
                return Ok(Box::new(std::iter::empty()));
            }
            let side = if sides[0].is_empty() { "left" } else { "right" };
            return Err(Error::script(format!(
                "cannot join on an empty table: the {side} stream has no tables"
            )));
        };

        // Only regular expressions and functions have interior state, and no key holds one.
        #[allow(clippy::mutable_key_type)]
        let mut pairs: BTreeMap<GroupKey, [Option<&Table>; 2]> = BTreeMap::new();
        for (side, tables) in sides.iter().enumerate() {
            tables.iter().for_each(|table| {
                pairs.entry(GroupKey::from_table(table)).or_default()[side] = Some(table)
            });
        }

        let function = RowFunction::new(&self.build, run);
        let mut merger = Merger::new(run);
        for pair in pairs.into_values() {
            let joined = match pair {
                [Some(left), Some(right)] => self.join(left, right, &function)?,
                [Some(left), None] if self.keeps[0] => {
                    self.join(left, &empty_partner(left, first_right)?, &function)?
                }
                [None, Some(right)] if self.keeps[1] => {
                    self.join(&empty_partner(right, first_left)?, right, &function)?
                }
                _ => None,
            };
            joined.map(|table| merger.push(table)).transpose()?;
        }
        Ok(merger.finish())
    }

    fn key(&self, _: KeyShape) -> KeyShape {
        KeyShape::Any
    }
}
