//! Makes the further reads of a table name copies of it, so that each has a stream of its own.
//!
//! This only proposes a text. Its plan decides whether it runs; see [`crate::pushdown::ScanPlan::with_copies`].

use sql_protocol::Table;
use sql_syntax::{quote_identifier, tokenize};

use super::edits::Edits;
use super::outline::Outline;
use super::sources::{Source, query_bracket, sources};
use crate::schema::{INTERNAL_DATABASE, view_name};
use crate::statement::is_name;

/// Further reads share a stream, since each copy repeats the columns of its table.
const COPIES_MAX: usize = 16;

/// These virtual columns would show the name of a copy. A parameter of the type `Identifier` could name them.
const REVEALING_NAMES: [&str; 3] = ["_table", "_database", "Identifier"];

/// A table with the columns and rows of another one.
pub struct TableCopy {
    /// It has an id of its own, which the node does not know.
    pub table: Table,
    pub source_id: u32,
}

/// Returns the new text and the copies that it reads, or `None` if it names none of `tables` twice. `database` is the
/// current one, and `ids` are unused.
#[must_use]
pub fn name_copies<'t>(
    query: &str,
    database: &str,
    tables: impl Iterator<Item = &'t Table>,
    mut ids: impl Iterator<Item = u32>,
) -> Option<(String, Vec<TableCopy>)> {
    let may_reveal_copy = tokenize(query)
        .filter(is_name)
        .any(|token| REVEALING_NAMES.iter().any(|name| token.value() == *name));
    if may_reveal_copy {
        return None;
    }

    let outline = &Outline::new(query);
    let mut all_sources: Vec<Source<'_>> = outline
        .selects
        .iter()
        .flat_map(|select| sources(outline, select))
        .collect();
    // The first keeps its name. Only a table without an alias is likely to be named in `database.table.column`.
    all_sources.sort_by_key(|source| source.alias.is_some());

    let mut edits = Edits::default();
    let mut copies = Vec::new();
    for table in tables {
        let further_reads = all_sources
            .iter()
            .filter(|source| is_table(outline, source, table, database))
            .skip(1)
            .take(COPIES_MAX - copies.len());
        for source in further_reads {
            let copy = copy_table(table, ids.next()?);
            let name = match source.alias {
                Some(_) => view_name(&copy.table),
                None => format!(
                    "{} AS {}",
                    view_name(&copy.table),
                    quote_identifier(&table.name)
                ),
            };
            edits.replace_all(source.span.clone(), &name);
            copies.push(copy);
        }
    }

    (!copies.is_empty()).then(|| (edits.apply(outline, outline.all()), copies))
}

fn is_table(outline: &Outline<'_>, source: &Source<'_>, table: &Table, database: &str) -> bool {
    let is_in_database = match source.span.len() {
        1 => table.database == database && query_bracket(outline, source).is_none(),
        _ => outline.name(source.span.start).as_deref() == Some(&table.database),
    };
    is_in_database && source.table.as_deref() == Some(&table.name)
}

fn copy_table(source: &Table, id: u32) -> TableCopy {
    TableCopy {
        table: Table {
            id,
            database: INTERNAL_DATABASE.to_owned(),
            name: format!("copy{id}"),
            columns: source.columns.clone(),
        },
        source_id: source.id,
    }
}
