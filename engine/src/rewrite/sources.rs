//! The tables and subqueries in a `FROM` clause.

use std::borrow::Cow;

use sql_syntax::quote_identifier;

use super::Rewriter;
use super::outline::{Clause, Outline, Select, Span};

/// These follow a table, and would pass for its alias.
#[rustfmt::skip]
const AFTER_TABLE: [&str; 19] = [
    "join", "inner", "left", "right", "full", "cross", "asof", "any", "all", "semi", "anti", "global", "array", "final",
    "natural", "paste", "on", "using", "sample",
];

pub(super) struct Source<'a> {
    /// Without the alias.
    pub span: Span,
    /// The name without its database. A subquery or a table function has none.
    pub table: Option<Cow<'a, str>>,
    pub alias: Option<Cow<'a, str>>,
}

impl<'a> Source<'a> {
    fn parse(outline: &Outline<'a>, start: usize) -> Self {
        let mut last = start;
        if outline.is_symbol(start + 1, '.') {
            last += 2;
        } else if outline.function(start).is_some() {
            last += 1;
        }
        let end = outline.partner(last) + 1;

        let alias = if outline.is_keyword(end, "as") {
            outline.name(end + 1)
        } else if outline.is_any_keyword(end, &AFTER_TABLE) {
            None
        } else {
            outline.name(end)
        };
        Self {
            span: start..end,
            table: outline.name(last),
            alias,
        }
    }

    /// The name that qualifies its columns in standard SQL.
    pub fn qualifier(&self) -> Option<&str> {
        self.alias.as_deref().or(self.table.as_deref())
    }

    /// The name of the column that [`super::repeats`] adds to tell its rows apart.
    pub fn identity_column(&self) -> String {
        format!("_row_{}", self.span.start)
    }

    /// Puts a subquery of the same name in its place in `select`. `before` is its text from the bracket to `FROM`.
    pub fn enclose(&self, rewriter: &mut Rewriter<'_>, select: &Select, before: &str) {
        let after = match (&self.table, &self.alias) {
            (Some(table), None) => {
                drop_databases(rewriter, select, table);
                format!(") AS {}", quote_identifier(table))
            }
            _ => ")".to_owned(),
        };
        rewriter.edits.wrap(self.span.clone(), before, &after);
    }
}

/// Shortens `database.table.column`, since the subquery that takes the table's place belongs to no database.
fn drop_databases(rewriter: &mut Rewriter<'_>, select: &Select, table: &str) {
    let outline = rewriter.outline;
    for index in select.span() {
        let is_full_name = outline.is_symbol(index + 1, '.')
            && outline.name(index + 2).as_deref() == Some(table)
            && outline.is_symbol(index + 3, '.');
        if is_full_name {
            rewriter.edits.replace_all(index..index + 2, "");
        }
    }
}

pub(super) fn sources<'a>(outline: &Outline<'a>, select: &Select) -> Vec<Source<'a>> {
    let from = select.clause(Clause::From).unwrap_or_default();
    let mut sources = Vec::new();
    let mut lists_arrays = false;
    for index in outline.level(from.clone()) {
        let follows_join = outline.is_keyword(index - 1, "join");
        if follows_join {
            lists_arrays = outline.is_keyword(index.wrapping_sub(2), "array");
        }

        let starts_source =
            index == from.start || follows_join || outline.is_symbol(index - 1, ',');
        if starts_source && !lists_arrays {
            let mut source = Source::parse(outline, index);
            // What follows the clause is the keyword of the next one.
            source.alias.take_if(|_| source.span.end >= from.end);
            sources.push(source);
        }
    }
    sources
}

/// The bracket of the subquery that a source is, or that `WITH` has given its name.
pub(super) fn query_bracket(outline: &Outline<'_>, source: &Source<'_>) -> Option<usize> {
    let start = source.span.start;
    if outline.is_symbol(start, '(') {
        return Some(start);
    }

    let name = source.table.as_ref().filter(|_| source.span.len() == 1)?;
    let around = (outline.selects.iter()).filter(|select| select.scope.contains(&start));
    let mut elements =
        around.flat_map(|select| outline.split(select.clause(Clause::With).unwrap_or_default()));
    let element = elements.find(|element| {
        !element.contains(&start)
            && outline.name(element.start).as_ref() == Some(name)
            && outline.is_keyword(element.start + 1, "as")
    })?;
    Some(outline.partner(element.end - 1))
}
