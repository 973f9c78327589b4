//! Keeps the names of the result's columns. ClickHouse names a column without an alias after its expression, in a
//! spelling of its own, so a rewritten one gets the name that `DESCRIBE` gives for the original statement.

use sql_syntax::{TokenKind, quote_identifier};

use super::Rewriter;
use super::aliases::matcher;
use super::edits::Edits;
use super::outline::{Clause, Outline, Span};

/// If the original is invalid, the columns that `repairs` leave alone get their names from the statement with those edits.
pub(super) fn keep(rewriter: &mut Rewriter<'_>, repairs: Option<&Edits>) {
    let outline = rewriter.outline;
    let items = (outline.selects.iter()).flat_map(|select| outline.items(select, Clause::Select));
    let mut renamed: Vec<Span> = items
        .filter(|item| item.alias.is_none() && rewriter.edits.touches(item.expression.clone()))
        .map(|item| item.expression)
        .filter(|span| !is_matcher(outline, span.clone()))
        // A matcher has replaced such a name, and keeps it.
        .filter(|span| !is_matcher_of_name(rewriter, span.clone()))
        .collect();
    // A marker would hide a column from an outer query that uses its name.
    renamed.retain(|span| {
        let quoted = quoted_name(outline, span.clone()).map(str::to_owned);
        let Some(name) = quoted.or_else(|| plain_name(rewriter, span.clone())) else {
            return true;
        };
        (rewriter.edits).wrap(span.clone(), "", &format!(" AS {name}"));
        false
    });
    if renamed.is_empty() || outline.is_keyword(0, "explain") {
        return;
    }

    let marker = |span: &Span| format!("_hyperbytedb_{}", span.start);
    let mut marked = rewriter.edits.clone();
    for span in &renamed {
        marked.wrap(span.clone(), "", &format!(" AS {}", marker(span)));
    }
    // The statement is invalid, or has an element that takes no alias.
    let Some(markers) = column_names(rewriter, &marked) else {
        return;
    };
    let original = Edits::default();
    let names_with =
        |edits: &Edits| column_names(rewriter, edits).filter(|names| names.len() == markers.len());
    let mut names = names_with(&original);
    let mut described = &original;
    if names.is_none()
        && let Some(repairs) = repairs
        && renamed.iter().any(|span| !repairs.touches(span.clone()))
    {
        names = names_with(repairs);
        described = repairs;
    }

    for span in renamed {
        let marker = marker(&span);
        let position = markers.iter().position(|name| *name == marker);
        let name = position.and_then(|position| names.as_ref()?.get(position).cloned());
        let name = name.filter(|_| !described.touches(span.clone()));
        // ClickHouse has no name for what it would have refused.
        let name = name.unwrap_or_else(|| original.apply(outline, span.clone()));
        let alias = format!(" AS {}", quote_identifier(&name));
        rewriter.edits.wrap(span, "", &alias);
    }
}

/// Returns true for `*` and `COLUMNS(…)`, which take no alias, with their modifiers.
pub(super) fn is_matcher(outline: &Outline<'_>, span: Span) -> bool {
    let is_star = |index: usize| outline.is_symbol(index, '*') && outline.is_operand(index);
    outline.call(span.start).as_deref() == Some("columns") || outline.level(span).any(is_star)
}

fn is_matcher_of_name(rewriter: &Rewriter<'_>, span: Span) -> bool {
    let name = rewriter.outline.column(span.clone());
    name.is_some_and(|name| rewriter.text(span).trim() == matcher(&name))
}

/// A name in the statement that spells the expression, such as `"avg(n)"`, with its quotes.
fn quoted_name<'a>(outline: &Outline<'a>, span: Span) -> Option<&'a str> {
    let expression: String = outline.tokens[span.clone()]
        .iter()
        .map(|token| token.text)
        .collect();
    let is_reference = |&index: &usize| {
        outline.is_kind(index, TokenKind::QuotedIdentifier)
            && !outline.is_keyword(index.wrapping_sub(1), "as")
            && outline.tokens[index].value().replace(' ', "") == expression
    };
    if span.len() <= 1 {
        return None;
    }
    let reference = outline.all().find(is_reference);
    reference.map(|index| outline.tokens[index].text)
}

/// The name in quotes of an aggregate such as `sum(bytes)`. ClickHouse keeps its spelling, and so need not be asked.
fn plain_name(rewriter: &Rewriter<'_>, span: Span) -> Option<String> {
    let outline = rewriter.outline;
    let [function, _, column, _] = &outline.tokens[span.clone()] else {
        return None;
    };

    let is_plain = matches!(
        outline.call(span.start)?.as_str(),
        "sum" | "count" | "median"
    ) && function.kind == TokenKind::Word
        && column.kind == TokenKind::Word
        && rewriter
            .column_type(span.start + 2..span.start + 3)
            .is_some();
    is_plain.then(|| quote_identifier(&format!("{}({})", function.text, column.text)))
}

fn column_names(rewriter: &Rewriter<'_>, edits: &Edits) -> Option<Vec<String>> {
    let name = |line: &str| line.split('\t').next().unwrap_or(line).to_owned();
    Some(describe(rewriter, edits)?.lines().map(name).collect())
}

/// A line with the name and type of each column of the edited statement; `None` if that is invalid.
pub(super) fn describe(rewriter: &Rewriter<'_>, edits: &Edits) -> Option<String> {
    let outline = rewriter.outline;
    let mut sql = edits.apply(outline, outline.all());
    if !outline.is_any_keyword(0, &["describe", "desc"]) {
        sql = format!("DESCRIBE ({sql})");
    }
    // ClickHouse runs scalar subqueries even to describe a statement.
    rewriter.analyzer.answer_without_rows(&sql)
}
