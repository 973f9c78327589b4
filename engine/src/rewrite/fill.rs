//! `ORDER BY … WITH FILL`.

use sql_protocol::EngineError;
use sql_syntax::TokenKind;

use super::buckets::read_interval;
use super::interval::{DAY, Interval, SECOND};
use super::outline::{Clause, Outline, Select, Span};
use super::times::Times;
use super::{Rewriter, refusal};

/// One key of an `ORDER BY` that has `WITH FILL`.
struct FilledKey {
    expression: Span,
    is_descending: bool,
    from: Option<Span>,
    to: Option<Span>,
    step: Option<Span>,
}

impl FilledKey {
    fn parse(outline: &Outline<'_>, span: Span) -> Option<Self> {
        const MODIFIERS: [&str; 6] = ["asc", "ascending", "desc", "descending", "nulls", "with"];
        let find = |start: usize, keywords: &[&str]| {
            let mut following = outline.level(start..span.end).skip(1);
            following.find(|&index| {
                !outline.is_operand(index) && outline.is_any_keyword(index, keywords)
            })
        };
        let with = find(span.start, &["with"]).filter(|i| outline.is_keyword(i + 1, "fill"))?;
        let bound = |keyword: &str| {
            let start = find(with, &[keyword])? + 1;
            Some(start..find(start, &["to", "step", "staleness"]).unwrap_or(span.end))
        };
        let end = find(span.start, &MODIFIERS)?;
        Some(Self {
            expression: span.start..end,
            is_descending: outline.is_any_keyword(end, &["desc", "descending"]),
            from: bound("from"),
            to: bound("to"),
            step: bound("step"),
        })
    }
}

pub(super) fn rewrite(
    rewriter: &mut Rewriter<'_>,
    times: &Times<'_>,
    select: &Select,
) -> Result<(), EngineError> {
    let outline = rewriter.outline;
    let keys = outline.split(select.clause(Clause::OrderBy).unwrap_or_default());
    let mut follows_series_key = false;
    for key in keys {
        let Some(key) = FilledKey::parse(outline, key) else {
            follows_series_key = true;
            continue;
        };
        // Only `FROM` adds rows before the first one of a series.
        if follows_series_key && key.from.is_some() && select.clause(Clause::Interpolate).is_some()
        {
            return Err(refusal(
                "INTERPOLATE with FROM would copy values from one series into the next; fill in a subquery, and select \
                 last_value(value) OVER (PARTITION BY series ORDER BY bucket) from it",
            ));
        }
        check_fractional_step(rewriter, select, &key)?;
        cast_bounds(rewriter, times, select, key)?;
    }
    Ok(())
}

/// The selected expression that a key names by its alias or position, or else the key itself.
fn key_definition(outline: &Outline<'_>, select: &Select, key: &FilledKey) -> Span {
    let items = outline.items(select, Clause::Select);
    let first = outline.tokens[key.expression.start].value();
    let is_selected = |position: usize| {
        let alias = items[position].alias.as_deref();
        key.expression.len() == 1 && (alias == Some(&*first) || first == (position + 1).to_string())
    };
    match (0..items.len()).find(|&position| is_selected(position)) {
        Some(position) => items[position].expression.clone(),
        None => key.expression.clone(),
    }
}

/// A step with a fraction has become a smaller unit. If the key cannot hold that, ClickHouse would silently fill nothing.
fn check_fractional_step(
    rewriter: &mut Rewriter<'_>,
    select: &Select,
    key: &FilledKey,
) -> Result<(), EngineError> {
    let Some(step) = key
        .step
        .clone()
        .filter(|step| rewriter.edits.touches(step.clone()))
    else {
        return Ok(());
    };
    let Some(step_ns) = read_interval(rewriter, step)?.and_then(Interval::nanoseconds) else {
        return Ok(());
    };

    let definition = rewriter.text(key_definition(rewriter.outline, select, key));
    let from = select
        .clause(Clause::From)
        .map_or("system.one".to_owned(), |from| rewriter.text(from));
    let query = rewriter.query_at(
        key.expression.start,
        &format!("({definition}) AS _key FROM {from}"),
    );
    let column = rewriter
        .analyzer
        .answer_without_rows(&format!("DESCRIBE ({query})"));
    let key_type = column.as_deref().and_then(|row| row.split('\t').nth(1));

    if step_ns % resolution_ns(key_type.unwrap_or_default()) == 0 {
        return Ok(());
    }
    Err(refusal(
        "the STEP of WITH FILL has a fraction that the type of its key cannot hold; write a whole number, or convert the \
         key with toDateTime64",
    ))
}

/// The smallest step of a type. One that is unknown counts as a date.
fn resolution_ns(data_type: &str) -> i64 {
    let scale = data_type.split_once("DateTime64(");
    match scale.and_then(|(_, rest)| rest.chars().next()?.to_digit(10)) {
        Some(digits) => SECOND / 10_i64.pow(digits),
        None if data_type.contains("DateTime") => SECOND,
        None => DAY,
    }
}

/// ClickHouse wants the bounds in the type of the key, which for a bucket depends on its length and on settings.
fn cast_bounds(
    rewriter: &mut Rewriter<'_>,
    times: &Times<'_>,
    select: &Select,
    key: FilledKey,
) -> Result<(), EngineError> {
    let outline = rewriter.outline;
    let definition = key_definition(outline, select, &key);
    if (key.from.is_none() && key.to.is_none())
        || !times.is_time(definition.clone(), &rewriter.edits)
    {
        return Ok(());
    }

    // The name of an aggregate's type is not a constant.
    for index in outline.own_tokens(definition.clone()) {
        if rewriter.is_aggregate(index)? {
            return Ok(());
        }
    }

    let is_position = outline.is_kind(key.expression.start, TokenKind::Number);
    let value = rewriter.text(if is_position {
        definition
    } else {
        key.expression
    });
    let key_type = format!("toTypeName(assumeNotNull({value}))");

    for (bound, rounds_up) in [(key.from, false), (key.to, !key.is_descending)] {
        let Some(bound) = bound else {
            continue;
        };
        let bound_type = expression_type(rewriter, bound.clone())?;
        if rounds_up && bound_type.contains("DateTime") {
            // `TO` is exclusive, so cutting it to a date would lose the day that has begun.
            let seconds = format!(", if({key_type} LIKE '%DateTime%', 0, 86399))");
            rewriter.edits.wrap(bound.clone(), "addSeconds(", &seconds);
        }
        if bound_type.contains("Date") || bound_type.contains("String") {
            let cast = format!(", {key_type})");
            rewriter.edits.wrap(bound, "CAST(", &cast);
        }
    }
    Ok(())
}

/// The empty string if the expression is not valid by itself.
fn expression_type(rewriter: &mut Rewriter<'_>, span: Span) -> Result<String, EngineError> {
    let query = rewriter.query_at(span.start, &format!("({}) AS _bound", rewriter.text(span)));
    let column = rewriter.ask(format!("DESCRIBE ({query})"))?;
    let data_type = column.as_deref().and_then(|row| row.split('\t').nth(1));
    Ok(data_type.unwrap_or_default().to_owned())
}
