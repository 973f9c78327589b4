//! Keeps the names of the result's columns. ClickHouse names a column without an alias after its expression, in a
//! spelling of its own, so a rewritten one gets the name that `DESCRIBE` gives for the original statement.

use sql_protocol::EngineError;
use sql_syntax::quote_identifier;

use super::Rewriter;
use super::edits::Edits;
use super::outline::{Clause, Span};

pub(super) fn keep(rewriter: &mut Rewriter<'_>) -> Result<(), EngineError> {
    let outline = rewriter.outline;
    let items = (outline.selects.iter()).flat_map(|select| outline.items(select, Clause::Select));
    let renamed: Vec<Span> = items
        .filter(|item| item.alias.is_none() && rewriter.edits.touches(item.expression.clone()))
        .map(|item| item.expression)
        .collect();
    if renamed.is_empty() || outline.is_keyword(0, "explain") {
        return Ok(());
    }

    let marker = |span: &Span| format!("_hyperbytedb_{}", span.start);
    let mut marked = rewriter.edits.clone();
    for span in &renamed {
        marked.wrap(span.clone(), "", &format!(" AS {}", marker(span)));
    }
    // The statement is invalid, or has an element that takes no alias.
    let Some(markers) = describe(rewriter, &marked)? else {
        return Ok(());
    };
    let original = Edits::default();
    let names = describe(rewriter, &original)?.filter(|names| names.len() == markers.len());
    for span in renamed {
        let marker = marker(&span);
        let position = markers.iter().position(|name| *name == marker);
        let name = position.and_then(|position| names.as_ref()?.get(position).cloned());
        // ClickHouse has no name for what it would have refused.
        let name = name.unwrap_or_else(|| original.apply(outline, span.clone()));
        let alias = format!(" AS {}", quote_identifier(&name));
        rewriter.edits.wrap(span, "", &alias);
    }
    Ok(())
}

fn describe(
    rewriter: &mut Rewriter<'_>,
    edits: &Edits,
) -> Result<Option<Vec<String>>, EngineError> {
    let outline = rewriter.outline;
    let mut sql = edits.apply(outline, outline.all());
    if !outline.is_any_keyword(0, &["describe", "desc"]) {
        sql = format!("DESCRIBE ({sql})");
    }
    let name = |line: &str| line.split('\t').next().unwrap_or(line).to_owned();
    Ok((rewriter.ask(sql)?).map(|columns| columns.lines().map(name).collect()))
}
