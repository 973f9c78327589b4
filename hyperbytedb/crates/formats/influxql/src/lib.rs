//! The InfluxQL front end: everything that needs neither a schema nor data.
//!
//! This crate does no I/O and uses only `re2-syntax` from the workspace. No input may make it panic or overflow the
//! stack: depth, sizes and counts are bounded, recursion over expressions goes through `ensure_stack`, and the parser is
//! fuzzed.
//!
//! | file | contents |
//! |---|---|
//! | `ast.rs` | the syntax tree, with one type for each statement |
//! | `token.rs`, `lexer.rs` | reserved words; splits text into tokens |
//! | `parser/` | builds the tree from tokens, with one file for each family of statements; parse errors |
//! | `params.rs` | values of bound parameters |
//! | `depth.rs`, `chain.rs` | expressions of any depth, balanced `AND`/`OR` chains |
//! | `printer/` | prints the tree as InfluxDB prints statements |
//! | `quote.rs`, `duration.rs`, `period.rs`, `time_literal.rs` | literals |
//! | `normalise.rs` | fingerprints of statements, redaction of passwords |
//! | `walk.rs`, `columns.rs`, `interval.rs` | queries on the tree |
//! | `functions.rs` | what the functions do at the edges of an interval |
//! | `reduce/` | constant folding |
//! | `time_range.rs` | splits a condition into a time range and the rest |
//! | `validate/` | checks a `SELECT` before it is planned |

pub mod ast;
mod chain;
mod columns;
mod depth;
mod duration;
mod functions;
mod interval;
mod lexer;
mod normalise;
mod params;
mod parser;
mod period;
mod printer;
mod quote;
mod reduce;
mod time_literal;
mod time_range;
mod time_slip;
mod token;
mod validate;
mod walk;

#[cfg(test)]
mod fuzz_tests;

pub use chain::MAX_EXPR_DEPTH;
pub use columns::column_names;
pub use depth::ensure_stack;
pub use duration::{DurationError, format_duration, parse_duration};
pub use functions::{FunctionFacts, Reach};
pub use interval::{Interval, IntervalError, MEAN_MONTH_NANOS};
pub use lexer::Position;
pub use normalise::{normalise, redact_passwords};
pub use params::{ParamValue, Params};
pub use parser::{
    Assignment, CorrectionStatement, MAX_SUBQUERY_DEPTH, ParseError, parse_correction, parse_expr,
    parse_query, parse_query_with_params, parse_statement,
};
pub use period::Period;
pub use quote::{ident_needs_quotes, quote_ident, quote_string};
pub use reduce::{reduce, reduce_dimension, reduce_field};
pub use time_literal::{TIME_MAX, TIME_MIN, find_zone, set_local_zone};
pub use time_range::{
    ConditionError, SplitCondition, TimeRange, condition_without_time, split_condition,
    split_select_condition,
};
pub use time_slip::{NEAR_1970, TimeSlip, YEAR_1971_NS, find_bound_near_1970, find_time_slip};
pub use validate::{
    ValidateError, validate_cardinality_dimension, validate_continuous_select, validate_select,
    validate_select_at,
};
