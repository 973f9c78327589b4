//! Turns chDB's error texts into messages for the user.

use sql_protocol::{EngineError, Start};
use sql_syntax::{Position, tokenize};

use crate::addresses::STATE_ADVICE;

/// ClickHouse's error codes.
pub mod code {
    pub const THERE_IS_NO_COLUMN: u32 = 8;
    pub const CANNOT_READ_ALL_DATA: u32 = 33;
    pub const BAD_ARGUMENTS: u32 = 36;
    pub const ILLEGAL_TYPE_OF_ARGUMENT: u32 = 43;
    pub const ILLEGAL_COLUMN: u32 = 44;
    pub const UNKNOWN_FUNCTION: u32 = 46;
    pub const UNKNOWN_IDENTIFIER: u32 = 47;
    pub const NOT_IMPLEMENTED: u32 = 48;
    pub const LOGICAL_ERROR: u32 = 49;
    pub const UNKNOWN_TYPE: u32 = 50;
    pub const TYPE_MISMATCH: u32 = 53;
    pub const ILLEGAL_TYPE_OF_COLUMN_FOR_FILTER: u32 = 59;
    pub const UNKNOWN_TABLE: u32 = 60;
    pub const SYNTAX_ERROR: u32 = 62;
    pub const ARGUMENT_OUT_OF_BOUND: u32 = 69;
    pub const CANNOT_CONVERT_TYPE: u32 = 70;
    pub const UNKNOWN_FORMAT: u32 = 73;
    pub const SAMPLING_NOT_SUPPORTED: u32 = 141;
    pub const TIMEOUT_EXCEEDED: u32 = 159;
    pub const READONLY: u32 = 164;
    pub const BAD_TYPE_OF_FIELD: u32 = 169;
    pub const BAD_GET: u32 = 170;
    pub const CANNOT_ALLOCATE_MEMORY: u32 = 173;
    pub const MULTIPLE_EXPRESSIONS_FOR_ALIAS: u32 = 179;
    pub const NOT_AN_AGGREGATE: u32 = 215;
    pub const MEMORY_LIMIT_EXCEEDED: u32 = 241;
    pub const NOT_ENOUGH_SPACE: u32 = 243;
    pub const NO_COMMON_TYPE: u32 = 386;
    pub const THROW_IF: u32 = 395;
    pub const TOO_MANY_ROWS_OR_BYTES: u32 = 396;
    pub const SYSTEM_ERROR: u32 = 425;
    pub const INVALID_LIMIT_EXPRESSION: u32 = 440;
    pub const SETTING_CONSTRAINT_VIOLATION: u32 = 452;
    pub const BAD_QUERY_PARAMETER: u32 = 457;
    pub const INVALID_WITH_FILL_EXPRESSION: u32 = 475;
    pub const ACCESS_DENIED: u32 = 497;
    pub const STD_EXCEPTION: u32 = 1001;
}

const SUM_OVERFLOW: &str = "a sum of integers does not fit into 64 bits; write sum(toInt128(n)) for all digits, or sum(n::float)";

pub const QUANTILE_MEMORY_ADVICE: &str = "median and quantile keep all values in memory; quantileTDigest(0.5)(v) needs little, and gives an estimate";

pub const WIDE_TIMES_ADVICE: &str = "the statement's range has a point that Date and DateTime cannot hold, so it has Date32 and \
    DateTime64 instead; to leave such points out, add WHERE time BETWEEN '1970-02-01' AND '2105-01-01'";

/// Other joins spill to disk by themselves. The setting names no second algorithm, so a join that it cannot serve is refused
/// instead of losing a condition.
const ASOF_MEMORY_ADVICE: &str = "an ASOF JOIN keeps its right side in memory, so select fewer rows of that side in a \
    subquery, or add SETTINGS join_algorithm = 'full_sorting_merge', which is slower but can spill to disk";

const ASOF_ALGORITHM_ADVICE: &str = "if an ASOF JOIN has USING (time), write ON a.time >= b.time instead. If you have chosen the \
    algorithm for one, move that join into a subquery of its own, with nothing but its keys and times in ON, and end only that \
    subquery with SETTINGS join_algorithm = 'full_sorting_merge'";

#[must_use]
pub fn has_asof_join(text: &str) -> bool {
    tokenize(text).any(|token| token.is_keyword("asof"))
}

/// Returns true if a merge join may run the `ASOF JOIN` of this text, although a hash join has failed.
#[must_use]
pub fn exceeds_hash_join(error: &EngineError, text: &str) -> bool {
    let is_unfit = error.code == code::MEMORY_LIMIT_EXCEEDED
        || error
            .message
            .starts_with("ASOF join not supported for type");
    is_unfit && has_asof_join(text)
}

/// The next step, if an `ASOF JOIN` in the statement's text can have caused the error.
#[must_use]
pub fn advice_on_asof_join(error: &EngineError, text: &str) -> Option<&'static str> {
    const ALGORITHM_REFUSALS: [&str; 5] = [
        "JOIN with mixed conditions supports only hash join",
        "Can't execute any of specified algorithms",
        "Cannot determine join keys",
        "Only `hash` join supports multiple ORs",
        "JOIN ON constant supported only with join algorithm",
    ];
    if !has_asof_join(text) {
        return None;
    }

    if error.code == code::MEMORY_LIMIT_EXCEEDED {
        return Some(ASOF_MEMORY_ADVICE);
    }
    ALGORITHM_REFUSALS
        .iter()
        .any(|refusal| error.message.starts_with(refusal))
        .then_some(ASOF_ALGORITHM_ADVICE)
}

/// Returns true if a hash join has refused an `ASOF JOIN` that compares only times.
#[must_use]
pub fn lacks_asof_equality(error: &EngineError) -> bool {
    error
        .message
        .starts_with("ASOF join with hash algorithm needs at least one equi-join column")
}

#[must_use]
pub fn engine_error(code: u32, message: impl Into<String>) -> EngineError {
    EngineError {
        code,
        message: message.into(),
    }
}

/// Returns true for an error about the types or the form of expressions. Some functions raise these for a value, too.
#[must_use]
pub fn is_type_error(error: &EngineError) -> bool {
    // Bounds in the wrong order have this code too, and empty tables can put them so.
    if error.code == code::INVALID_WITH_FILL_EXPRESSION {
        return error.message.contains(" type");
    }

    matches!(
        error.code,
        code::BAD_ARGUMENTS
            | code::ILLEGAL_TYPE_OF_ARGUMENT
            | code::ILLEGAL_COLUMN
            | code::NOT_IMPLEMENTED
            | code::LOGICAL_ERROR
            | code::TYPE_MISMATCH
            | code::ILLEGAL_TYPE_OF_COLUMN_FOR_FILTER
            | code::SYNTAX_ERROR
            | code::ARGUMENT_OUT_OF_BOUND
            | code::CANNOT_CONVERT_TYPE
            | code::BAD_TYPE_OF_FIELD
            | code::BAD_GET
            | code::MULTIPLE_EXPRESSIONS_FOR_ALIAS
            | code::NOT_AN_AGGREGATE
            | code::NO_COMMON_TYPE
            | code::INVALID_LIMIT_EXPRESSION
    )
}

/// Returns false for an error that the statement has whatever rows its tables hold.
#[must_use]
pub fn may_depend_on_rows(error: &EngineError) -> bool {
    !matches!(
        error.code,
        code::UNKNOWN_FUNCTION
            | code::UNKNOWN_IDENTIFIER
            | code::UNKNOWN_TYPE
            | code::UNKNOWN_TABLE
            | code::SYNTAX_ERROR
            | code::MULTIPLE_EXPRESSIONS_FOR_ALIAS
            | code::NOT_AN_AGGREGATE
            | code::NO_COMMON_TYPE
    )
}

/// Explains the failure of an `accurateCast` that a correction has added to `text`. Its type tells which one that was.
#[must_use]
pub fn explain_checked_cast(error: EngineError, text: &str) -> EngineError {
    let source = error.message.strip_prefix("Value in column ");
    let source = source.and_then(|rest| rest.split_once(" cannot be safely converted"));
    let message = match source.filter(|_| !text.contains("accurateCast")) {
        Some(("Int128" | "UInt128", _)) => SUM_OVERFLOW,
        Some(("UInt64", _)) => {
            "an unsigned integer above 2^63 stands beside a signed one, and no 64-bit type holds both; cast both to Int128"
        }
        Some(("Float64", _)) => {
            "a computed interval, or a number that is added to a time, has a fraction that would be cut off; round it, \
             or use a smaller unit, as in toIntervalSecond(round(hours * 3600))"
        }
        _ => return error,
    };
    engine_error(error.code, message)
}

#[must_use]
pub fn read_only(reason: &str) -> EngineError {
    engine_error(code::READONLY, format!("SQL here is read-only: {reason}"))
}

#[must_use]
pub fn spill_limit_exceeded(limits: &Start) -> EngineError {
    let megabytes = limits.spill_bytes_max >> 20;
    let message =
        format!("the statement ran out of temporary disk space (sql.spill_max_mb is {megabytes})");
    engine_error(code::NOT_ENOUGH_SPACE, message)
}

/// Splits chDB's text into code and message, without prefixes, stack trace, version and the code's name.
#[must_use]
pub fn parse(text: &str) -> EngineError {
    let mut message = text.split(", Stack trace (").next().unwrap_or(text).trim();
    let mut code = None;
    // An exception that was thrown again has the prefix and the suffixes twice.
    while let Some((number, rest)) = strip_code(message) {
        code = code.or(Some(number));
        message = strip_suffixes(rest);
    }
    engine_error(code.unwrap_or(code::STD_EXCEPTION), strip_suffixes(message))
}

fn strip_code(message: &str) -> Option<(u32, &str)> {
    let (number, rest) = message.strip_prefix("Code: ")?.split_once(". ")?;
    let class = rest.split_once(": ");
    let class = class.filter(|(class, _)| class.starts_with("DB::") && !class.contains(' '));
    Some((number.parse().ok()?, class.map_or(rest, |(_, rest)| rest)))
}

fn strip_suffixes(mut message: &str) -> &str {
    loop {
        message = message.trim_end_matches(['.', ' ', '\n']);
        let suffix = message.strip_suffix(')').and_then(|m| m.rsplit_once(" ("));
        let Some((before, inner)) = suffix else {
            return message;
        };
        let is_name = before.ends_with(['.', ')'])
            && inner.len() > 4
            && (inner.bytes()).all(|byte| byte.is_ascii_uppercase() || byte == b'_');
        if !is_name && !inner.starts_with("version ") {
            return message;
        }
        message = before;
    }
}

/// Restates the position in a syntax error, a byte offset in `text`, as a line and a column.
#[must_use]
pub fn locate_syntax_error(error: &EngineError, text: &str) -> EngineError {
    let message = &error.message;
    let message = [
        ": In scope SELECT formatQuery",
        ": while executing 'FUNCTION formatQuery",
    ]
    .iter()
    .fold(message.as_str(), |message, context| {
        message.split(context).next().unwrap_or(message)
    });
    let located = message
        .split_once("failed at position ")
        .and_then(|(before, after)| {
            let rest = after.trim_start_matches(|c: char| c.is_ascii_digit());
            let offset: usize = after[..after.len() - rest.len()].parse().ok()?;
            let position = Position::at_offset(text, offset.saturating_sub(1));
            Some(format!(
                "{before}failed at {position}{}",
                without_line_and_column(rest)
            ))
        });
    engine_error(error.code, located.as_deref().unwrap_or(message))
}

/// ClickHouse adds its own line and column, counted in bytes, when the text has several lines.
fn without_line_and_column(message: &str) -> String {
    let parts = message.split_once(" (line ").and_then(|(before, rest)| {
        let (inner, after) = rest.split_once(')')?;
        inner.contains(", col ").then(|| format!("{before}{after}"))
    });
    parts.unwrap_or_else(|| message.to_owned())
}

/// Replaces the rewritten query that an error quotes with the one that the user wrote.
#[must_use]
pub fn quote_original(error: EngineError, original: &str) -> EngineError {
    let message = &error.message;
    let quotations = ["in scope ", "In scope ", "In query "]
        .iter()
        .filter_map(|words| Some(message.find(*words)? + words.len()));
    let Some(start) = quotations.min() else {
        return error;
    };
    let (cause, quoted) = message.split_at(start);
    let hint = quoted
        .rfind(". Maybe you meant")
        .map_or("", |hint| &quoted[hint..]);
    engine_error(error.code, format!("{cause}{}{hint}", original.trim()))
}

/// Names the configuration key or the rule behind an error, where ClickHouse's own words would mislead.
#[must_use]
pub fn explain_cause(error: EngineError, limits: &Start) -> EngineError {
    let EngineError { code, message } = &error;
    let is_allocation = *code == code::STD_EXCEPTION && message.contains("bad_alloc");
    let is_spill = matches!(*code, code::NOT_ENOUGH_SPACE | code::TOO_MANY_ROWS_OR_BYTES)
        && message.to_lowercase().contains("temporary");
    if is_allocation
        || matches!(
            *code,
            code::MEMORY_LIMIT_EXCEEDED | code::CANNOT_ALLOCATE_MEMORY
        )
    {
        let megabytes = limits.memory_bytes_max >> 20;
        let advice = format!("the statement ran out of memory (sql.memory_max_mb is {megabytes})");
        engine_error(code::MEMORY_LIMIT_EXCEEDED, format!("{advice}: {message}"))
    } else if is_spill || message.contains("strerror: File too large") {
        let advice = spill_limit_exceeded(limits).message;
        engine_error(*code, format!("{advice}: {message}"))
    } else if message.starts_with("Arrow schema is not initialized") {
        let message = format!(
            "Arrow cannot hold the type of a column; cast it, and for the state of an aggregate, {STATE_ADVICE}"
        );
        engine_error(code::BAD_ARGUMENTS, message)
    } else if let Some(advice) = advice_on_standard_form(&error) {
        engine_error(*code, format!("{message}; {advice}"))
    } else if *code == code::THROW_IF {
        // The rest shows the call, which a rewrite may have added.
        let reason = message.split(": while executing 'FUNCTION throwIf").next();
        engine_error(*code, reason.unwrap_or(message))
    } else if *code == code::ACCESS_DENIED {
        let grant = message.split_once("the grant ");
        let needs = grant.map_or(String::new(), |(_, grant)| {
            format!(" (the statement needs {grant})")
        });
        read_only(&format!(
            "it reaches no files, programs or other servers{needs}"
        ))
    } else {
        error
    }
}

/// How to write a form of standard SQL that ClickHouse has refused.
fn advice_on_standard_form(error: &EngineError) -> Option<&'static str> {
    let message = &error.message;
    if message.starts_with("Correlated subqueries in ORDER BY")
        || message.starts_with("Cannot evaluate correlated")
    {
        Some(
            "select its value in a subquery and use it outside, as in SELECT * FROM (…) ORDER BY …",
        )
    } else if message.contains("can't find correlated column") {
        Some("select the outer columns that the subquery uses, too")
    } else if message.starts_with("Correlated subqueries are not supported as IN") {
        Some("use EXISTS, or compare all columns, as in (host, time) IN (SELECT host, max(time) …)")
    } else if message.starts_with("Cannot decorrelate query") {
        Some(
            "use a window function such as lag, an ASOF JOIN, or ORDER BY time DESC LIMIT 1 BY host",
        )
    } else if lacks_asof_equality(error) {
        Some(
            "give it a constant key, as in ON ignore(a.time) = ignore(b.time) AND a.time >= b.time",
        )
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_thrown_twice_loses_both_prefixes_and_suffixes() {
        let text = "Code: 452. DB::Exception: Code: 452. DB::Exception: No sum(X). (SETTING_VIOLATION) \
                    (version 26.7.2.1). (SETTING_VIOLATION)";
        assert_eq!(parse(text), engine_error(452, "No sum(X)"));
        assert_eq!(
            parse("std::bad_alloc"),
            engine_error(1001, "std::bad_alloc")
        );
    }

    #[test]
    fn position_of_a_syntax_error_counts_characters() {
        let error = engine_error(
            62,
            "Syntax error: failed at position 13 (x) (line 2, col 6): x",
        );
        assert_eq!(
            locate_syntax_error(&error, "SELECT\n'é' x").message,
            "Syntax error: failed at line 2, column 5 (x): x"
        );
    }
}
