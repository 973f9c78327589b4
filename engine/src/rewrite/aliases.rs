//! An alias that has the name of a column.
//!
//! In ClickHouse an alias hides the column of its name in the whole query. In standard SQL, conditions and the arguments
//! of aggregates see the column. `prefer_column_name_to_alias` is no remedy, since `GROUP BY time` would then ignore
//! the bucket. So each name that means the column is replaced by an expression that no alias can hide.

mod search;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use sql_protocol::EngineError;
use sql_syntax::{TokenKind, quote_identifier, quote_string};

use self::search::find_columns;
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
    qualify_in_subqueries(rewriter, select, &aliases)?;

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
            let has_alias =
                whole_items.contains(&index) || (outline.is_keyword(index + 1, "as") && !is_cast);
            // A matcher cannot have an alias, and `count` would take it for `*`.
            if has_alias || is_counted(outline, index) {
                (rewriter.edits).replace(index, &format!("materialize({column})"));
            } else {
                rewriter.edits.replace(index, &column);
            }
        }
    }
    Ok(())
}

fn is_counted(outline: &Outline<'_>, index: usize) -> bool {
    let is_opening =
        |token: usize| outline.is_symbol(token, '(') || outline.is_keyword(token, "all");
    let function = (0..index).rfind(|&token| !is_opening(token));
    (function.and_then(|token| outline.function(token)))
        .is_some_and(|name| name.starts_with("count"))
}

/// A correlated subquery would see the alias too. A matcher there would look at the subquery's own tables.
fn qualify_in_subqueries(
    rewriter: &mut Rewriter<'_>,
    select: &Select,
    aliases: &Aliases<'_>,
) -> Result<(), EngineError> {
    let outline = rewriter.outline;
    let clauses: &[Clause] = match select.clause(Clause::GroupBy) {
        Some(_) => &[Clause::Where],
        None => &[Clause::Select, Clause::Where],
    };
    let tokens = select
        .clauses(clauses)
        .flat_map(|it| outline.own_tokens(it));
    for open in tokens
        .filter(|&index| outline.is_symbol(index, '(') && outline.is_keyword(index + 1, "select"))
    {
        let inside = open + 1..outline.partner(open);
        for index in inside
            .clone()
            .filter(|&it| is_reference(outline, aliases, it))
        {
            if !rewriter.edits.is_replaced(index)
                && let Some(source) = rewriter.outer_source(select, &inside, index..index + 1)?
                && let Some(table) = source.qualifier()
            {
                let name = outline.tokens[index].text;
                (rewriter.edits).replace(index, &format!("{}.{name}", quote_identifier(table)));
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
                // Nor has `arrayJoin(tags) AS tags`, whose elements are meant to take the array's place.
                let is_element =
                    (definition.clone()).any(|index| outline.is_keyword(index, "arrayjoin"));
                if !is_column && !is_constant && !is_element {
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

/// The expression for the column, or `None` if the query's tables have none of that name.
fn column_expression(
    rewriter: &mut Rewriter<'_>,
    select: &Select,
    name: &str,
    definition: Span,
) -> Result<Option<String>, EngineError> {
    let outline = rewriter.outline;
    let sources = sources(outline, select);
    let from = select.clause(Clause::From).unwrap_or_default();
    let used = find_name(outline, definition, name);
    // This spares a question. A subquery in an expression may also take the column from the query around it.
    if let [source] = &sources[..]
        && used.is_some()
        && rewriter.table(source).is_none()
        && !is_in_expression(outline, select)
        && !outline
            .level(from.clone())
            .any(|index| outline.is_keyword(index, "array"))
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

/// Returns true for the unqualified name of an alias. An alias does not hide anything from its own definition.
fn is_reference(outline: &Outline<'_>, aliases: &Aliases<'_>, index: usize) -> bool {
    let definition = value_name(outline, index).and_then(|name| aliases.get(&*name));
    definition.is_some_and(|definition| !definition.contains(&index))
        && !outline.is_symbol(index.wrapping_sub(1), '.')
}

/// The token's name, unless it is that of a type, unit, function, table or placeholder, or a new one.
fn value_name<'a>(outline: &Outline<'a>, index: usize) -> Option<Cow<'a, str>> {
    let before = |distance: usize| index.wrapping_sub(distance);
    let is_length = outline.is_keyword(before(1), "interval")
        && (outline.is_symbol(index + 1, '*')
            || (outline.name(index + 1)).is_some_and(|it| Unit::from_keyword(&it).is_some()));
    let name = (outline.name(index)).filter(|_| outline.is_operand(index) || is_length)?;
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
