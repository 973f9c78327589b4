//! `pivot`, which turns the values of some columns into new columns, and its inverse `experimental.unpivot`.
//!
//! A pivot removes `columnKey` and `valueColumn` from the group key, and makes one table of all that then have the same
//! key. In general it must collect its whole input for that. The usual pivot on `_field`, of tables in storage's order,
//! needs only one series at a time.

use foldhash::{HashMap, HashMapExt};

use super::Function;
use super::arguments::ColumnNames;
use super::declare::declare;
use crate::error::{Error, Result};
use crate::memory::Reservation;
use crate::storage::FIELD;
use crate::stream::Stream;
use crate::stream::{Input, KeyShape, Merger, Operation, RunContext, Tables};
use crate::table::{Column, GroupKey, Segment, TIME, Table, VALUE, check_rows, concat_vectors};
use crate::text;
use crate::value::{Name, Value};
use crate::vector::{Cell, NO_ROW, Row, RowClasses, Vector};

pub(super) const FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// Makes a row for each value of `rowKey`, and a column for each value of `columnKey`.
    tables: Stream |> "pivot"(rowKey: ColumnNames, columnKey: ColumnNames, valueColumn: Name) => {
        if let Some(both) = rowKey.iter().find(|name| columnKey.contains(name)) {
            return Err(Error::script(format!("the column {both:?} is in both rowKey and columnKey")));
        }
        call.then(tables, Pivot { row_key: rowKey, column_key: columnKey, value: valueColumn })
    };
    /// Makes a table with `_field` and `_value` of each column that is neither in the key nor among `otherColumns`.
    tables: Stream |> "experimental.unpivot"(otherColumns: ColumnNames = ["_time"]) =>
        call.then(tables, Unpivot(otherColumns));
};

/// Values, and the rows of the result that they go to.
struct PivotCells {
    values: Vector,
    targets: Vec<Row>,
}

/// The rows of a pivoted table.
struct ResultRows {
    /// The columns of the row key.
    key: Vec<Vector>,
    count: usize,
    /// The row of the result for each row of the input tables, table after table. `None` if every table has exactly the
    /// rows of the result, as the fields of a series mostly do.
    targets: Option<Vec<Row>>,
}

pub(crate) struct Pivot {
    row_key: Vec<Name>,
    column_key: Vec<Name>,
    value: Name,
}

impl Pivot {
    /// Returns true if a column of the key stays there.
    pub fn keeps_key_column(&self, name: &Name) -> bool {
        *name != self.value && !self.column_key.contains(name)
    }

    /// Returns true if it makes a row for each time and a column for each field.
    pub fn is_by_time_and_field(&self) -> bool {
        self.row_key == [TIME.into()] && self.makes_field_columns()
    }

    pub fn makes_field_columns(&self) -> bool {
        self.column_key == [FIELD.into()] && &*self.value == VALUE
    }

    /// Keeps the columns that the result needs, and gives the table the key of the result.
    fn prepare(&self, mut table: Table) -> Result<Table> {
        let named = || {
            self.row_key
                .iter()
                .chain(&self.column_key)
                .chain([&self.value])
        };
        named().try_for_each(|name| table.column(name).map(drop))?;
        table
            .columns
            .retain(|column| column.in_key || named().any(|name| *name == column.name));
        for column in &mut table.columns {
            column.in_key &= self.keeps_key_column(&column.name);
        }
        Ok(table)
    }

    /// The name of the new column for a row: the values of the column key, joined by `_`.
    fn column_name(key: &[&Vector], row: usize) -> String {
        let part = |values: &&Vector| match values.cell(row) {
            Cell::Null => "null".to_string(),
            cell => text::to_string(cell),
        };
        key.iter().map(part).collect::<Vec<_>>().join("_")
    }

    /// Finds the distinct values of the row key, in the order of their first appearance.
    fn result_rows(&self, tables: &[Table], run: RunContext<'_>) -> Result<ResultRows> {
        if let [name] = &self.row_key[..]
            && let Ok(first) = tables[0].times(name)
            && first.is_sorted_by(|one, next| one < next)
            && tables[1..]
                .iter()
                .all(|table| table.times(name).is_ok_and(|times| times == first))
        {
            return Ok(ResultRows {
                key: vec![tables[0].column(name)?.values.clone()],
                count: first.len(),
                targets: None,
            });
        }
        let rows = tables.iter().map(|table| table.rows).sum();
        check_rows(rows)?;

        let mut key = Vec::new();
        for name in &self.row_key {
            let mut segments = Vec::new();
            let mut start = 0;
            for table in tables {
                segments.push(Segment {
                    start,
                    rows: table.rows,
                    values: &table.column(name)?.values,
                });
                start += table.rows;
            }
            key.push(concat_vectors(name, &segments, rows, Cell::Null)?);
        }
        let classes = RowClasses::new(&key.iter().collect::<Vec<_>>(), rows, run.budget)?;
        Ok(ResultRows {
            key: key
                .iter()
                .map(|values| values.take(&classes.first_rows))
                .collect::<Result<_>>()?,
            count: classes.first_rows.len(),
            targets: Some(classes.class_ids),
        })
    }

    /// Makes one table of those with the same key.
    fn merge(&self, tables: &[Table], run: RunContext<'_>) -> Result<Table> {
        let ResultRows {
            key: row_key,
            count: rows,
            targets: result_rows,
        } = self.result_rows(tables, run)?;
        let kept = tables[0].columns.iter().filter_map(|column| {
            match self.row_key.iter().position(|name| *name == column.name) {
                _ if column.in_key => Some(column.clone()),
                index => Some(Column::new(column.name.clone(), row_key[index?].clone())),
            }
        });
        let mut result = Table::new(kept.collect(), rows);

        let mut sources: Vec<(String, Vec<PivotCells>)> = Vec::new();
        let mut indexes = HashMap::new();
        let mut reservation = Reservation::new();
        let mut start = 0;
        for table in tables {
            let key = self
                .column_key
                .iter()
                .map(|name| Ok(&table.column(name)?.values))
                .collect::<Result<Vec<_>>>()?;
            let values = &table.column(&self.value)?.values;
            for members in RowClasses::new(&key, table.rows, run.budget)?
                .members()?
                .iter()
            {
                let name = Self::column_name(&key, members[0] as usize);
                let index = *indexes.entry(name.clone()).or_insert(sources.len());
                if index == sources.len() {
                    reservation.add(256 + 3 * name.len())?;
                    sources.push((name, Vec::new()));
                }
                reservation.add(size_of::<PivotCells>() + size_of_val(members))?;
                let values = if members.len() == table.rows {
                    values.clone()
                } else {
                    values.take(members)?
                };
                reservation.add(values.constant().map_or(0, |_| values.bytes()))?;
                let target = |row: Row| {
                    result_rows
                        .as_ref()
                        .map_or(row, |all| all[start + row as usize])
                };
                let targets = members.iter().copied().map(target).collect();
                sources[index].1.push(PivotCells { values, targets });
            }
            start += table.rows;
        }

        let kept = result.columns.len();
        for (name, parts) in sources {
            run.check()?;
            if result.columns[..kept]
                .iter()
                .any(|column| *column.name == name)
            {
                return Err(Error::script(format!(
                    "there already is a column {name:?}; rename it before the pivot"
                )));
            }
            let values = scatter_values(&name, &parts, rows)?;
            result.columns.push(Column::new(name, values));
        }
        Ok(result)
    }
}

/// Builds a column from values and their rows. Of several values for a row, the last one stays.
fn scatter_values(name: &str, parts: &[PivotCells], rows: usize) -> Result<Vector> {
    let mut segments = Vec::new();
    let mut count = 0;
    let mut sources = vec![NO_ROW; rows];
    for PivotCells { values, targets } in parts {
        segments.push(Segment {
            start: count,
            rows: targets.len(),
            values,
        });
        for &target in targets {
            sources[target as usize] = count as Row;
            count += 1;
        }
    }
    let all = concat_vectors(name, &segments, count, Cell::Null)?;
    Ok(if sources.iter().copied().eq(0..count as Row) {
        all
    } else {
        all.take(&sources)?
    })
}

impl Operation for Pivot {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let run = input.run;
        let mut prepared = input.tables.map(|table| self.prepare(table?)).peekable();
        if input.key != KeyShape::Series || !self.makes_field_columns() {
            let mut merger = Merger::without_concat(run);
            for table in prepared {
                merger.push(table?)?;
            }
            return Ok(merger.finish_with(move |tables| self.merge(&tables, run)));
        }
        // Storage returns the fields of a series together, so only one series is held.
        Ok(Box::new(std::iter::from_fn(move || {
            let merged = prepared.next()?.and_then(|first| {
                let key = GroupKey::from_table(&first);
                let mut reservation = Reservation::new();
                let mut tables = vec![first];
                while let Some(table) = prepared.next_if(|next| {
                    next.as_ref()
                        .map_or(true, |next| GroupKey::from_table(next) == key)
                }) {
                    let table = table?;
                    reservation.add(table.overhead_bytes())?;
                    tables.push(table);
                }
                self.merge(&tables, run)
            });
            Some(merged)
        })))
    }

    /// A new column can have any name, but is never in the key.
    fn key(&self, input: KeyShape) -> KeyShape {
        input.max(KeyShape::Tags)
    }
}

/// The columns that every table of the result keeps.
struct Unpivot(Vec<Name>);

impl Operation for Unpivot {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let mut merger = Merger::new(input.run);
        for table in input.tables {
            let table = table?;
            self.0
                .iter()
                .filter(|name| &***name != FIELD)
                .try_for_each(|name| table.column(name).map(drop))?;
            let (kept, fields): (Vec<_>, Vec<_>) = table
                .columns
                .into_iter()
                .partition(|column| column.in_key || self.0.contains(&column.name));
            for field in fields {
                let rows: Vec<Row> = (0..table.rows as Row)
                    .filter(|&row| field.values.is_valid(row as usize))
                    .collect();
                let mut part = Table::new(kept.clone(), table.rows);
                let in_key = !self.0.iter().any(|name| &**name == FIELD);
                part.put(Column {
                    in_key,
                    ..Column::key(FIELD, Value::String(field.name))
                });
                part.put(Column::new(VALUE, field.values));
                merger.push(part.select(&rows)?)?;
            }
        }
        Ok(merger.finish())
    }

    fn key(&self, input: KeyShape) -> KeyShape {
        input.max(KeyShape::Tags)
    }
}
