//! Makes the queries that aggregate one table read partial aggregates of it instead, and merge those.
//!
//! This only proposes a text. Its plan decides whether it runs; see [`ScanPlan::with_partials`].

use std::collections::BTreeSet;

use sql_protocol::Table;
use sql_syntax::{TokenKind, quote_identifier};

use super::aliases::matcher;
use super::edits::Edits;
use super::outline::{Clause, Outline, Select, Span};
use crate::pushdown::{Call, PartialTable, ScanPlan, Tables};
use crate::schema::select_from_stream;

/// Further queries stay as they are, since each repeats the columns of its table.
const PARTIAL_TABLES_MAX: usize = 16;

/// Stands for `database.table` before the name of a column, since a subquery belongs to no database.
const QUALIFIER: &str = "_partial_source";

const KEY_CLAUSES: [Clause; 2] = [Clause::Where, Clause::GroupBy];
const AGGREGATING_CLAUSES: [Clause; 6] = [
    Clause::With,
    Clause::Select,
    Clause::Having,
    Clause::Window,
    Clause::Qualify,
    Clause::OrderBy,
];

/// A simple aggregate in the text.
struct WrittenCall {
    span: Span,
    call: Call,
    /// The name that ClickHouse gives it, also within the name of a larger expression.
    name: String,
}

/// Returns the new text and the tables that it reads, or `None` if nothing in `plan` qualifies. `database` is the
/// current one, `is_standard` is the value of `standard_sql`, and `ids` are unused.
#[must_use]
pub fn merge_partials(
    query: &str,
    database: &str,
    tables: &Tables,
    plan: &ScanPlan,
    is_standard: bool,
    mut ids: impl Iterator<Item = u32>,
) -> Option<(String, Vec<PartialTable>)> {
    let outline = &Outline::new(query);
    let defined = defined_names(outline);
    let mut edits = Edits::default();
    let mut partials = Vec::new();

    for select in &outline.selects {
        let Some((table, span, has_alias)) = only_table(outline, select, database, tables) else {
            continue;
        };

        let tokens =
            (select.clauses(&AGGREGATING_CLAUSES)).flat_map(|span| outline.own_tokens(span));
        let written: Vec<_> = tokens
            .filter_map(|index| read_call(outline, index, table, &defined))
            .collect();
        let calls = written.iter().map(|written| written.call).collect();
        let is_hidden = span.len() == 1 && defined.contains(&table.name);
        if is_hidden || partials.len() == PARTIAL_TABLES_MAX || !plan.can_merge(table.id, &calls) {
            continue;
        }

        let partial = PartialTable::new(ids.next()?, table, &calls, is_standard);
        let mut source = format!("({})", select_from_stream(&partial.table));
        if !has_alias {
            let qualifiers = full_qualifiers(outline, select, table);
            let alias = if qualifiers.is_empty() {
                table.name.as_str()
            } else {
                QUALIFIER
            };
            source = format!("{source} AS {}", quote_identifier(alias));
            for qualifier in qualifiers {
                edits.replace_all(qualifier, QUALIFIER);
            }
        }

        edits.replace_all(span, &source);
        for WrittenCall { span, call, name } in written {
            let merge = partial.merge_expression(call);
            edits.replace_all(span, &format!("({merge} AS {})", quote_identifier(&name)));
        }
        partials.push(partial);
    }

    (!partials.is_empty()).then(|| (edits.apply(outline, outline.all()), partials))
}

/// The names that may stand for something else than a table or its column: those at either end of an element of
/// `WITH`, and the aliases of tables.
fn defined_names(outline: &Outline<'_>) -> BTreeSet<String> {
    let mut indexes = Vec::new();
    for select in &outline.selects {
        let definitions = select.clause(Clause::With).unwrap_or_default();
        for element in outline.split(definitions.clone()) {
            indexes.extend([element.start, element.end - 1]);
        }
        let follows_keyword =
            |index: &usize| outline.is_any_keyword(index - 1, &["as", "recursive"]);
        indexes.extend(outline.own_tokens(definitions).filter(follows_keyword));
        let is_alias = |&index: &usize| {
            let follows_table =
                outline.is_symbol(index - 1, ')') || !outline.is_kind(index - 1, TokenKind::Symbol);
            follows_table
                && !outline.is_any_keyword(index - 1, &["from", "join"])
                && !outline.is_symbol(index + 1, '.')
        };
        let sources = outline.level(select.clause(Clause::From).unwrap_or_default());
        indexes.extend(sources.filter(is_alias));
    }
    let names = indexes.into_iter().filter_map(|index| outline.name(index));
    names.map(String::from).collect()
}

/// The table, the tokens of its name, and whether it has an alias, if that is all there is in the `FROM` clause.
fn only_table<'t>(
    outline: &Outline<'_>,
    select: &Select,
    database: &str,
    tables: &'t Tables,
) -> Option<(&'t Table, Span, bool)> {
    let Span { start, end } = select.clause(Clause::From)?;
    let (database, last) = if outline.is_symbol(start + 1, '.') {
        (outline.name(start)?, start + 2)
    } else {
        (database.into(), start)
    };
    let name = outline.name(last)?;
    let has_alias = match end.checked_sub(last + 1)? {
        0 => false,
        1 if !outline.is_keyword(last + 1, "final") => true,
        2 if outline.is_keyword(last + 1, "as") => true,
        _ => return None,
    };
    let mut tables = tables.values();
    let table = tables.find(|table| table.database == database && table.name == name)?;
    Some((table, start..last + 1, has_alias))
}

/// The tokens of `database.table` in each `database.table.column`, which is how Metabase names columns.
fn full_qualifiers(outline: &Outline<'_>, select: &Select, table: &Table) -> Vec<Span> {
    let is_part = |index: usize, part: &str| {
        outline.name(index).is_some_and(|name| name == part) && outline.is_symbol(index + 1, '.')
    };
    let clauses = (select.clauses(&KEY_CLAUSES)).chain(select.clauses(&AGGREGATING_CLAUSES));
    clauses
        .flat_map(|span| outline.own_tokens(span))
        .filter(|&index| is_part(index, &table.database) && is_part(index + 2, &table.name))
        .map(|index| index..index + 3)
        .collect()
}

/// Reads the call whose function is at `index`, if it is a simple aggregate of the table.
fn read_call(
    outline: &Outline<'_>,
    index: usize,
    table: &Table,
    defined: &BTreeSet<String>,
) -> Option<WrittenCall> {
    let function = outline.function(index)?;
    let end = outline.partner(index + 1) + 1;
    if outline.is_any_keyword(end, &["over", "filter"]) {
        return None;
    }
    let arguments = index + 2..end - 1;
    let (column, argument) = match outline.tokens.get(arguments.clone())? {
        [] => (None, ""),
        [token] if token.is_symbol('*') => (None, ""),
        [token] if token.text == "1" => (None, "1"),
        _ => {
            let position = match outline.column(arguments.clone()) {
                Some(name) if defined.contains(&*name) => None,
                Some(name) => (table.columns.iter()).position(|column| column.name == name),
                None => {
                    let text = Edits::default().apply(outline, arguments);
                    (table.columns.iter()).position(|column| matcher(&column.name) == text)
                }
            }?;
            (Some(position as u32), table.columns[position].name.as_str())
        }
    };
    Some(WrittenCall {
        span: index..end,
        call: Call::new(&function, column, table)?,
        name: format!("{}({argument})", outline.name(index)?),
    })
}
