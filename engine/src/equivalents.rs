//! What to write for the forms of other dialects that ClickHouse refuses.
//!
//! Errors and the table in docs/reference/sql-dialect.md both come from `EQUIVALENTS`.

use sql_protocol::EngineError;
use sql_syntax::{Token, TokenKind, tokenize};

use self::Sign::{Functions, Syntax, Tokens};
use crate::error::{code, engine_error};

/// How a form shows. Patterns are tokens in lower case with spaces between them, in which `…` stands for any tokens and
/// `1h` for any duration.
enum Sign {
    /// The error names one of these as an unknown function.
    Functions(&'static [&'static str]),
    /// The statement has a syntax error and one of these patterns.
    Syntax(&'static [&'static str]),
    /// It has this error and one of these patterns.
    Tokens(u32, &'static [&'static str]),
}

/// The signs of a form, an example of it, and what to write. The texts are Markdown.
#[rustfmt::skip]
const EQUIVALENTS: &[(&[Sign], &str, &str)] = &[
    (&[Functions(&["mean"])], "`mean(v)`", "`avg(v)`"),
    (&[Functions(&["first", "last", "arg_min", "arg_max", "selector_first", "selector_last"]),
        Syntax(&["first ( … order by", "last ( … order by"])],
        "`first(v)`, `last(v, time)`", "`argMin(v, time)`, `argMax(v, time)`"),
    (&[Functions(&["spread"])], "`spread(v)`", "`max(v) - min(v)`"),
    (&[Functions(&["difference", "non_negative_difference"])], "`difference(v)`", "`v - lag(v) OVER (ORDER BY time)`"),
    (&[Functions(&["derivative", "non_negative_derivative"])],
        "`derivative(v)`", "`(v - lag(v) OVER w) / (time - lag(time) OVER w)::float`"),
    (&[Functions(&["cumulative_sum"])], "`cumulative_sum(v)`", "`sum(v) OVER (ORDER BY time)`"),
    (&[Functions(&["moving_average"])], "`moving_average(v, 3)`", "`avg(v) OVER (ORDER BY time ROWS 2 PRECEDING)`"),
    (&[Functions(&["top", "bottom"]), Syntax(&["select top ("])], "`top(v, 3)`", "`ORDER BY v DESC LIMIT 3`"),
    (&[Tokens(code::UNKNOWN_IDENTIFIER, &["time ( 1h"])], "`GROUP BY time(5m)`", "`GROUP BY time_bucket('5 minutes', time)`"),
    (&[Tokens(code::UNKNOWN_IDENTIFIER, &["- 1h", "+ 1h"]), Tokens(code::UNKNOWN_TYPE, &[": : interval"])],
        "`1h`, `'1 hour'::interval`", "`INTERVAL 1 HOUR`"),
    (&[Functions(&["time_bucket_gapfill", "date_bin_gapfill", "locf"]), Syntax(&["group by … fill ("])],
        "`fill(…)`, `time_bucket_gapfill`", "`ORDER BY bucket WITH FILL STEP INTERVAL 5 MINUTE`"),
    (&[Functions(&["percentile", "percentile_cont", "quantile_cont", "approx_percentile_cont"]), Syntax(&["percentile_cont ("])],
        "`percentile(v, 90)`, `percentile_cont(0.9)`", "`quantileExactInclusive(0.9)(v)`"),
    (&[Functions(&["mode"]), Syntax(&["mode ( ) within"])], "`mode(v)`", "`topK(1)(v)[1]`, an estimate"),
    (&[Syntax(&["string_agg ( … order by", "array_agg ( … order by", "group_concat ( … order by"])],
        "`string_agg(host, ',' ORDER BY time)`", "`arrayStringConcat(arrayMap(p -> p.2, arraySort(groupArray((time, host)))), ',')`"),
    (&[Functions(&["bool_and", "bool_or", "every"])], "`bool_and(up)`, `bool_or(up)`", "`min(up)`, `max(up)`"),
    (&[Functions(&["approx_count_distinct", "approx_distinct"])], "`approx_count_distinct(v)`", "`uniq(v)`"),
    (&[Functions(&["variance"])], "`variance(v)`", "`var_samp(v)`"),
    (&[Functions(&["regr_slope"])], "`regr_slope(y, x)`", "`covar_pop(y, x) / var_popIf(x, y IS NOT NULL)`"),
    (&[Tokens(code::BAD_ARGUMENTS, &["range interval", "range between interval"])],
        "`ORDER BY time RANGE INTERVAL '1 hour' PRECEDING`", "`ORDER BY toUnixTimestamp64Milli(time) RANGE 3600000 PRECEDING`"),
    (&[Tokens(code::ILLEGAL_TYPE_OF_ARGUMENT, &["* interval", "interval ' *"])], "`n * INTERVAL '1 hour'`", "`toIntervalHour(n)`"),
    (&[Functions(&["to_char", "strftime"])], "`to_char(time, 'YYYY-MM-DD HH24:MI')`", "`formatDateTime(time, '%Y-%m-%d %H:%i')`"),
    (&[Functions(&["to_timestamp", "to_date", "strptime"])],
        "`to_timestamp(seconds)`, `to_date(text, 'YYYY-MM-DD')`", "`toDateTime64(seconds, 6)`, `parseDateTime(text, '%Y-%m-%d')`"),
    (&[Functions(&["epoch", "unix_timestamp"])], "`epoch(time)`", "`extract(epoch FROM time)`"),
    (&[Functions(&["split_part", "string_to_array"])], "`split_part(text, ',', 2)`", "`splitByString(',', ifNull(text, ''))[2]`"),
    (&[Functions(&["strpos"])], "`strpos(text, 'r')`", "`position(text, 'r')`"),
    (&[Functions(&["regexp_like"]), Syntax(&["~"])], "`text ~ 'a'`, `text =~ /a/`", "`match(text, 'a')`"),
    (&[Functions(&["json_extract_string"]), Syntax(&["- > >"])], "`text->>'key'`", "`JSONExtractString(text, 'key')`"),
    (&[Functions(&["try_cast"])], "`TRY_CAST(text AS int)`", "`toInt64OrNull(text)`"),
    (&[Functions(&["nvl"])], "`nvl(x, 0)`", "`coalesce(x, 0)`"),
    (&[Functions(&["random"])], "`random()`", "`randCanonical()`"),
    (&[Syntax(&["^"])], "`x ^ 2`", "`pow(x, 2)`"),
    (&[Functions(&["any"]), Syntax(&["any ( array ["])], "`x = ANY (ARRAY[1, 2])`", "`x IN (1, 2)`"),
    (&[Tokens(code::ILLEGAL_TYPE_OF_ARGUMENT, &["is distinct from", "is not distinct from", "< = >"])],
        "`n IS DISTINCT FROM v` for an integer and a float", "`n::float IS DISTINCT FROM v`"),
    (&[Syntax(&["lateral ("])], "`LATERAL`", "`ASOF JOIN`, or `ORDER BY time DESC LIMIT 1 BY host`"),
    (&[Tokens(code::UNKNOWN_TYPE, &["float8", "int4", "int8", "timestamptz"]), Syntax(&["timestamptz '", "timestamp with time zone"])],
        "`float8`, `int4`, `int8`, `timestamptz`", "`double`, `int`, `bigint`, `timestamp`"),
];

/// Adds the equivalent of each form in `statement` that can have caused the error.
#[must_use]
pub fn name_equivalents(error: EngineError, statement: &str) -> EngineError {
    let tokens = plain_tokens(statement);
    let advice: Vec<_> = (EQUIVALENTS.iter())
        .filter(|(signs, ..)| signs.iter().any(|sign| sign.shows(&error, &tokens)))
        .map(|(_, form, equivalent)| format!("for {form}, write {equivalent}").replace('`', ""))
        .collect();
    if advice.is_empty() {
        return error;
    }

    // ClickHouse's own guess goes by the spelling, and offers `tan` for `mean`.
    let message = error.message.split(". Maybe you meant").next();
    let message = message.unwrap_or_default();
    engine_error(error.code, format!("{message}; {}", advice.join("; ")))
}

impl Sign {
    fn shows(&self, error: &EngineError, tokens: &str) -> bool {
        let has_any = |patterns: &[&str]| patterns.iter().any(|it| has_pattern(tokens, it));
        match self {
            Functions(names) => unknown_function(error).is_some_and(|name| names.contains(&&*name)),
            Syntax(patterns) => error.code == code::SYNTAX_ERROR && has_any(patterns),
            Tokens(code, patterns) => error.code == *code && has_any(patterns),
        }
    }
}

/// The name in lower case.
fn unknown_function(error: &EngineError) -> Option<String> {
    let (_, rest) = error.message.split_once("unction with name ")?;
    let (name, _) = rest.split_once(" does not exist")?;
    Some(name.trim_matches(['`', '\'']).to_ascii_lowercase())
}

/// The tokens as in a pattern, with a space at each end. A string is just `'`.
fn plain_tokens(statement: &str) -> String {
    let plain = |token: Token<'_>| {
        let unit = token.text.trim_start_matches(|c: char| c.is_ascii_digit());
        let is_duration = unit != token.text && ["ms", "s", "m", "h", "d", "w"].contains(&unit);
        match token.kind {
            TokenKind::String => "'".to_owned(),
            TokenKind::Word if is_duration => "1h".to_owned(),
            _ => token.text.to_ascii_lowercase(),
        }
    };
    let tokens: Vec<_> = tokenize(statement).map(plain).collect();
    format!(" {} ", tokens.join(" "))
}

fn has_pattern(tokens: &str, pattern: &str) -> bool {
    let rest = pattern.split(" … ").try_fold(tokens, |rest, part| {
        let start = rest.find(&format!(" {part} "))?;
        Some(&rest[start + 1 + part.len()..])
    });
    rest.is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `HYPERBYTEDB_WRITE_DOCS=1 make test-quick` updates the table.
    #[test]
    fn manual_has_the_table_of_equivalents() {
        const HEADER: &str = "| Form | Write |\n|---|---|\n";
        let path = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../docs/reference/sql-dialect.md"
        );
        let page = std::fs::read_to_string(path).unwrap();
        let (before, rest) = page.split_once(HEADER).unwrap();
        let (table, after) = rest.split_once("\n\n").unwrap();

        let rows: Vec<_> = (EQUIVALENTS.iter())
            .map(|(_, form, equivalent)| format!("| {form} | {equivalent} |"))
            .collect();
        let rows = rows.join("\n");
        if std::env::var_os("HYPERBYTEDB_WRITE_DOCS").is_some() {
            return std::fs::write(path, format!("{before}{HEADER}{rows}\n\n{after}")).unwrap();
        }
        assert_eq!(table, rows);
    }
}
