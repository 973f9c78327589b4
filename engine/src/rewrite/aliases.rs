//! An alias that has the name of a column.
//!
//! In ClickHouse an alias hides the column of its name in the whole query. In standard SQL, conditions and the arguments
//! of aggregates see the column. `prefer_column_name_to_alias` is no remedy, since `GROUP BY time` would then ignore
//! the bucket. So each name that means the column is replaced by an expression that no alias can hide.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use sql_protocol::EngineError;
use sql_syntax::{TokenKind, quote_identifier, quote_string};

use super::Rewriter;
use super::correlated::is_in_expression;
use super::interval::Unit;
use super::outline::{Clause, Outline, Select, Span};
use super::sources::sources;

/// The expressions of a query's aliases, by name.
type Aliases<'a> = BTreeMap<Cow<'a, str>, Span>;

/// A matcher sees only columns, and needs no name for their table. The brackets keep it from taking an `EXCEPT`.
pub(super) fn matcher(name: &str) -> String {
    let mut pattern = String::from("^");
    for character in name.chars() {
        if character.is_ascii_punctuation() && character != '_' {
            pattern.push('\\');
        }
        pattern.push(character);
    }
    format!("(COLUMNS({}))", quote_string(&(pattern + "$")))
}

pub(super) fn rewrite(rewriter: &mut Rewriter<'_>, select: &Select) -> Result<(), EngineError> {
    let outline = rewriter.outline;
    let aliases = aliases(outline, select);
    let mut tokens = outline.own_tokens(select.span());
    if !tokens.any(|index| is_reference(outline, &aliases, index)) {
        return Ok(());
    }

    let mut references: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for index in find_columns(rewriter, select, &aliases)? {
        let name = outline.tokens[index].value();
        references.entry(name).or_default().push(index);
    }

    let items = [Clause::With, Clause::Select, Clause::GroupBy].map(|c| outline.items(select, c));
    let whole_items: BTreeSet<_> = (items.iter().flatten())
        .filter(|item| item.expression.len() == 1 && item.alias.is_some())
        .map(|item| item.expression.start)
        .collect();
    for (name, indexes) in references {
        let definition = aliases[&name].clone();
        let Some(column) = column_expression(rewriter, select, &name, definition)? else {
            continue;
        };

        for index in indexes {
            let is_cast = outline.function(index.saturating_sub(2)).as_deref() == Some("cast");
            // A matcher cannot have an alias.
            if whole_items.contains(&index) || (outline.is_keyword(index + 1, "as") && !is_cast) {
                (rewriter.edits).replace(index, &format!("materialize({column})"));
            } else {
                rewriter.edits.replace(index, &column);
            }
        }
    }
    Ok(())
}

/// The aliases that would change the meaning of a column of their name.
fn aliases<'a>(outline: &Outline<'a>, select: &Select) -> Aliases<'a> {
    let mut aliases = Aliases::new();
    for clause in [Clause::With, Clause::Select, Clause::GroupBy] {
        for item in outline.items(select, clause) {
            let nested = nested_definitions(outline, item.expression.clone());
            let own = item.alias.map(|name| (name, item.expression));
            for (name, definition) in own.into_iter().chain(nested) {
                let is_column = outline.column(definition.clone()).as_ref() == Some(&name);
                // `WITH 5 AS time` has no counterpart in standard SQL, and can only be meant to hide the column.
                let is_constant = clause == Clause::With
                    && find_name(outline, definition.clone(), &name).is_none();
                if !is_column && !is_constant {
                    aliases.entry(name).or_insert(definition);
                }
            }
        }
    }
    aliases
}

/// The first token that uses this name as that of a column or an alias, with or without a qualifier.
fn find_name(outline: &Outline<'_>, span: Span, name: &str) -> Option<usize> {
    (outline.own_tokens(span)).find(|&index| value_name(outline, index).as_deref() == Some(name))
}

/// The aliases inside brackets and their expressions, as in `* REPLACE (x AS time)`.
fn nested_definitions<'a>(outline: &Outline<'a>, span: Span) -> Vec<(Cow<'a, str>, Span)> {
    let definition = |end: usize| {
        let name = outline.name(end + 1)?;
        let mut start = end;
        while start > span.start && !['(', ','].iter().any(|c| outline.is_symbol(start - 1, *c)) {
            start = outline.partner(start - 1).min(start - 1);
        }
        let is_cast = outline.function(start.saturating_sub(2)).as_deref() == Some("cast");
        (!is_cast).then_some((name, start..end))
    };
    (outline.own_tokens(span.clone()))
        .filter(|&index| outline.is_keyword(index, "as"))
        .filter_map(definition)
        .collect()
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

/// The names of aliases in the query that mean a column, if there is one of that name.
fn find_columns<'a>(
    rewriter: &'a Rewriter<'a>,
    select: &Select,
    aliases: &'a Aliases<'a>,
) -> Result<BTreeSet<usize>, EngineError> {
    let outline = rewriter.outline;
    let mut search = Search {
        rewriter,
        aliases,
        keys: BTreeSet::new(),
        columns: BTreeSet::new(),
    };
    search.query(select)?;
    let mut columns = search.columns;
    for key in plain_partition_keys(outline, select) {
        columns.remove(&key);
    }

    // The parameters of a lambda hide both the alias and the column.
    let is_arrow =
        |&index: &usize| outline.is_symbol(index, '-') && outline.is_symbol(index + 1, '>');
    for arrow in outline.own_tokens(select.span()).filter(is_arrow) {
        let start = outline.partner(arrow - 1);
        let parameters: Vec<_> = (start..arrow).map(|index| outline.name(index)).collect();
        let ends_lambda =
            |&index: &usize| outline.is_symbol(index, ',') || outline.partner(index) < index;
        let end = outline.level(arrow..outline.tokens.len()).find(ends_lambda);

        for index in start..end.unwrap_or(arrow) {
            if parameters.contains(&outline.name(index)) {
                columns.remove(&index);
            }
        }
    }
    Ok(columns)
}

/// The expression for the column, or `None` if the query's tables have none of that name.
fn column_expression(
    rewriter: &mut Rewriter<'_>,
    select: &Select,
    name: &str,
    definition: Span,
) -> Result<Option<String>, EngineError> {
    let outline = rewriter.outline;
    let sources = sources(outline, select);
    let used = find_name(outline, definition, name);
    // This spares a question. A subquery in an expression may also take the column from the query around it.
    if let [source] = &sources[..]
        && used.is_some()
        && rewriter.table(source).is_none()
        && !is_in_expression(outline, select)
    {
        return Ok(Some(matcher(name)));
    }

    let mut holders = Vec::new();
    for source in &sources {
        if (rewriter.has_column(source, name)?).unwrap_or(used.is_some()) {
            holders.push(source);
        }
    }
    let first = match holders[..] {
        [] => return Ok(None),
        [_] => return Ok(Some(matcher(name))),
        [first, ..] => first,
    };

    // `USING` makes one column of several.
    let from = select.clause(Clause::From).unwrap_or_default();
    let all = format!("{} FROM {}", matcher(name), rewriter.text(from.clone()));
    let query = rewriter.query_at(from.start, &all);
    let matches = rewriter.ask_without_rows(format!("DESCRIBE ({query})"))?;
    if matches.is_some_and(|columns| columns.lines().count() == 1) {
        return Ok(Some(matcher(name)));
    }

    // Of several tables, take the one that the alias is made from, or else the first, as ClickHouse does.
    let qualified = used.filter(|&index| outline.is_symbol(index - 1, '.'));
    let table = qualified.and_then(|index| outline.name(index - 2));
    Ok(Some(match table.as_deref().or(first.qualifier()) {
        Some(table) => format!("{}.{}", quote_identifier(table), quote_identifier(name)),
        None => matcher(name),
    }))
}

struct Search<'a> {
    rewriter: &'a Rewriter<'a>,
    aliases: &'a Aliases<'a>,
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
                || (groups_by_all && !self.rewriter.has_aggregate(item.expression.clone(), true)?)
            {
                self.keys.insert(self.values(item.expression.clone()));
                if item.alias.is_some() || item.expression.len() > 1 {
                    self.take(item.expression.clone());
                }
            }
        }
        let list = select.clause(Clause::Select).unwrap_or_default();
        let is_grouped = select.clause(Clause::GroupBy).is_some()
            || self.rewriter.has_aggregate(list.clone(), false)?;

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
            // A bare name selects an alias of `WITH`.
            let name = outline.column(item.expression.clone());
            let definition = name.and_then(|name| self.aliases.get(&*name));
            let is_alias_itself =
                item.alias.is_none() && definition.is_some_and(|it| !list.contains(&it.start));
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
            .filter(|&index| is_reference(outline, self.aliases, index));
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

    /// A key that is just a name means the alias. Any other is computed from the column.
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
            let is_window = outline.is_keyword(outline.call_end(index), "over");
            let call = outline.aggregate_span(index);
            if !outline
                .own_tokens(call.clone())
                .any(|i| is_reference(outline, self.aliases, i))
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

    fn values(&self, span: Span) -> Vec<Cow<'a, str>> {
        let tokens = self.rewriter.outline.tokens[span].iter();
        tokens.map(|token| token.value()).collect()
    }
}

/// Returns true for the unqualified name of an alias. An alias does not hide anything from its own definition.
fn is_reference(outline: &Outline<'_>, aliases: &Aliases<'_>, index: usize) -> bool {
    let definition = value_name(outline, index).and_then(|name| aliases.get(&*name));
    definition.is_some_and(|definition| !definition.contains(&index))
        && !outline.is_symbol(index.wrapping_sub(1), '.')
}

/// The token's name, unless it is that of a type, unit, function, table or placeholder, or a new one.
fn value_name<'a>(outline: &Outline<'a>, index: usize) -> Option<Cow<'a, str>> {
    let name = outline.name(index).filter(|_| outline.is_operand(index))?;
    let before = |distance: usize| index.wrapping_sub(distance);
    let is_one_of =
        |index: usize, symbols: &str| symbols.chars().any(|c| outline.is_symbol(index, c));
    let takes_unit = |function: String| {
        ["extract", "diff", "add", "sub"]
            .iter()
            .any(|end| function.ends_with(end))
    };
    let is_unit =
        Unit::from_keyword(&name).is_some() && outline.function(before(2)).is_some_and(takes_unit);
    let is_other = outline.is_any_keyword(before(1), &["as", "over"])
        || outline.is_symbol(before(1), '{')
        || (outline.is_symbol(before(1), ':') && outline.is_symbol(before(2), ':'))
        || is_one_of(index + 1, ".(")
        || outline.is_kind(index + 1, TokenKind::String);
    (!is_other && !is_unit).then_some(name)
}
