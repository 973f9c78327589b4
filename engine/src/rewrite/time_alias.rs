//! An alias called `time`.
//!
//! In ClickHouse an alias hides the column of its name in the whole query. In standard SQL, conditions and the arguments
//! of aggregates see the column. `prefer_column_name_to_alias` is no remedy, since `GROUP BY time` would then ignore
//! the bucket. So each `time` that means the column is replaced by an expression that no alias can hide.

use std::borrow::Cow;
use std::collections::BTreeSet;

use sql_protocol::EngineError;
use sql_syntax::{TokenKind, quote_identifier};

use super::Rewriter;
use super::outline::{Clause, Item, Outline, Select, Span};

/// A matcher sees only columns, and needs no name for their table. The brackets keep it from taking an `EXCEPT`.
const MATCHER: &str = "(COLUMNS('^time$'))";

pub(super) fn rewrite(rewriter: &mut Rewriter<'_>, select: &Select) -> Result<(), EngineError> {
    let outline = rewriter.outline;
    let items = [Clause::With, Clause::Select, Clause::GroupBy].map(|c| outline.items(select, c));
    let is_time = |item: &&Item<'_>| item.alias.as_deref() == Some("time");
    let alias = items.iter().flatten().find(is_time);
    let definition = alias.map(|alias| alias.expression.clone());
    let mut expressions = items.iter().flatten().map(|item| item.expression.clone());
    let nested = || expressions.find_map(|span| nested_definition(outline, span));
    let Some(definition) = definition.or_else(nested) else {
        return Ok(());
    };

    if outline.column(definition.clone()).as_deref() == Some("time") {
        return Ok(());
    }
    // `WITH 5 AS time` has no counterpart in standard SQL, and is no bucket.
    let is_constant = !(outline.own_tokens(definition.clone()))
        .any(|index| outline.name(index).as_deref() == Some("time"));
    if is_constant && items[0].iter().any(|item| is_time(&item)) {
        return Ok(());
    }

    let mut columns = find_columns(rewriter, select)?;
    // An alias does not hide anything from its own definition.
    columns.retain(|index| !definition.contains(index));
    if columns.is_empty() {
        return Ok(());
    }
    let Some(column) = column_expression(rewriter, select, definition)? else {
        return Ok(());
    };

    let whole_items: BTreeSet<_> = (items.iter().flatten())
        .filter(|item| item.expression.len() == 1)
        .map(|item| item.expression.start)
        .collect();
    for index in columns {
        let is_cast = outline.function(index.saturating_sub(2)).as_deref() == Some("cast");
        // A matcher cannot have an alias.
        if whole_items.contains(&index) || (outline.is_keyword(index + 1, "as") && !is_cast) {
            rewriter
                .edits
                .replace(index, &format!("materialize({column})"));
        } else {
            rewriter.edits.replace(index, &column);
        }
    }
    Ok(())
}

/// The expression that is called `time` inside brackets, as in `* REPLACE (x AS time)`.
fn nested_definition(outline: &Outline<'_>, span: Span) -> Option<Span> {
    let is_alias = |&index: &usize| {
        outline.is_keyword(index, "as") && outline.name(index + 1).as_deref() == Some("time")
    };
    let mut aliases = outline.own_tokens(span.clone()).filter(is_alias);
    aliases.find_map(|end| {
        let mut start = end;
        while start > span.start && !['(', ','].iter().any(|c| outline.is_symbol(start - 1, *c)) {
            start = outline.partner(start - 1).min(start - 1);
        }
        let is_cast = outline.function(start.saturating_sub(2)).as_deref() == Some("cast");
        (!is_cast).then_some(start..end)
    })
}

/// The keys of `PARTITION BY` that are a single token. Like those of `GROUP BY`, they mean the alias.
fn plain_partition_keys(outline: &Outline<'_>, select: &Select) -> Vec<usize> {
    let clauses = select.clauses(&[
        Clause::With,
        Clause::Select,
        Clause::Window,
        Clause::Qualify,
        Clause::OrderBy,
    ]);
    let tokens = clauses.flat_map(|span| outline.own_tokens(span));
    let lists = tokens.filter(|&index| {
        outline.is_keyword(index, "partition") && outline.is_keyword(index + 1, "by")
    });
    let keys = lists.flat_map(|index| {
        let ends_list = |&index: &usize| {
            outline.partner(index) < index
                || outline.is_any_keyword(index, &["order", "rows", "range", "groups"])
        };
        let end = outline
            .level(index + 2..outline.tokens.len())
            .find(ends_list);
        outline.split(index + 2..end.unwrap_or(index + 2))
    });
    keys.filter(|key| key.len() == 1)
        .map(|key| key.start)
        .collect()
}

/// The tokens `time` in the query that mean the column.
fn find_columns(rewriter: &Rewriter<'_>, select: &Select) -> Result<BTreeSet<usize>, EngineError> {
    let outline = rewriter.outline;
    let mut search = Search {
        rewriter,
        keys: BTreeSet::new(),
        columns: BTreeSet::new(),
    };
    search.query(select)?;
    let mut columns = search.columns;
    for key in plain_partition_keys(outline, select) {
        columns.remove(&key);
    }
    // The parameter of a lambda hides both the alias and the column.
    let is_parameter =
        |&index: &usize| outline.is_symbol(index + 1, '-') && outline.is_symbol(index + 2, '>');
    let parameters: Vec<_> = columns.iter().copied().filter(is_parameter).collect();
    for parameter in parameters {
        let ends_lambda =
            |&index: &usize| outline.is_symbol(index, ',') || outline.partner(index) < index;
        let end = outline
            .level(parameter..outline.tokens.len())
            .find(ends_lambda);
        for index in parameter..end.unwrap_or(parameter + 1) {
            columns.remove(&index);
        }
    }
    Ok(columns)
}

/// The expression for the column, or `None` if the query's tables have no `time`.
fn column_expression(
    rewriter: &mut Rewriter<'_>,
    select: &Select,
    definition: Span,
) -> Result<Option<String>, EngineError> {
    const AFTER_TABLE: [&str; 14] = [
        "join", "inner", "left", "right", "full", "cross", "asof", "any", "all", "semi", "anti",
        "global", "array", "final",
    ];
    let outline = rewriter.outline;
    let Some(from) = select.clause(Clause::From) else {
        return Ok(None);
    };
    let is_time = |&index: &usize| outline.name(index).as_deref() == Some("time");
    let used = outline.own_tokens(definition).find(is_time);
    let first_table_end = (outline.level(from.clone()).skip(1)).find(|&index| {
        outline.is_symbol(index, ',') || outline.is_any_keyword(index, &AFTER_TABLE)
    });
    if used.is_some() && first_table_end.is_none() {
        return Ok(Some(MATCHER.to_owned()));
    }
    let tables = rewriter.text(from.clone());
    let query = rewriter.query_at(from.start, &format!("{MATCHER} FROM {tables}"));
    let matches = rewriter.ask(format!("DESCRIBE ({query})"))?;
    Ok(match matches.map(|columns| columns.lines().count()) {
        None if used.is_none() => None,
        None | Some(1) => Some(MATCHER.to_owned()),
        // Of several tables, take the one that the alias is made from, or else the first, as ClickHouse does.
        Some(_) => {
            let qualified = used.filter(|&index| outline.is_symbol(index - 1, '.'));
            let table = qualified.map(|index| index - 2);
            let table = table.or(first_table_end.map(|end| end - 1));
            let table = table.and_then(|index| outline.name(index));
            Some(table.map_or(MATCHER.to_owned(), |name| {
                format!("{}.time", quote_identifier(&name))
            }))
        }
    })
}

struct Search<'a> {
    rewriter: &'a Rewriter<'a>,
    /// The keys of `GROUP BY`, as the values of their tokens.
    keys: BTreeSet<Vec<Cow<'a, str>>>,
    columns: BTreeSet<usize>,
}

impl<'a> Search<'a> {
    fn query(&mut self, select: &Select) -> Result<(), EngineError> {
        let outline = self.rewriter.outline;
        self.join_conditions(select.clause(Clause::From).unwrap_or_default());
        for condition in select.clauses(&[Clause::Prewhere, Clause::Where]) {
            self.take(condition);
        }
        for item in outline.items(select, Clause::GroupBy) {
            self.group_key(item.expression);
        }
        let items = outline.items(select, Clause::Select);
        let groups_by_all = self
            .keys
            .iter()
            .any(|key| matches!(key.as_slice(), [word] if word.eq_ignore_ascii_case("all")));
        for (position, item) in items.iter().enumerate() {
            let mut names = item
                .alias
                .iter()
                .cloned()
                .chain([(position + 1).to_string().into()]);
            if names.any(|name| self.keys.contains(&[name][..]))
                || (groups_by_all && !self.has_aggregate(item.expression.clone(), true)?)
            {
                self.keys.insert(self.values(item.expression.clone()));
                if item.alias.is_some() || item.expression.len() > 1 {
                    self.take(item.expression.clone());
                }
            }
        }
        let list = select.clause(Clause::Select).unwrap_or_default();
        let is_grouped =
            select.clause(Clause::GroupBy).is_some() || self.has_aggregate(list, false)?;

        for item in outline.items(select, Clause::With) {
            if !outline
                .own_tokens(item.expression.clone())
                .any(|i| outline.is_keyword(i, "over"))
            {
                self.take(item.expression.clone());
            }
            self.calls(item.expression, is_grouped)?;
        }
        for item in items {
            let is_alias_itself =
                item.alias.is_none() && outline.column(item.expression.clone()).is_some();
            if is_grouped {
                self.calls(item.expression, is_grouped)?;
            } else if !is_alias_itself {
                self.take(item.expression);
            }
        }
        if !is_grouped {
            self.take(select.clause(Clause::Window).unwrap_or_default());
        }
        for clause in select.clauses(&[
            Clause::Having,
            Clause::Window,
            Clause::Qualify,
            Clause::OrderBy,
        ]) {
            self.calls(clause, is_grouped)?;
        }
        Ok(())
    }

    fn take(&mut self, span: Span) {
        let outline = self.rewriter.outline;
        let references = outline
            .own_tokens(span)
            .filter(|&index| is_reference(outline, index));
        self.columns.extend(references);
    }

    fn join_conditions(&mut self, from: Span) {
        let outline = self.rewriter.outline;
        let mut is_condition = false;
        for index in outline.level(from) {
            if outline.is_any_keyword(index, &["on", "join"]) {
                is_condition = outline.is_keyword(index, "on");
            } else if is_condition {
                self.take(index..outline.partner(index) + 1);
            }
        }
    }

    /// A key that is just `time` means the alias. Any other is computed from the column.
    fn group_key(&mut self, mut span: Span) {
        let outline = self.rewriter.outline;
        if outline.is_keyword(span.start, "grouping") && outline.is_keyword(span.start + 1, "sets")
        {
            span.start += 2;
        } else if matches!(
            outline.function(span.start).as_deref(),
            Some("rollup" | "cube")
        ) {
            span.start += 1;
        }
        if outline.is_symbol(span.start, '(')
            && let Some(keys) = outline.elements(span.clone())
        {
            for key in keys {
                self.group_key(key);
            }
        } else {
            self.keys.insert(self.values(span.clone()));
            if span.len() > 1 {
                self.take(span);
            }
        }
    }

    /// After grouping, only aggregates and the keys can see the column. Without grouping, windows see it too.
    fn calls(&mut self, span: Span, is_grouped: bool) -> Result<(), EngineError> {
        let outline = self.rewriter.outline;
        if span.len() > 1 && self.keys.contains(&self.values(span.clone())) {
            self.take(span.clone());
        }
        for index in outline.own_tokens(span) {
            if outline.function(index).is_none()
                || outline.is_any_keyword(index, &["over", "filter"])
            {
                continue;
            }
            let end = outline.call_end(index);
            let is_window = outline.is_keyword(end, "over");
            let call = index..if is_window {
                outline.partner(end + 1) + 1
            } else {
                end
            };
            if !outline
                .own_tokens(call.clone())
                .any(|i| is_reference(outline, i))
            {
                continue;
            }
            let sees_column = if is_window {
                !is_grouped
            } else {
                self.keys.contains(&self.values(call.clone()))
                    || self.rewriter.is_aggregate(index)?
            };
            if sees_column {
                self.take(call);
            }
        }
        Ok(())
    }

    fn has_aggregate(&self, span: Span, counts_windows: bool) -> Result<bool, EngineError> {
        let outline = self.rewriter.outline;
        for index in outline.own_tokens(span) {
            if self.rewriter.is_aggregate(index)?
                && (counts_windows || !outline.is_keyword(outline.call_end(index), "over"))
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn values(&self, span: Span) -> Vec<Cow<'a, str>> {
        let tokens = self.rewriter.outline.tokens[span].iter();
        tokens.map(|token| token.value()).collect()
    }
}

/// Returns true for a `time` that is neither qualified nor a type, function, table, placeholder or new name.
fn is_reference(outline: &Outline<'_>, index: usize) -> bool {
    let before = |distance: usize| index.wrapping_sub(distance);
    if outline.name(index).as_deref() != Some("time") || !outline.is_operand(index) {
        return false;
    }
    let is_one_of =
        |index: usize, symbols: &str| symbols.chars().any(|c| outline.is_symbol(index, c));
    let is_other = outline.is_any_keyword(before(1), &["as", "over"])
        || is_one_of(before(1), ".{")
        || (outline.is_symbol(before(1), ':') && outline.is_symbol(before(2), ':'))
        || is_one_of(index + 1, ".(")
        || outline.is_kind(index + 1, TokenKind::String);
    !is_other
}
