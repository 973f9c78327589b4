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

/// Returns true for `ROLLUP`, `CUBE` and `GROUPING SETS`.
pub(super) fn has_totals(outline: &Outline<'_>, select: &Select) -> bool {
    let mut keys = select
        .clauses(&[Clause::GroupBy, Clause::Subtotals])
        .flatten();
    keys.any(|index| outline.is_any_keyword(index, &["rollup", "cube", "grouping"]))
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

        if self.outline.is_symbol(source.span.start, '{') {
            return (self.analyzer).table(None, &self.literal_text(source.span.clone())?);
        }

        let database = (source.span.len() > 1)
            .then(|| self.outline.name(source.span.start))
            .flatten();
        let name = source.table.as_deref()?;
        self.analyzer.table(database.as_deref(), name)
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

    /// The source of `outer` that has the column which a name in its subquery `inside` refers to, if it is such a name.
    pub(super) fn outer_source(
        &mut self,
        outer: &Select,
        inside: &Span,
        name: Span,
    ) -> Result<Option<Source<'a>>, EngineError> {
        let outline = self.outline;
        let inner_sources: Vec<_> = (outline.selects.iter())
            .filter(|it| inside.contains(&it.span().start) && it.span().contains(&name.start))
            .flat_map(|select| sources(outline, select))
            .collect();
        let is_table =
            |source: &Source<'_>| source.table.is_some() && source.span.contains(&name.start);
        let column = outline.column(name.clone());
        let Some(column) = column.filter(|_| !inner_sources.iter().any(is_table)) else {
            return Ok(None);
        };

        if name.len() > 1 {
            let qualifier = outline.name(name.end - 3);
            let is_named = |source: &Source<'_>| source.qualifier() == qualifier.as_deref();
            let source = sources(outline, outer).into_iter().find(is_named);
            return Ok(source.filter(|_| !inner_sources.iter().any(is_named)));
        }

        let is_alias = outline.is_keyword(name.start - 1, "as")
            || !definitions(outline, name.clone(), &column).is_empty();
        if is_alias {
            return Ok(None);
        }
        for source in inner_sources
            .iter()
            .filter(|it| !it.span.contains(&name.start))
        {
            if self.has_column(source, &column)? != Some(false) {
                return Ok(None);
            }
        }
        for source in sources(outline, outer) {
            if self.has_column(&source, &column)? == Some(true) {
                return Ok(Some(source));
            }
        }
        Ok(None)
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
        let has_lambda = (select.span())
            .any(|index| outline.is_symbol(index, '-') && outline.is_symbol(index + 1, '>'));
        if !is_of_source || has_totals(outline, select) || has_lambda {
            return None;
        }

        let column_type = find_column(self.table(source)?, &name)?;
        (definitions(outline, span, &name).is_empty()).then_some(column_type)
    }
}
