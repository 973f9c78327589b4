//! Finds the calls whose results can differ between planning and running.

use sql_syntax::{Token, tokenize};

use crate::statement::{is_any_keyword, is_name};

/// The beginnings, in lower case, of the names of functions that are random, or depend on the process's state or on
/// the position of a row in its block.
const VOLATILE_PREFIXES: [&str; 30] = [
    "rand",
    "generateuuid",
    "generateulid",
    "generaterandom",
    "generatesnowflake",
    "generateserial",
    "datetimetouuid",
    "fuzz",
    "obfuscate",
    "arrayrandom",
    "arrayshuffle",
    "arraypartial",
    "block",
    "rownumberin",
    "running",
    "neighbor",
    "nowinblock",
    "lowcardinality",
    "uptime",
    "filesystem",
    "queryid",
    "query_id",
    "currentquery",
    "current_query",
    "initialquery",
    "initial_query",
    "getsetting",
    "isconstant",
    "numbers_mt",
    "timeseries",
];

const CLOCKS: [&str; 11] = [
    "now",
    "now64",
    "today",
    "yesterday",
    "curdate",
    "current_date",
    "current_timestamp",
    "localtime",
    "localtimestamp",
    "utctimestamp",
    "utc_timestamp",
];

/// The beginnings of the names of functions whose result never falls when the time that they are given rises.
const MONOTONIC_PREFIXES: [&str; 13] = [
    "tostartof",
    "todate",
    "tounixtimestamp",
    "tomonday",
    "totimezone",
    "add",
    "subtract",
    "date_add",
    "date_sub",
    "dateadd",
    "datesub",
    "datetrunc",
    "date_trunc",
];

/// A bracket after one of these is not a call.
const KEYWORDS: [&str; 14] = [
    "select", "from", "join", "on", "where", "having", "and", "or", "not", "between", "as", "in",
    "all", "exists",
];

fn lowercase_name(token: &Token<'_>) -> Option<String> {
    is_name(token).then(|| token.value().to_ascii_lowercase())
}

fn starts_with_any(token: &Token<'_>, prefixes: &[&str]) -> bool {
    lowercase_name(token).is_some_and(|name| prefixes.iter().any(|prefix| name.starts_with(prefix)))
}

pub(super) fn calls_volatile_function(query: &str) -> bool {
    let tokens: Vec<_> = tokenize(query).collect();
    tokens.windows(2).any(|pair| {
        // `APPLY f` calls a function without brackets.
        pair[0].is_keyword("apply")
            || (pair[1].is_symbol('(') && starts_with_any(&pair[0], &VOLATILE_PREFIXES))
    })
}

/// How a query depends on the clock, which it reads once for its plan and again when it runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ClockUse {
    pub is_read: bool,
    /// The two readings differ even within one second.
    pub has_fractions: bool,
    /// A later reading may give an earlier bound.
    pub is_irregular: bool,
}

impl ClockUse {
    pub(super) fn from_query(query: &str) -> Self {
        let tokens: Vec<_> = tokenize(query).collect();
        let mut clock = Self::default();
        // For each open bracket, whether a rising value inside it gives a rising value outside.
        let mut brackets = Vec::new();
        for (index, token) in tokens.iter().enumerate() {
            let previous = index.checked_sub(1).map(|previous| &tokens[previous]);
            let is_inverted =
                previous.is_some_and(|previous| ["-", "*", "/", "%"].contains(&previous.text));
            if token.is_symbol('(') {
                let function =
                    previous.filter(|name| is_name(name) && !is_any_keyword(name, &KEYWORDS));
                let is_subtracted =
                    function.is_some() && index > 1 && tokens[index - 2].is_symbol('-');
                let is_monotonic =
                    function.is_none_or(|name| starts_with_any(name, &MONOTONIC_PREFIXES));
                brackets.push(is_monotonic && !is_inverted && !is_subtracted);
            } else if token.is_symbol(')') {
                brackets.pop();
            } else if let Some(name) =
                lowercase_name(token).filter(|name| CLOCKS.contains(&name.as_str()))
            {
                clock.is_read = true;
                clock.has_fractions |= name == "now64";
                clock.is_irregular |= is_inverted || brackets.contains(&false);
            }
        }
        let branches = tokens
            .iter()
            .any(|token| token.is_symbol('%') || token.is_symbol('?'));
        clock.is_irregular |= clock.is_read && branches;
        clock
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_is_irregular_only_where_a_bound_can_fall() {
        for (condition, is_irregular) in [
            ("time > now() - INTERVAL 1 HOUR", false),
            ("(time > toStartOfDay(now()) AND time < today() + 1)", false),
            ("time > x - toSecond(now())", true),
            ("time > x - (now() - y)", true),
            ("time > x + now() % 60", true),
        ] {
            let clock = ClockUse::from_query(&format!("SELECT 1 FROM t WHERE {condition}"));
            assert_eq!(
                (clock.is_read, clock.is_irregular),
                (true, is_irregular),
                "{condition}"
            );
        }
    }
}
