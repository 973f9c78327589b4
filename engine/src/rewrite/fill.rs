//! `ORDER BY … WITH FILL`.

mod key_expressions;

use std::ops::Range;

use sql_protocol::EngineError;
use sql_syntax::TokenKind;

use super::buckets::read_interval;
use super::grid::{Grid, instant, resolution_ns};
use super::interval::{DAY, Interval, SECOND};
use super::outline::{Clause, Outline, Select, Span};
use super::times::Times;
use super::{Rewriter, refusal};

/// From 2000 to 2100. Without bounds, the rows are taken to lie in these years.
const USUAL_TIMES: Range<i64> = 10_957 * DAY..47_482 * DAY;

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
        let find =
            |start: usize, keywords: &[&str]| find_keyword(outline, start..span.end, keywords);
        let with = find(span.start, &["with"]).filter(|i| outline.is_keyword(i + 1, "fill"))?;
        let bound = |keyword: &str| {
            let start = find(with, &[keyword])? + 1;
            Some(start..find(start, &["to", "step", "staleness"]).unwrap_or(span.end))
        };
        let expression = sort_expression(outline, span.clone());
        Some(Self {
            is_descending: outline.is_any_keyword(expression.end, &["desc", "descending"]),
            expression,
            from: bound("from"),
            to: bound("to"),
            step: bound("step"),
        })
    }
}

/// The first of the keywords after the span's first token.
fn find_keyword(outline: &Outline<'_>, span: Span, keywords: &[&str]) -> Option<usize> {
    let mut following = outline.level(span).skip(1);
    following.find(|&index| !outline.is_operand(index) && outline.is_any_keyword(index, keywords))
}

/// A key of `ORDER BY` without its modifiers.
fn sort_expression(outline: &Outline<'_>, key: Span) -> Span {
    const MODIFIERS: [&str; 6] = ["asc", "ascending", "desc", "descending", "nulls", "with"];
    key.start..find_keyword(outline, key.clone(), &MODIFIERS).unwrap_or(key.end)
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
        key_expressions::check(rewriter, select, &key)?;
        check_fractional_step(rewriter, select, &key)?;
        let key = align_to_grid(rewriter, select, key)?;
        cast_bounds(rewriter, times, select, key)?;
    }
    Ok(())
}

/// The selected expression that a key names by its alias or position, or else the key itself.
fn key_definition(outline: &Outline<'_>, select: &Select, key: &Span) -> Span {
    let items = outline.items(select, Clause::Select);
    let first = outline.tokens[key.start].value();
    let is_selected = |position: usize| {
        let alias = items[position].alias.as_deref();
        key.len() == 1 && (alias == Some(&*first) || first == (position + 1).to_string())
    };
    match (0..items.len()).find(|&position| is_selected(position)) {
        Some(position) => items[position].expression.clone(),
        None => key.clone(),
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

    let definition = rewriter.text(key_definition(rewriter.outline, select, &key.expression));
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

/// Puts the bounds on the grid of the key, and checks that the step stays on it. Returns the bounds that are left.
fn align_to_grid(
    rewriter: &mut Rewriter<'_>,
    select: &Select,
    mut key: FilledKey,
) -> Result<FilledKey, EngineError> {
    let definition = key_definition(rewriter.outline, select, &key.expression);
    let Some(grid) = Grid::for_key(rewriter, select, definition)? else {
        return Ok(key);
    };

    let mut from = None;
    if let Some(span) = key.from.clone()
        && let Some(bound) = grid.bound(rewriter, span)?
    {
        from = grid.floor(rewriter, bound)?;
    }

    // `TO` is exclusive.
    let mut to = None;
    if let Some(span) = key.to.clone()
        && let Some(bound) = grid.bound(rewriter, span)?
    {
        to = if key.is_descending {
            grid.floor(rewriter, bound)?
        } else {
            grid.ceiling(rewriter, bound)?
        };
    }

    // Where both bounds are the start of one bucket, the ceiling of a date lies in the bucket before.
    if !key.is_descending && to.is_some() {
        to = to.max(from);
    }

    check_clock_changes(rewriter, &grid, &key, from, to)?;

    let key_type = key_type(rewriter, select, &key);
    for (span, time) in [(&mut key.from, from), (&mut key.to, to)] {
        if let Some(time) = time
            && let Some(span) = span.take()
        {
            let bound = format!("CAST({}, {key_type})", instant(time));
            rewriter.edits.replace_all(span, &bound);
        }
    }
    Ok(key)
}

/// ClickHouse adds the step to the last row that it has filled in, so a step that leaves the grid never returns to it.
fn check_clock_changes(
    rewriter: &mut Rewriter<'_>,
    grid: &Grid,
    key: &FilledKey,
    from: Option<i64>,
    to: Option<i64>,
) -> Result<(), EngineError> {
    let Some(step) = key.step.clone() else {
        return Ok(());
    };
    let (start, end) = if key.is_descending {
        (to, from)
    } else {
        (from, to)
    };
    let usual = start.unwrap_or(USUAL_TIMES.start)..end.unwrap_or(USUAL_TIMES.end);
    if keep_on_grid(rewriter, grid, step.clone(), usual)? {
        return Ok(());
    }

    // Without a bound, only the buckets between the rows are filled.
    let rows = grid.times_of_rows(rewriter, USUAL_TIMES)?;
    if keep_on_grid(
        rewriter,
        grid,
        step,
        start.unwrap_or(rows.start)..end.unwrap_or(rows.end),
    )? {
        return Ok(());
    }
    Err(refusal(
        "the STEP of WITH FILL would miss the buckets once the clocks of their time zone change; fill days as \
         toDate(time, zone) with STEP INTERVAL 1 DAY, and shorter buckets in UTC or by single hours, or give bounds \
         in WHERE, or a FROM and a TO, between which the clocks do not change",
    ))
}

/// Returns true if the step stays on the grid during these times, as it is or as a number of days.
fn keep_on_grid(
    rewriter: &mut Rewriter<'_>,
    grid: &Grid,
    step: Span,
    times: Range<i64>,
) -> Result<bool, EngineError> {
    if !grid.is_left_by(
        rewriter,
        &rewriter.text(step.clone()),
        times.start,
        times.end,
    )? {
        return Ok(true);
    }
    if let Some(days) = in_calendar_days(rewriter, step.clone())?
        && !grid.is_left_by(rewriter, &days, times.start, times.end)?
    {
        rewriter.edits.replace_all(step, &days);
        return Ok(true);
    }
    Ok(false)
}

/// A step such as 86400 or `INTERVAL 24 HOUR` as an interval of days, which follows the clocks.
fn in_calendar_days(
    rewriter: &mut Rewriter<'_>,
    step: Span,
) -> Result<Option<String>, EngineError> {
    let (_, value) = rewriter.evaluate(step.clone())?.unwrap_or_default();
    let length = match read_interval(rewriter, step)? {
        Some(interval) => interval.nanoseconds(),
        None => (value.parse().ok()).and_then(|seconds| SECOND.checked_mul(seconds)),
    };
    let length = length.filter(|length| length % DAY == 0);
    Ok(length.map(|length| format!("INTERVAL {} DAY", length / DAY)))
}

/// A constant expression for the type of the key.
fn key_type(rewriter: &Rewriter<'_>, select: &Select, key: &FilledKey) -> String {
    let outline = rewriter.outline;
    let value = if outline.is_kind(key.expression.start, TokenKind::Number) {
        key_definition(outline, select, &key.expression)
    } else {
        key.expression.clone()
    };
    format!("toTypeName(assumeNotNull({}))", rewriter.text(value))
}

/// ClickHouse wants the bounds in the type of the key, which for a bucket depends on its length and on settings.
fn cast_bounds(
    rewriter: &mut Rewriter<'_>,
    times: &Times<'_>,
    select: &Select,
    key: FilledKey,
) -> Result<(), EngineError> {
    let outline = rewriter.outline;
    let definition = key_definition(outline, select, &key.expression);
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

    let key_type = key_type(rewriter, select, &key);
    for (bound, rounds_up) in [(key.from, false), (key.to, !key.is_descending)] {
        let Some(bound) = bound else {
            continue;
        };
        let bound_type = expression_type(rewriter, bound.clone())?;
        let text = rewriter.literal_text(bound.clone());
        if bound_type.contains("String") && text.is_some_and(|text| text.contains(':')) {
            // As in a comparison with the column.
            (rewriter.edits).wrap(bound.clone(), "toDateTime64(", ", 9, 'UTC')");
        }
        if rounds_up && bound_type.contains("DateTime") {
            // `TO` is exclusive, so cutting it to a date would lose the day that has begun.
            let seconds = format!(", if({key_type} LIKE '%DateTime%', 0, 86399))");
            rewriter.edits.wrap(bound.clone(), "addSeconds(", &seconds);
        }
        if bound_type.contains("Date") || bound_type.contains("String") {
            let cast = format!("), {key_type})");
            rewriter.edits.wrap(bound, "CAST(assumeNotNull(", &cast);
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
