//! A recursive descent parser. This file contains the token cursor and the table of statements; each family of
//! statements has its own file.
//!
//! The positions in error messages depend on the order in which tokens are read. To report the same positions as
//! InfluxDB, the cursor works like InfluxDB's: it consumes tokens and puts them back.

mod alter;
mod clause;
mod continuous_query;
mod correction;
mod delete;
mod error;
mod expression;
mod policy;
mod select;
mod show;
mod source;
mod subscription;
mod user;

#[cfg(test)]
mod tests;

use continuous_query::BACKFILL;
pub use correction::{Assignment, CorrectionStatement, parse_correction};
pub use error::ParseError;

use crate::ast::{Expr, Query, Statement};
use crate::depth::ensure_stack;
use crate::lexer::{Lexeme, Lexer};
use crate::params::{ParamUses, ParamValue, Params};
use crate::token::{Keyword, Token};

/// The maximum nesting of subqueries.
pub const MAX_SUBQUERY_DEPTH: usize = 100;

type Result<T> = std::result::Result<T, ParseError>;

/// Parses statements separated by `;`. Bound parameters are errors.
///
/// # Errors
/// When the text is invalid, with InfluxDB's message for the first error.
pub fn parse_query(text: &str) -> Result<Query> {
    parse_query_with_params(text, &Params::new())
}

/// Parses statements separated by `;` and replaces `$name` by its value.
///
/// Positions do not count whitespace around the text, because InfluxDB's query endpoint trims it.
///
/// # Errors
/// When the text is invalid, with InfluxDB's message for the first error. Using a parameter that has no value as an
/// expression fails with `missing parameter: x`.
pub fn parse_query_with_params(text: &str, params: &Params) -> Result<Query> {
    let mut parser = Parser::new(text.trim(), params);
    let query = parse_statements(&mut parser);

    if parser.param_uses.exceeds_limit() {
        return Err(ParseError::ParamsTooLarge);
    }
    query
}

fn parse_statements(parser: &mut Parser<'_>) -> Result<Query> {
    let mut query = Query::default();
    let mut after_separator = true;
    loop {
        let lexeme = parser.next_significant();
        match lexeme.token {
            Token::Eof => return Ok(query),
            Token::Semicolon => after_separator = true,
            _ if !after_separator => return Err(ParseError::unexpected(&lexeme, &[";"])),
            _ => {
                parser.put_back();
                query.statements.push(parser.parse_statement()?);
                after_separator = false;
            }
        }
    }
}

/// Parses the first statement of a text and ignores the rest.
///
/// # Errors
/// When the statement is invalid, with InfluxDB's message for the first error.
pub fn parse_statement(text: &str) -> Result<Statement> {
    Parser::new(text, &Params::new()).parse_statement()
}

/// Parses the expression at the start of a text and ignores the rest.
///
/// # Errors
/// When the expression is invalid, with InfluxDB's message for the first error.
pub fn parse_expr(text: &str) -> Result<Expr> {
    Parser::new(text, &Params::new()).parse_expr()
}

/// The size of the token ring buffer: one more than the number of tokens that can be put back.
const HISTORY_SIZE: usize = 4;

struct Parser<'a> {
    lexer: Lexer,
    params: &'a Params,
    param_uses: ParamUses,
    history: [Lexeme; HISTORY_SIZE],
    latest_index: usize,
    put_back_count: usize,
    nesting_depth: usize,
    /// True within `GROUP BY`, the only clause that accepts calendar months.
    allow_months: bool,
}

impl<'a> Parser<'a> {
    fn new(text: &str, params: &'a Params) -> Self {
        Parser {
            lexer: Lexer::new(text),
            params,
            param_uses: ParamUses::default(),
            history: std::array::from_fn(|_| Lexeme::default()),
            latest_index: 0,
            put_back_count: 0,
            nesting_depth: 0,
            allow_months: false,
        }
    }

    fn parse_statement(&mut self) -> Result<Statement> {
        if self.accept_unreserved(BACKFILL) {
            return self.parse_backfill();
        }
        let lexeme = self.next_significant();
        if lexeme.token == Token::Ident && lexeme.text.eq_ignore_ascii_case("UPDATE") {
            return Err(ParseError::UpdateAsQuery {
                found: lexeme.display_text().to_string(),
                position: lexeme.position,
            });
        }

        let Token::Word(word) = lexeme.token else {
            return Err(ParseError::unexpected(&lexeme, STATEMENT_KEYWORDS));
        };
        match word {
            Keyword::Select => {
                let select = self.parse_select(select::IntoClause::Optional)?;
                Ok(Statement::Select(Box::new(select)))
            }
            Keyword::Delete => self.parse_delete(),
            Keyword::Show => self.parse_show(),
            Keyword::Create => self.parse_create(),
            Keyword::Drop => self.parse_drop(),
            Keyword::Explain => self.parse_explain(),
            Keyword::Grant => self.parse_grant(),
            Keyword::Revoke => self.parse_revoke(),
            Keyword::Alter => self.parse_alter(),
            Keyword::Set => self.parse_set_password(),
            Keyword::Kill => self.parse_kill(),
            _ => Err(ParseError::unexpected(&lexeme, STATEMENT_KEYWORDS)),
        }
    }

    fn parse_create(&mut self) -> Result<Statement> {
        let lexeme = self.next_significant();
        match lexeme.token {
            Token::Word(Keyword::Continuous) => {
                self.require(Keyword::Query)?;
                self.parse_create_continuous_query()
            }
            Token::Word(Keyword::Database) => self.parse_create_database(),
            Token::Word(Keyword::User) => self.parse_create_user(),
            Token::Word(Keyword::Retention) => {
                self.require(Keyword::Policy)?;
                self.parse_create_retention_policy()
            }
            Token::Word(Keyword::Subscription) => self.parse_create_subscription(),
            _ => Err(ParseError::unexpected(
                &lexeme,
                &[
                    "CONTINUOUS",
                    "DATABASE",
                    "USER",
                    "RETENTION",
                    "SUBSCRIPTION",
                ],
            )),
        }
    }

    fn parse_drop(&mut self) -> Result<Statement> {
        let lexeme = self.next_significant();
        let Token::Word(word) = lexeme.token else {
            return Err(ParseError::unexpected(&lexeme, DROP_KEYWORDS));
        };
        Ok(match word {
            Keyword::Continuous => {
                self.require(Keyword::Query)?;
                let (name, database) = self.parse_name_on_database()?;
                Statement::DropContinuousQuery { name, database }
            }
            Keyword::Database => Statement::DropDatabase {
                name: self.parse_ident()?,
            },
            Keyword::Measurement => Statement::DropMeasurement {
                name: self.parse_ident()?,
            },
            Keyword::Retention => {
                self.require(Keyword::Policy)?;
                let (name, database) = self.parse_name_on_database()?;
                Statement::DropRetentionPolicy { name, database }
            }
            Keyword::Series => self.parse_drop_series()?,
            Keyword::Shard => Statement::DropShard {
                id: self.parse_unsigned()?,
            },
            Keyword::Subscription => self.parse_drop_subscription()?,
            Keyword::User => Statement::DropUser {
                name: self.parse_ident()?,
            },
            _ => return Err(ParseError::unexpected(&lexeme, DROP_KEYWORDS)),
        })
    }

    fn parse_alter(&mut self) -> Result<Statement> {
        if self.accept(Keyword::Measurement) {
            return self.parse_alter_measurement();
        }
        if self.accept(Keyword::Database) {
            return self.parse_alter_database();
        }
        self.require(Keyword::Retention)?;
        self.require(Keyword::Policy)?;
        self.parse_alter_retention_policy()
    }

    /// `QUERY id [ON host]` or `BACKFILL name ON database`.
    fn parse_kill(&mut self) -> Result<Statement> {
        if self.accept_unreserved(BACKFILL) {
            let (name, database) = self.parse_name_on_database()?;
            return Ok(Statement::KillBackfill { name, database });
        }
        self.require(Keyword::Query)?;
        let id = self.parse_unsigned()?;
        let host = if self.accept(Keyword::On) {
            non_empty(self.parse_ident()?)
        } else {
            None
        };
        Ok(Statement::KillQuery { id, host })
    }

    /// `name ON database`.
    fn parse_name_on_database(&mut self) -> Result<(String, String)> {
        let name = self.parse_ident()?;
        self.require(Keyword::On)?;
        Ok((name, self.parse_ident()?))
    }

    /// Consumes the next token, which may be whitespace or a comment.
    fn next(&mut self) -> Lexeme {
        self.next_with(Lexer::scan)
    }

    fn next_regex(&mut self) -> Lexeme {
        self.next_with(Lexer::scan_regex)
    }

    fn next_with(&mut self, scan: fn(&mut Lexer) -> Lexeme) -> Lexeme {
        if self.put_back_count > 0 {
            self.put_back_count -= 1;
        } else {
            self.latest_index = (self.latest_index + 1) % HISTORY_SIZE;
            self.history[self.latest_index] = scan(&mut self.lexer);

            let scanned = &self.history[self.latest_index];
            if let Some(value) = self.param(scanned) {
                self.param_uses.add(&scanned.text, value);
            }
        }
        let index = (self.latest_index + HISTORY_SIZE - self.put_back_count) % HISTORY_SIZE;
        let mut lexeme = self.history[index].clone();
        if let Some((token, text)) = self.param(&lexeme).map(ParamValue::lexeme) {
            lexeme.token = token;
            lexeme.text = text;
        }
        lexeme
    }

    /// The value that replaces a token. Beyond the limit no parameter has one, which ends the parsing.
    fn param(&self, lexeme: &Lexeme) -> Option<&'a ParamValue> {
        if lexeme.token != Token::BoundParameter || self.param_uses.exceeds_limit() {
            return None;
        }
        self.params.get(lexeme.text.strip_prefix('$')?)
    }

    fn next_significant(&mut self) -> Lexeme {
        loop {
            let lexeme = self.next();
            if !matches!(lexeme.token, Token::Whitespace | Token::Comment) {
                return lexeme;
            }
        }
    }

    /// Puts the last token back.
    fn put_back(&mut self) {
        self.put_back_count = (self.put_back_count + 1).min(HISTORY_SIZE - 1);
    }

    fn skip_whitespace(&mut self) {
        if self.next().token != Token::Whitespace {
            self.put_back();
        }
    }

    /// Consumes the next token if it is the given one.
    fn accept_token(&mut self, token: Token) -> bool {
        let matched = self.next_significant().token == token;
        if !matched {
            self.put_back();
        }
        matched
    }

    fn accept(&mut self, word: Keyword) -> bool {
        self.accept_token(Token::Word(word))
    }

    /// Consumes a word that is a keyword only in this position.
    fn accept_unreserved(&mut self, word: &str) -> bool {
        let lexeme = self.next_significant();
        let matched = lexeme.token == Token::Ident && lexeme.text.eq_ignore_ascii_case(word);
        if !matched {
            self.put_back();
        }
        matched
    }

    fn require_token(&mut self, token: Token) -> Result<()> {
        let lexeme = self.next_significant();
        if lexeme.token == token {
            Ok(())
        } else {
            Err(ParseError::unexpected(&lexeme, &[token.name()]))
        }
    }

    fn require(&mut self, word: Keyword) -> Result<()> {
        self.require_token(Token::Word(word))
    }

    fn parse_ident(&mut self) -> Result<String> {
        let lexeme = self.next_significant();
        if lexeme.token == Token::Ident {
            Ok(lexeme.text)
        } else {
            Err(ParseError::unexpected(&lexeme, &["identifier"]))
        }
    }

    fn parse_string(&mut self) -> Result<String> {
        let lexeme = self.next_significant();
        if lexeme.token == Token::String {
            Ok(lexeme.text)
        } else {
            Err(ParseError::unexpected(&lexeme, &["string"]))
        }
    }

    fn parse_unsigned(&mut self) -> Result<u64> {
        let lexeme = self.next_significant();
        if lexeme.token != Token::Integer {
            return Err(ParseError::unexpected(&lexeme, &["integer"]));
        }
        lexeme.text.parse().map_err(|_| {
            ParseError::with_position(
                lexeme.position,
                format!(
                    "strconv.ParseUint: parsing {:?}: value out of range",
                    lexeme.text
                ),
            )
        })
    }

    /// Parses a production one level deeper and fails beyond `max_depth`.
    fn parse_nested<T>(
        &mut self,
        max_depth: usize,
        parse: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        if self.nesting_depth >= max_depth {
            let position = self.next_significant().position;
            let message = format!("nested more than {max_depth} levels deep");
            return Err(ParseError::with_position(position, message));
        }
        self.nesting_depth += 1;
        let parsed = ensure_stack(|| parse(self));
        self.nesting_depth -= 1;
        parsed
    }
}

/// InfluxDB treats an empty name as absent.
fn non_empty(name: String) -> Option<String> {
    Some(name).filter(|name| !name.is_empty())
}

const STATEMENT_KEYWORDS: &[&str] = &[
    "SELECT", "DELETE", "SHOW", "CREATE", "DROP", "EXPLAIN", "GRANT", "REVOKE", "ALTER", "SET",
    "KILL",
];

const DROP_KEYWORDS: &[&str] = &[
    "CONTINUOUS",
    "DATABASE",
    "MEASUREMENT",
    "RETENTION",
    "SERIES",
    "SHARD",
    "SUBSCRIPTION",
    "USER",
];
