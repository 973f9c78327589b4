//! Joins. Rows match if their values are equal and not null, and come out in the order of those values.

mod tables;

use std::collections::BTreeMap;

use super::{Call, Function, Literal, optional, piped, required};
use crate::error::{Error, Result};
use crate::machine::expected;
use crate::stream::{Hold, Input, KeyShape, Merger, Operation, Run, Tables};
use crate::table::{Column, Table, check_rows, concat_vectors};
use crate::value::{Name, Value};
use crate::vector::{Cell, Classes, Row, compare_rows};

const METHOD: super::Parameter = optional("method", Literal::String("inner"));
const WITH_CONDITION: &[super::Parameter] = &[
    piped("left"),
    required("right"),
    required("on"),
    required("as"),
];

pub(super) const FUNCTIONS: &[Function] = &[
    Function::tables(
        "join",
        &[piped("tables"), required("on"), METHOD],
        "Joins two streams on some columns. Other columns that both have get the name of their stream as a suffix.",
        join,
    ),
    Function::tables(
        "join.inner",
        WITH_CONDITION,
        "Joins tables with the same key, and keeps the rows that match.",
        |call| tables::on_condition(call, false),
    ),
    Function::tables(
        "join.left",
        WITH_CONDITION,
        "Joins tables with the same key, and keeps all rows of `left`.",
        |call| tables::on_condition(call, true),
    ),
    Function::tables(
        "join.time",
        &[piped("left"), required("right"), required("as"), METHOD],
        "Joins tables with the same key on `_time`. The method is `inner`, `left`, `right` or `full`.",
        tables::on_time,
    ),
    Function::tables(
        "experimental.join",
        &[required("left"), required("right"), required("fn")],
        "Joins tables with the same key on `_time`, and keeps the rows that match.",
        tables::experimental,
    ),
];

fn collect(tables: Tables<'_>, held: &mut Hold<'_>) -> Result<Vec<Table>> {
    tables
        .map(|table| table.and_then(|table| held.add(table.bytes()).map(|()| table)))
        .collect()
}

/// The rows of some tables, numbered through, in classes of equal values.
struct Matches {
    /// The rows of each class, and whether its values can match. Classes are sorted by their values.
    classes: Vec<(Vec<Row>, bool)>,
}

impl Matches {
    /// Each table comes with the names of its columns to compare.
    fn new(tables: &[(&Table, &[Name])], run: Run<'_>) -> Result<Self> {
        let rows = tables.iter().map(|(table, _)| table.rows).sum();
        let names = tables.first().map_or(&[][..], |(_, names)| names);
        check_rows(rows)?;
        run.afford(rows * (8 * names.len() + 48))?;
        let mut key = Vec::new();
        for (place, name) in names.iter().enumerate() {
            let (mut pieces, mut start) = (Vec::new(), 0);
            for (table, names) in tables {
                pieces.push((start, table.rows, &table.column(&names[place])?.values));
                start += table.rows;
            }
            key.push(concat_vectors(name, &pieces, rows, Cell::Null)?);
        }
        let key: Vec<_> = key.iter().collect();
        let mut classes = Classes::new(&key, rows, run.budget)?.members();
        classes.sort_by(|one, other| compare_rows(&key, one[0], other[0], false));
        let can_match = |rows: &[Row]| key.iter().all(|values| values.is_valid(rows[0] as usize));
        Ok(Self {
            classes: classes
                .into_iter()
                .map(|rows| (can_match(&rows), rows))
                .map(|(can, rows)| (rows, can))
                .collect(),
        })
    }

    /// The left rows and the right rows of each class. `first_right` is the number of the first right row.
    fn sides(&self, first_right: usize) -> impl Iterator<Item = (&[Row], &[Row], bool)> {
        self.classes.iter().map(move |(rows, can_match)| {
            let (left, right) =
                rows.split_at(rows.partition_point(|&row| (row as usize) < first_right));
            (left, right, *can_match)
        })
    }

    /// Fails unless there is room for all pairs.
    fn afford_pairs(&self, first_right: usize, columns: usize, run: Run<'_>) -> Result<()> {
        let pairs = self
            .sides(first_right)
            .filter(|side| side.2)
            .map(|(left, right, _)| left.len() * right.len())
            .sum();
        check_rows(pairs)?;
        run.afford(pairs * 8 * (1 + columns))
    }
}

struct Join {
    /// The names of the two streams.
    suffixes: [Name; 2],
    on: Vec<Name>,
}

fn join(call: &Call<'_>) -> Result<Value> {
    call.choice("method", &["inner"])?;
    let mut on = call.names("on")?;
    // The order of the rows follows the names, however the script lists them.
    on.sort_unstable();
    if on.is_empty() {
        return Err(Error::script(
            "the argument on must name at least one column",
        ));
    }
    let mut sides = Vec::new();
    for (name, value) in call.record("tables")?.iter() {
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
            let others = sides[1 - side].places();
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

impl Operation for Join {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let run = input.run;
        let mut held = run.hold();
        let mut tables = collect(input.tables, &mut held)?;
        let first_right = tables.iter().map(|table| table.rows).sum();
        tables.extend(collect(
            Box::new(input.others.into_iter().flatten()),
            &mut held,
        )?);
        // A table that lacks a column has nulls in it, which match nothing.
        let can_match =
            |table: &Table| table.rows > 0 && self.on.iter().all(|name| table.find(name).is_some());
        let (mut starts, mut usable, mut rows, mut seen, mut usable_left) =
            (Vec::new(), Vec::new(), 0, 0, 0);
        for table in &tables {
            if can_match(table) {
                starts.push(rows as Row);
                usable.push((table, &self.on[..]));
                rows += table.rows;
                usable_left += if seen < first_right { table.rows } else { 0 };
            }
            seen += table.rows;
        }
        let matches = Matches::new(&usable, run)?;
        matches.afford_pairs(usable_left, 0, run)?;
        let locate = |&row: &Row| {
            let table = starts.partition_point(|&start| start <= row) - 1;
            (table, row - starts[table])
        };
        let mut pairs: BTreeMap<(usize, usize), [Vec<Row>; 2]> = BTreeMap::new();
        for (left, right, _) in matches
            .sides(usable_left)
            .filter(|(_, right, can_match)| *can_match && !right.is_empty())
        {
            for (left_table, left_row) in left.iter().map(locate) {
                run.check()?;
                let known = pairs.len();
                for (right_table, right_row) in right.iter().map(locate) {
                    let [left_rows, right_rows] =
                        pairs.entry((left_table, right_table)).or_default();
                    left_rows.push(left_row);
                    right_rows.push(right_row);
                }
                held.add(8 * right.len() + 128 * (pairs.len() - known))?;
            }
        }
        let mut merger = Merger::new(run);
        for ((left, right), [left_rows, right_rows]) in pairs {
            let (left, right) = (usable[left].0, usable[right].0);
            run.afford(left.bytes_for(left_rows.len()) + right.bytes_for(right_rows.len()))?;
            merger.push(self.combine(&[left.take(&left_rows), right.take(&right_rows)])?)?;
        }
        Ok(merger.finish())
    }

    fn key(&self, _: KeyShape) -> KeyShape {
        KeyShape::Any
    }
}
