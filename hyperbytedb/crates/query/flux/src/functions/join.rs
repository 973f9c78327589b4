//! Joins. Rows match if their values are equal and not null, and come out in the order of those values.
//!
//! All joins are sort-merge joins that hold both inputs in memory ([`JoinIndex`]). The package `join` pairs tables with
//! the same group key (`tables`). The function `join`, implemented here, can match rows of any two tables. To avoid one
//! sort of all rows, it first partitions the tables by the join columns that are constant in every table, which usually
//! are the tags.

mod tables;

use std::collections::BTreeMap;

use super::arguments::{ColumnNames, PairFn, SidesFn, Text, choice};
use super::declare::declare;
use super::{Call, Function};
use crate::error::{Error, Result};
use crate::machine::expected;
use crate::memory::Reservation;
use crate::stream::Stream;
use crate::stream::{Input, KeyShape, Merger, Operation, RunContext, Tables};
use crate::table::{Column, Segment, Table, check_rows, common_type, concat_vectors};
use crate::value::{Name, Record, Value};
use crate::vector::{Cell, Row, Vector, sorted_rows};
use tables::JoinTables;

/// The memory of an entry for two tables that have matching rows.
const PAIR_BYTES: usize = 160;
/// The matching rows between two checks of the budget.
const CHECK_PAIRS: usize = 1 << 14;

pub(super) const FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// Joins two streams on some columns. Other columns that both have get the name of their stream as a suffix.
    tables: Record |> "join"(on: ColumnNames, method: Text = "inner") => {
        choice("method", method, &[("inner", ())])?;
        join(call, tables, on)
    };
    /// Joins tables with the same key. The method is `inner`, `left`, `right` or `full`.
    left: Stream |> "join.tables"(right: Stream, on: PairFn, r#as: PairFn, method: Text) =>
        call.combine(vec![left, right], JoinTables::on_condition(&on, r#as, method)?).map(Value::Stream);
    /// Joins tables with the same key on `_time`, and keeps the rows that match.
    "experimental.join"(left: Stream, right: Stream, r#fn: SidesFn) =>
        call.combine(vec![left, right], JoinTables::experimental(r#fn)).map(Value::Stream);
};

/// Reads a whole stream, and counts its tables in `reservation`.
fn collect(tables: Tables<'_>, reservation: &mut Reservation) -> Result<Vec<Table>> {
    tables
        .map(|table| {
            table.and_then(|table| reservation.add(table.overhead_bytes()).map(|()| table))
        })
        .collect()
}

/// The rows of both sides, sorted by their join columns. Rows are numbered across all tables, the left ones first.
struct JoinIndex {
    /// The join columns of all rows, without those that are constant and not null.
    key: Vec<Vector>,
    rows: Vec<Row>,
    /// The number of the first row of the right side.
    first_right: usize,
    _memory: Reservation,
}

/// A table, and the columns on which its rows are joined.
struct JoinInput<'a> {
    table: &'a Table,
    columns: &'a [Name],
}

/// The rows of each side that have the same values.
struct MatchingRows<'a> {
    left: &'a [Row],
    right: &'a [Row],
    /// False if one of the values is null.
    can_match: bool,
}

impl JoinIndex {
    /// The tables of the left side must come first, and have `first_right` rows together.
    fn new(inputs: &[JoinInput<'_>], first_right: usize) -> Result<Self> {
        let rows = inputs.iter().map(|input| input.table.rows).sum();
        let names = inputs.first().map_or(&[][..], |input| input.columns);
        check_rows(rows)?;
        let mut key = Vec::new();
        for (index, name) in names.iter().enumerate() {
            let mut segments = Vec::new();
            let mut start = 0;
            for JoinInput { table, columns } in inputs {
                segments.push(Segment {
                    start,
                    rows: table.rows,
                    values: &table.column(&columns[index])?.values,
                });
                start += table.rows;
            }
            key.push(concat_vectors(name, &segments, rows, Cell::Null)?);
        }
        key.retain(|values| values.constant().is_none_or(Value::is_null));
        // Sides that are in the order of time are two runs, which the sort merely merges.
        let rows = sorted_rows(&key.iter().collect::<Vec<_>>(), rows, false)?;
        Ok(Self {
            _memory: Reservation::with_bytes(size_of_val(&rows[..]))?,
            key,
            rows,
            first_right,
        })
    }

    /// The runs of rows with equal values, in ascending order.
    fn classes(&self) -> impl Iterator<Item = MatchingRows<'_>> {
        let is_same = |one: &Row, next: &Row| {
            self.key
                .iter()
                .all(|values| values.cell(*one as usize) == values.cell(*next as usize))
        };
        self.rows.chunk_by(is_same).map(|rows| {
            let (left, right) =
                rows.split_at(rows.partition_point(|&row| (row as usize) < self.first_right));
            let can_match = self
                .key
                .iter()
                .all(|values| values.is_valid(rows[0] as usize));
            MatchingRows {
                left,
                right,
                can_match,
            }
        })
    }

    /// Reserves the memory for the lists of all matching rows.
    fn reserve_pairs(&self) -> Result<Reservation> {
        let matching = self.classes().filter(|class| class.can_match);
        let pairs = matching
            .map(|class| class.left.len() * class.right.len())
            .sum();
        check_rows(pairs)?;
        // Lists that grow by doubling may have twice the room that they need.
        Reservation::with_bytes(4 * size_of::<Row>() * pairs)
    }
}

/// The inner join of the function `join`.
struct Join {
    /// The names of the two streams.
    suffixes: [Name; 2],
    on: Vec<Name>,
}

fn join(call: &Call<'_>, tables: &Record, mut on: Vec<Name>) -> Result<Value> {
    // The order of the rows follows the names, however the script lists them.
    on.sort_unstable();
    if on.is_empty() {
        return Err(Error::script(
            "the argument on must name at least one column",
        ));
    }
    let mut sides = Vec::new();
    for (name, value) in tables.iter() {
        let Value::Stream(stream) = value else {
            return Err(expected("a stream of tables", value));
        };
        sides.push((name.clone(), stream.clone()));
    }
    sides.sort_by(|one, other| one.0.cmp(&other.0));
    match &sides[..] {
        [left, right] if left.1.id() != right.1.id() => {
            let join = Join {
                suffixes: [left.0.clone(), right.0.clone()],
                on,
            };
            call.combine(vec![left.1.clone(), right.1.clone()], join)
                .map(Value::Stream)
        }
        _ => Err(Error::script(
            "the argument tables must have exactly two different streams",
        )),
    }
}

impl Join {
    /// Puts the matching rows of two tables side by side.
    fn combine(&self, sides: &[Table; 2]) -> Result<Table> {
        let mut columns: BTreeMap<Name, Column> = BTreeMap::new();
        for (side, table) in sides.iter().enumerate() {
            let others = sides[1 - side].column_indexes();
            for column in &table.columns {
                let is_joined = self.on.contains(&column.name);
                let is_ambiguous = !is_joined && others.contains_key(&column.name);
                let name: Name = if is_ambiguous {
                    format!("{}_{}", column.name, self.suffixes[side]).into()
                } else {
                    column.name.clone()
                };
                match columns.get(&name) {
                    Some(_) if !is_joined => {
                        return Err(Error::script(format!(
                            "two columns would be named {name:?}"
                        )));
                    }
                    Some(other) if other.in_key => {}
                    _ => drop(columns.insert(
                        name.clone(),
                        Column {
                            name,
                            ..column.clone()
                        },
                    )),
                }
            }
        }
        Ok(Table::new(columns.into_values().collect(), sides[0].rows))
    }
}

/// A table with its position in its stream, which decides the order of the joined rows.
struct NumberedTable<'t> {
    number: usize,
    table: &'t Table,
}

/// The tables of each side, for one combination of the values that are constant in every table.
type Partition<'t> = [Vec<NumberedTable<'t>>; 2];

impl Join {
    /// Divides the tables so that rows can match only within a partition.
    fn partition<'t>(&self, sides: &'t [Vec<Table>; 2]) -> Result<Vec<Partition<'t>>> {
        let mut constants = Vec::new();
        for name in &self.on {
            let columns = sides
                .iter()
                .flatten()
                .map(|table| Ok(&table.column(name)?.values));
            let columns = columns.collect::<Result<Vec<_>>>()?;
            common_type(name, columns.iter().copied())?;
            constants.extend(
                columns
                    .iter()
                    .all(|values| values.constant().is_some())
                    .then_some(name),
            );
        }
        let mut partitions: BTreeMap<Vec<Cell<'_>>, Partition<'_>> = BTreeMap::new();
        for (side, tables) in sides.iter().enumerate() {
            for (number, table) in tables.iter().enumerate() {
                let values = constants
                    .iter()
                    .map(|name| Ok(table.column(name)?.values.cell(0)));
                partitions
                    .entry(values.collect::<Result<_>>()?)
                    .or_default()[side]
                    .push(NumberedTable { number, table });
            }
        }
        partitions.retain(|values, sides| {
            !values.contains(&Cell::Null) && !sides.iter().any(Vec::is_empty)
        });
        Ok(partitions.into_values().collect())
    }

    /// Returns true if two tables of a partition match row for row, as the fields of a series mostly do.
    fn are_aligned(&self, left: &Table, right: &Table) -> bool {
        let is_constant = |table: &Table, name| {
            table
                .find(name)
                .is_some_and(|column| column.values.constant().is_some())
        };
        let mut varying = self
            .on
            .iter()
            .filter(|name| !is_constant(left, name) || !is_constant(right, name));
        let Some(name) = varying.next() else {
            return false;
        };
        if varying.next().is_some() {
            return false;
        }
        let is_equal = |name: &Name| {
            let cells =
                [left, right].map(|table| table.find(name).map(|column| column.values.cell(0)));
            cells[0] == cells[1] && cells[0] != Some(Cell::Null)
        };
        self.on.iter().all(is_equal)
            && matches!(
                (left.times(name), right.times(name)),
                (Ok(one), Ok(other)) if one == other && one.is_sorted_by(|time, next| time < next)
            )
    }

    /// Passes on the joined rows of each pair of tables that has any, with the numbers of the two.
    fn join_partition(
        &self,
        [lefts, rights]: &Partition<'_>,
        run: RunContext<'_>,
        mut emit: impl FnMut([usize; 2], Table) -> Result<()>,
    ) -> Result<()> {
        if let ([left], [right]) = (&lefts[..], &rights[..])
            && self.are_aligned(left.table, right.table)
        {
            return emit(
                [left.number, right.number],
                self.combine(&[left.table.clone(), right.table.clone()])?,
            );
        }

        let tables: Vec<_> = lefts.iter().chain(rights).collect();
        let inputs: Vec<_> = tables
            .iter()
            .map(|side| JoinInput {
                table: side.table,
                columns: &self.on,
            })
            .collect();
        let matches = JoinIndex::new(&inputs, lefts.iter().map(|left| left.table.rows).sum())?;
        let mut reservation = matches.reserve_pairs()?;

        // The index numbers the rows of all tables consecutively.
        let starts = tables.iter().scan(0, |end, side| {
            Some(std::mem::replace(end, *end + side.table.rows as Row))
        });
        let starts: Vec<Row> = starts.collect();
        let locate = |&row: &Row| {
            let table = starts.partition_point(|&start| start <= row) - 1;
            (table, row - starts[table])
        };

        let mut pairs: BTreeMap<[usize; 2], [Vec<Row>; 2]> = BTreeMap::new();
        let mut unchecked = 0;
        for class in matches.classes().filter(|class| class.can_match) {
            for (left_table, left_row) in class.left.iter().map(locate) {
                let pairs_before = pairs.len();
                for (right_table, right_row) in class.right.iter().map(locate) {
                    let [left_rows, right_rows] =
                        pairs.entry([left_table, right_table]).or_default();
                    left_rows.push(left_row);
                    right_rows.push(right_row);
                }
                reservation.add(PAIR_BYTES * (pairs.len() - pairs_before))?;
                unchecked += class.right.len();
                if unchecked >= CHECK_PAIRS {
                    unchecked = 0;
                    run.check()?;
                }
            }
        }

        for (indexes, [left_rows, right_rows]) in pairs {
            let [left, right] = indexes.map(|index| tables[index]);
            emit(
                [left.number, right.number],
                self.combine(&[left.table.take(&left_rows)?, right.table.take(&right_rows)?])?,
            )?;
        }
        Ok(())
    }
}

impl Operation for Join {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let run = input.run;
        let mut reservation = Reservation::new();
        let mut sides = [
            collect(input.tables, &mut reservation)?,
            collect(
                Box::new(input.others.into_iter().flatten()),
                &mut reservation,
            )?,
        ];
        // A table that lacks a column has nulls in it, which match nothing.
        let can_match =
            |table: &Table| table.rows > 0 && self.on.iter().all(|name| table.find(name).is_some());
        sides.iter_mut().for_each(|tables| tables.retain(can_match));
        let mut joined = Vec::new();
        for partition in self.partition(&sides)? {
            self.join_partition(&partition, run, |numbers, table| {
                reservation.add(table.overhead_bytes())?;
                joined.push((numbers, table));
                run.check()
            })?;
        }
        drop((sides, reservation));
        joined.sort_by_key(|(numbers, _)| *numbers);
        let mut merger = Merger::new(run);
        for (_, table) in joined {
            merger.push(table)?;
        }
        Ok(merger.finish())
    }

    fn key(&self, _: KeyShape) -> KeyShape {
        KeyShape::Any
    }
}
