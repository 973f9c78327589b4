//! The Flux front end: it turns the text of a script, or the JSON tree that clients send as `extern`, into a syntax
//! tree. It knows no function and no type.
//!
//! `lexer` and `parser` read text, and `json` reads `extern`; both give the tree in [`ast`]. Scripts come from clients,
//! so their size and nesting are limited here, and later stages can rely on that.

pub mod ast;
mod json;
mod lexer;
mod literal;
mod parser;
mod span;
#[cfg(test)]
mod tests;
mod tokens;

pub use ast::*;
pub use json::parse_extern;
pub use literal::{parse_duration, parse_time, quote};
pub use parser::parse;
pub use span::{Position, Span, SyntaxError};
pub use tokens::split_tokens;

/// The size of the longest script.
pub const MAX_SCRIPT_BYTES: usize = 1 << 20;

/// How deeply expressions may be nested. A chain of operators, pipes or `else if` is one level, however long it is.
pub const MAX_DEPTH: usize = 100;

fn too_deep() -> String {
    format!("expressions are nested more than {MAX_DEPTH} levels deep; assign parts to variables")
}
