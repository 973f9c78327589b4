//! Reads annotated CSV, and compares answers as data.

use std::collections::BTreeSet;

const TOLERANCE: f64 = 1e-9;

/// The tables of all results, or the message of an error.
pub type Answer = Result<Vec<Table>, String>;

/// A table with its columns sorted by name.
#[derive(Debug)]
pub struct Table {
    result: String,
    /// The name, the type, and whether it is in the key.
    columns: Vec<(String, String, bool)>,
    /// The names in the order of the header. Empty if the order does not count.
    header: Vec<String>,
    /// The first row or, of an empty table, the defaults.
    first: Vec<String>,
    pub rows: Vec<Vec<String>>,
}

/// The runs of records between empty lines.
fn blocks(text: &str) -> Vec<Vec<Vec<String>>> {
    let (mut blocks, mut record, mut cell) = (vec![Vec::new()], Vec::new(), String::new());
    let (mut letters, mut is_quoted) = (text.chars().peekable(), false);
    while let Some(letter) = letters.next() {
        match letter {
            '"' if is_quoted && letters.next_if_eq(&'"').is_some() => cell.push('"'),
            '"' => is_quoted = !is_quoted,
            ',' if !is_quoted => record.push(std::mem::take(&mut cell)),
            '\r' if !is_quoted => {
                assert_eq!(letters.next(), Some('\n'));
                if record.is_empty() {
                    blocks.push(Vec::new());
                } else {
                    record.push(std::mem::take(&mut cell));
                    blocks.last_mut().unwrap().push(std::mem::take(&mut record));
                }
            }
            other => cell.push(other),
        }
    }
    assert!(
        record.is_empty() && cell.is_empty(),
        "the last line is not ended"
    );
    blocks.retain(|block| !block.is_empty());
    blocks
}

/// Reads CSV with the annotations `datatype`, `group` and `default`. Panics if it is malformed.
pub fn parse(text: &str) -> Answer {
    let (mut tables, mut seen) = (Vec::<Table>::new(), BTreeSet::new());
    for block in blocks(text) {
        let [types, groups, defaults, header, records @ ..] = &block[..] else {
            panic!("no header in {block:?}")
        };
        assert!(
            block.iter().all(|record| record.len() == header.len()),
            "rows of different lengths: {block:?}"
        );
        assert_eq!(
            [&types[0], &groups[0], &defaults[0]],
            ["#datatype", "#group", "#default"]
        );
        if header[1..] == ["error", "reference"] {
            return Err(records[0][1].clone());
        }
        assert_eq!(header[..3], ["", "result", "table"]);
        let mut order: Vec<_> = (3..header.len()).collect();
        order.sort_by_key(|&index| &header[index]);
        let mut current = None;
        for record in if records.is_empty() {
            std::slice::from_ref(defaults)
        } else {
            records
        } {
            let cell = |index: usize| {
                if record[index].is_empty() {
                    defaults[index].clone()
                } else {
                    record[index].clone()
                }
            };
            let (id, row): (_, Vec<_>) = (
                (cell(1), cell(2)),
                order.iter().map(|&index| cell(index)).collect(),
            );
            if current.replace(id.clone()).as_ref() != Some(&id) {
                assert!(seen.insert(id), "a table number is used twice");
                let columns = order.iter().map(|&index| {
                    (
                        header[index].clone(),
                        types[index].clone(),
                        groups[index] == "true",
                    )
                });
                tables.push(Table {
                    result: cell(1),
                    columns: columns.collect(),
                    header: header[3..].to_vec(),
                    first: row.clone(),
                    rows: Vec::new(),
                });
            }
            if !records.is_empty() {
                tables.last_mut().unwrap().rows.push(row);
            }
        }
    }
    Ok(tables)
}

fn same_cell(kind: &str, wanted: &str, got: &str) -> bool {
    let is_close = |one: f64, other: f64| {
        let scale = if one == 0.0 || other == 0.0 {
            1.0
        } else {
            one.abs().max(other.abs())
        };
        scale.is_finite() && (one - other).abs() <= TOLERANCE * scale
    };
    wanted == got
        || (kind == "double"
            && wanted
                .parse()
                .ok()
                .zip(got.parse().ok())
                .is_some_and(|(one, other)| is_close(one, other)))
}

impl Table {
    pub fn key(&self) -> Vec<(&str, &str, &str)> {
        let key = self
            .columns
            .iter()
            .zip(&self.first)
            .filter(|(column, _)| column.2);
        key.map(|((name, kind, _), value)| (&**name, &**kind, &**value))
            .collect()
    }

    fn label(&self) -> String {
        let key: Vec<_> = self
            .key()
            .iter()
            .map(|(name, _, value)| format!("{name}={value}"))
            .collect();
        format!("{}{{{}}}", self.result, key.join(","))
    }

    fn has_same_key(&self, other: &Self) -> bool {
        let (key, others) = (self.key(), other.key());
        let is_same = key
            .iter()
            .zip(&others)
            .all(|(one, other)| one.0 == other.0 && same_cell(one.1, one.2, other.2));
        self.result == other.result && key.len() == others.len() && is_same
    }

    fn difference(&self, got: &Self) -> Option<String> {
        if self.columns != got.columns {
            return Some(format!(
                "columns {:?}, expected {:?}",
                got.columns, self.columns
            ));
        }
        if !self.header.is_empty() && self.header != got.header {
            return Some(format!(
                "the order {:?}, expected {:?}",
                got.header, self.header
            ));
        }
        if self.rows.len() != got.rows.len() {
            return Some(format!(
                "{} rows, expected {}",
                got.rows.len(),
                self.rows.len()
            ));
        }
        self.rows
            .iter()
            .zip(&got.rows)
            .enumerate()
            .find_map(|(number, (wanted, got))| {
                let mut cells = self.columns.iter().zip(wanted).zip(got);
                let ((column, wanted), got) =
                    cells.find(|((column, wanted), got)| !same_cell(&column.1, wanted, got))?;
                Some(format!(
                    "row {number}, {}: {got:?}, expected {wanted:?}",
                    column.0
                ))
            })
    }
}

/// Makes an expected answer match any order of its columns.
pub fn in_any_column_order(mut wanted: Answer) -> Answer {
    for table in wanted.iter_mut().flatten() {
        table.header.clear();
    }
    wanted
}

/// The first difference in words. Of errors only the presence counts, and the tables have no order.
pub fn difference(wanted: &Answer, got: &Answer) -> Option<String> {
    let (wanted, mut left): (_, Vec<_>) = match (wanted, got) {
        (Err(_), Err(_)) => return None,
        (Err(wanted), Ok(_)) => return Some(format!("no error, expected: {wanted}")),
        (Ok(_), Err(error)) => return Some(format!("error: {error}")),
        (Ok(wanted), Ok(got)) => (wanted, got.iter().collect()),
    };
    for table in wanted {
        // Null and "" look alike in CSV, so two tables can show the same key.
        if let Some(index) = left
            .iter()
            .position(|other| table.has_same_key(other) && table.difference(other).is_none())
        {
            left.remove(index);
            continue;
        }
        let problem = left
            .iter()
            .find(|other| table.has_same_key(other))
            .and_then(|other| table.difference(other));
        let missing = || {
            format!(
                "missing among {:?}",
                left.iter()
                    .take(2)
                    .map(|other| other.label())
                    .collect::<Vec<_>>()
            )
        };
        return Some(format!(
            "{}: {}",
            table.label(),
            problem.unwrap_or_else(missing)
        ));
    }
    left.first()
        .map(|table| format!("{} tables too many, such as {}", left.len(), table.label()))
}
