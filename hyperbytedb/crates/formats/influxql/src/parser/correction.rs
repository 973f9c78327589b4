//! The statements of `hyperbytedb correct`. They have an entry point of their own, so that `/query` goes on refusing them.

use super::{ParseError, Parser, Result};
use crate::ast::{BinaryOp, DataType, Expr, Source};
use crate::params::Params;
use crate::time_literal::LOCAL_ZONE_NAME;
use crate::token::{Keyword, Token};

/// `DELETE [FROM …] [WHERE …] [tz(…)]` or `UPDATE … SET … [WHERE …] [tz(…)]`
#[derive(Debug, Clone, PartialEq)]
pub struct CorrectionStatement {
    /// Measurements. A `DELETE` without `FROM` has none.
    pub sources: Vec<Source>,
    /// Empty for a `DELETE`.
    pub assignments: Vec<Assignment>,
    pub condition: Option<Expr>,
    /// The zone of the condition's dates.
    pub timezone: Option<String>,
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
            let delete = self.parse_from_and_where(&|_| Ok(()))?;
            return Ok(CorrectionStatement {
                sources: delete.sources,
                assignments: Vec::new(),
                condition: delete.condition,
                timezone: self.parse_named_timezone()?,
            });
        }
        if !self.accept_unreserved("UPDATE") {
            let lexeme = self.next_significant();
            return Err(ParseError::unexpected(&lexeme, &["DELETE", "UPDATE"]));
        }

        let sources = self.parse_sources(false)?;

        self.require(Keyword::Set)?;
        let mut assignments = vec![self.parse_assignment()?];
        while self.accept_token(Token::Comma) {
            assignments.push(self.parse_assignment()?);
        }

        Ok(CorrectionStatement {
            sources,
            assignments,
            condition: self.parse_optional_condition()?,
            timezone: self.parse_named_timezone()?,
        })
    }

    /// A correction is planned by the command, which does not know what `Local` means on the server.
    fn parse_named_timezone(&mut self) -> Result<Option<String>> {
        match self.parse_timezone_argument()? {
            Some(name) if name == LOCAL_ZONE_NAME => Err(ParseError::without_position(
                "a correction cannot use the server's zone; name the zone, as in tz('Europe/Berlin')",
            )),
            name => name.as_deref().map(super::select::resolve_zone).transpose(),
        }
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
