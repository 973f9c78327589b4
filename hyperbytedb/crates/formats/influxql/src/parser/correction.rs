//! The statements of `hyperbytedb correct`. They have an entry point of their own, so that `/query` goes on refusing them.

use super::delete::check_unqualified;
use super::{ParseError, Parser, Result};
use crate::ast::{BinaryOp, DataType, Expr, Source};
use crate::params::Params;
use crate::token::{Keyword, Token};

/// `DELETE [FROM …] [WHERE …]` or `UPDATE … SET … [WHERE …]`
#[derive(Debug, Clone, PartialEq)]
pub struct CorrectionStatement {
    /// Measurements, which name no database. A `DELETE` without `FROM` has none.
    pub sources: Vec<Source>,
    /// Empty for a `DELETE`.
    pub assignments: Vec<Assignment>,
    pub condition: Option<Expr>,
}

/// `name[::type] = value`
#[derive(Debug, Clone, PartialEq)]
pub struct Assignment {
    pub name: String,
    pub cast: Option<DataType>,
    /// `None` for `NULL`.
    pub value: Option<Expr>,
}

/// Parses one `DELETE` or `UPDATE`, which may end with `;`. Its numbers may also be spelt as in line protocol.
///
/// # Errors
/// When the text is anything else.
pub fn parse_correction(text: &str) -> Result<CorrectionStatement> {
    let params = Params::new();
    let mut parser = Parser::new(text.trim(), &params);
    parser.lexer.reads_line_protocol_numbers = true;
    let statement = parser.parse_correction()?;

    parser.accept_token(Token::Semicolon);
    let lexeme = parser.next_significant();
    if lexeme.token != Token::Eof {
        let expected = ["the end of the statement"];
        return Err(ParseError::unexpected(&lexeme, &expected));
    }
    Ok(statement)
}

impl Parser<'_> {
    fn parse_correction(&mut self) -> Result<CorrectionStatement> {
        if self.accept(Keyword::Delete) {
            let delete = self.parse_delete_series(true)?;
            return Ok(CorrectionStatement {
                sources: delete.sources,
                assignments: Vec::new(),
                condition: delete.condition,
            });
        }
        if !self.accept_unreserved("UPDATE") {
            let lexeme = self.next_significant();
            return Err(ParseError::unexpected(&lexeme, &["DELETE", "UPDATE"]));
        }

        let sources = self.parse_sources(false)?;
        check_unqualified(&sources, true)?;

        self.require(Keyword::Set)?;
        let mut assignments = vec![self.parse_assignment()?];
        while self.accept_token(Token::Comma) {
            assignments.push(self.parse_assignment()?);
        }

        Ok(CorrectionStatement {
            sources,
            assignments,
            condition: self.parse_optional_condition()?,
        })
    }

    fn parse_assignment(&mut self) -> Result<Assignment> {
        let (name, cast) = self.parse_name_and_cast()?;
        self.require_token(Token::Operator(BinaryOp::Eq))?;

        let is_quoted = self.is_before_double_quote();
        let value = self.parse_expr()?;
        let is_null = !is_quoted
            && matches!(&value, Expr::VarRef { name, cast: None } if name.eq_ignore_ascii_case("null"));

        Ok(Assignment {
            name,
            cast,
            value: (!is_null).then_some(value),
        })
    }

    /// Skips whitespace and comments, and looks at the next character. A token does not show whether it had quotes, but
    /// `"null"` is a key, whereas `null` removes a value.
    fn is_before_double_quote(&mut self) -> bool {
        loop {
            let is_quote = self.lexer.peek() == Some('"');
            if !matches!(self.next().token, Token::Whitespace | Token::Comment) {
                self.put_back();
                return is_quote;
            }
        }
    }
}
