//! Tokens and quoting of ClickHouse's SQL dialect.
//!
//! Only the engine parses SQL. The node and the command line need just enough to find the names in a statement, its end
//! and its `FORMAT` clause. No access decision depends on this crate: if it misreads a statement, the statement fails.

mod quote;
mod statement;
mod token;

pub use quote::{quote_identifier, quote_string};
pub use statement::{Position, StatementParts, SyntaxError, normalize};
pub use token::{Token, TokenKind, tokenize};
