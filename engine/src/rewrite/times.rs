//! Tells from its tokens whether an expression is a time that comes from the column `time`.

use std::borrow::Cow;
use std::collections::BTreeMap;

use sql_syntax::TokenKind;

use super::edits::Edits;
use super::outline::{Clause, Outline, Span};

/// Functions that return a time if one of their first two arguments is a time.
const ROUNDING_PREFIXES: [&str; 11] = [
    "tostartof",
    "todate",
    "tomonday",
    "totimezone",
    "date_trunc",
    "datetrunc",
    "date_bin",
    "time_bucket",
    "timeslot",
    "add",
    "subtract",
];
/// Functions that return one of the values of their first argument.
const SELECTORS: [&str; 10] = [
    "min",
    "max",
    "any",
    "argmin",
    "argmax",
    "first_value",
    "last_value",
    "lag",
    "lead",
    "tonullable",
];

pub(super) struct Times<'a> {
    outline: &'a Outline<'a>,
    /// For each alias, whether all its definitions in the statement are times.
    aliases: BTreeMap<Cow<'a, str>, bool>,
}

impl<'a> Times<'a> {
    pub fn new(outline: &'a Outline<'a>) -> Self {
        let mut times = Self {
            outline,
            aliases: BTreeMap::new(),
        };
        for select in &outline.selects {
            for clause in [Clause::With, Clause::Select, Clause::GroupBy] {
                for item in outline.items(select, clause) {
                    if let Some(alias) = item.alias {
                        let is_time = times.is_time(item.expression, &Edits::default());
                        *times.aliases.entry(alias).or_insert(true) &= is_time;
                    }
                }
            }
        }
        times
    }

    /// A name that `edits` has replaced is the column, whatever an alias of that name is.
    pub fn is_time(&self, span: Span, edits: &Edits) -> bool {
        let outline = self.outline;
        let mut span = outline.without_brackets(span);
        let is_sign =
            |&index: &usize| outline.is_symbol(index, '+') || outline.is_symbol(index, '-');
        if let Some(sign) = outline.level(span.clone()).find(is_sign) {
            // The difference of two times is a number.
            if !outline.is_kind(sign + 1, TokenKind::Number) && !is_interval(outline, sign + 1) {
                return false;
            }
            span.end = sign;
        }
        if let Some(value) = cast_to_time(outline, span.clone()) {
            return self.is_time(value, edits);
        }
        if let Some(name) = outline.column(span.clone()) {
            if edits.is_replaced(span.start) || (name == "time" && span.len() > 1) {
                return name == "time";
            }
            return (self.aliases.get(&*name).copied()).unwrap_or(name == "time");
        }
        let Some(function) = outline.function(span.start) else {
            return false;
        };
        let end = outline.partner(span.start + 1) + 1;
        let candidates = if end != span.end && !outline.is_keyword(end, "over") {
            0
        } else if ROUNDING_PREFIXES.iter().any(|p| function.starts_with(*p)) {
            2
        } else {
            usize::from(SELECTORS.contains(&function.as_str()))
        };
        let mut arguments = outline.arguments(span.start).into_iter().take(candidates);
        arguments.any(|argument| self.is_time(argument, edits))
    }
}

/// The value in `CAST(value AS type)`, `CAST(value, 'type')` or `value::type`, if the type is a date or a time.
pub(super) fn cast_to_time(outline: &Outline<'_>, span: Span) -> Option<Span> {
    let is_call = outline.function(span.start).as_deref() == Some("cast")
        && outline.partner(span.start + 1) + 1 == span.end;
    let inner = if is_call {
        span.start + 2..span.end - 1
    } else {
        span
    };
    let ends_value = |&index: &usize| {
        if is_call {
            outline.is_keyword(index, "as") || outline.is_symbol(index, ',')
        } else {
            outline.is_symbol(index, ':') && outline.is_symbol(index + 1, ':')
        }
    };
    let end = outline.level(inner.clone()).filter(ends_value).last()?;
    let is_time_type = (end..inner.end).any(|index| {
        let name = outline.tokens[index].text.to_ascii_lowercase();
        name.contains("date") || name.contains("timestamp")
    });
    is_time_type.then_some(inner.start..end)
}

/// Returns true if an interval begins at the token.
pub(super) fn is_interval(outline: &Outline<'_>, index: usize) -> bool {
    outline.is_keyword(index, "interval")
        || (outline.function(index)).is_some_and(|name| name.starts_with("tointerval"))
}
