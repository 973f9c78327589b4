//! What the node's tables tell about the names in a statement. This spares ordinary statements a question to ClickHouse.

use sql_protocol::{ColumnType, EngineError, Table};

use super::Rewriter;
use super::origins::definitions;
use super::outline::{Clause, Outline, Select, Span};
use super::sources::{Source, query_bracket, sources};

/// The innermost query that contains the token.
pub(super) fn query_at<'a>(outline: &'a Outline<'a>, index: usize) -> Option<&'a Select> {
    (outline.selects.iter()).find(|select| select.span().contains(&index))
}

fn find_column(table: &Table, name: &str) -> Option<ColumnType> {
    let column = table.columns.iter().find(|column| column.name == name)?;
    Some(column.column_type())
}

impl<'a> Rewriter<'a> {
    /// `None` for a subquery, a name from `WITH`, a table function or a table of ClickHouse.
    pub(super) fn table(&self, source: &Source<'_>) -> Option<&'a Table> {
        if query_bracket(self.outline, source).is_some() {
            return None;
        }

        let database = (source.span.len() > 1)
            .then(|| self.outline.name(source.span.start))
            .flatten();
        (self.analyzer).table(database.as_deref(), source.table.as_deref()?)
    }

    /// Returns `None` if ClickHouse cannot analyze the source by itself.
    pub(super) fn has_column(
        &mut self,
        source: &Source<'_>,
        name: &str,
    ) -> Result<Option<bool>, EngineError> {
        if let Some(table) = self.table(source) {
            return Ok(Some(find_column(table, name).is_some()));
        }

        let all = format!("* FROM {}", self.text(source.span.clone()));
        let query = self.query_at(source.span.start, &all);
        let description = self.ask_without_rows(format!("DESCRIBE ({query})"))?;
        let start = format!("{name}\t");
        Ok(description.map(|rows| rows.lines().any(|row| row.starts_with(&start))))
    }

    /// Returns true if any table of the statement has a tag of this name.
    pub(super) fn is_tag_name(&self, name: &str) -> bool {
        let outline = self.outline;
        (outline.selects.iter())
            .flat_map(|select| sources(outline, select))
            .filter_map(|source| self.table(&source))
            .any(|table| find_column(table, name) == Some(ColumnType::Tag))
    }

    /// The type of a column of the query's only table, if the tokens are its name and nothing can have made it null.
    pub(super) fn column_type(&self, span: Span) -> Option<ColumnType> {
        let select = query_at(self.outline, span.start)?;
        self.column_type_in(select, span)
    }

    /// As [`Self::column_type`], for a name that may stand in a subquery of `select`.
    pub(super) fn column_type_in(&self, select: &Select, span: Span) -> Option<ColumnType> {
        let outline = self.outline;
        let span = outline.without_brackets(span);
        let name = outline.column(span.clone())?;
        let [source] = &sources(outline, select)[..] else {
            return None;
        };

        let is_of_source =
            span.len() == 1 || outline.name(span.end - 3).as_deref() == source.qualifier();
        let has_totals = (select
            .clauses(&[Clause::GroupBy, Clause::Subtotals])
            .flatten())
        .any(|index| outline.is_any_keyword(index, &["rollup", "cube", "grouping"]));
        let has_lambda = (select.span())
            .any(|index| outline.is_symbol(index, '-') && outline.is_symbol(index + 1, '>'));
        if !is_of_source || has_totals || has_lambda {
            return None;
        }

        let column_type = find_column(self.table(source)?, &name)?;
        (definitions(outline, span, &name).is_empty()).then_some(column_type)
    }
}
