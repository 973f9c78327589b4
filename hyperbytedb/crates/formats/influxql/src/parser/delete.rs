//! `DELETE` and `DROP SERIES`.

use super::{ParseError, Parser, Result};
use crate::ast::{DeleteSeries, Source, Statement};
use crate::lexer::Position;
use crate::token::{Keyword, Token};

impl Parser<'_> {
    pub(super) fn parse_delete(&mut self) -> Result<Statement> {
        self.parse_delete_series(true).map(Statement::Delete)
    }

    pub(super) fn parse_drop_series(&mut self) -> Result<Statement> {
        self.parse_delete_series(false).map(Statement::DropSeries)
    }

    /// `[FROM …] [WHERE …]`, at least one of them. With `allow_policy`, measurements may name their retention policy.
    fn parse_delete_series(&mut self, allow_policy: bool) -> Result<DeleteSeries> {
        self.parse_from_and_where(&|sources| check_unqualified(sources, allow_policy))
    }

    /// Like [`Self::parse_delete_series`], with another check of the sources.
    pub(super) fn parse_from_and_where(
        &mut self,
        check_sources: &dyn Fn(&[Source]) -> Result<()>,
    ) -> Result<DeleteSeries> {
        let lexeme = self.next_significant();
        let sources = if lexeme.token == Token::Word(Keyword::From) {
            self.parse_sources(false)?
        } else {
            self.put_back();
            Vec::new()
        };
        check_sources(&sources)?;
        let condition = self.parse_optional_condition()?;
        if sources.is_empty() && condition.is_none() {
            return Err(ParseError::unexpected(&lexeme, &["FROM", "WHERE"]));
        }
        Ok(DeleteSeries { sources, condition })
    }
}

/// Rejects sources that name a database, because both statements apply to the request's database. A source may name a
/// retention policy only with `allow_policy`.
fn check_unqualified(sources: &[Source], allow_policy: bool) -> Result<()> {
    let mut message = None;
    for source in sources {
        let Source::Measurement(measurement) = source else {
            continue;
        };
        if measurement.database.is_some() {
            message = Some("database not supported");
        }
        if measurement.retention_policy.is_some() && !allow_policy {
            message = Some("retention policy not supported");
        }
    }
    match message {
        Some(message) => Err(ParseError::with_position(Position::default(), message)),
        None => Ok(()),
    }
}
