//! `FROM` clauses and dotted names.

use super::{MAX_SUBQUERY_DEPTH, ParseError, Parser, Result, non_empty, select};
use crate::ast::{Measurement, MeasurementName, Source};
use crate::lexer::Position;
use crate::quote::quote_segments;
use crate::token::{Keyword, Token};

/// The maximum number of segments in a dotted name: database, retention policy, measurement.
const MAX_SEGMENTS: usize = 3;

impl Parser<'_> {
    /// Parses a `FROM` clause if one follows.
    pub(super) fn parse_optional_from(&mut self) -> Result<Vec<Source>> {
        if self.accept(Keyword::From) {
            self.parse_sources(false)
        } else {
            Ok(Vec::new())
        }
    }

    pub(super) fn parse_sources(&mut self, allow_subqueries: bool) -> Result<Vec<Source>> {
        let mut sources = Vec::new();
        loop {
            sources.push(self.parse_source(allow_subqueries)?);
            if !self.accept_token(Token::Comma) {
                return Ok(sources);
            }
        }
    }

    fn parse_source(&mut self, allow_subqueries: bool) -> Result<Source> {
        if let Some(regex) = self.parse_regex()? {
            return Ok(Source::Measurement(regex_measurement(regex, &[])));
        }
        if allow_subqueries && self.accept_token(Token::LeftParen) {
            self.require(Keyword::Select)?;
            let select = self.parse_nested(MAX_SUBQUERY_DEPTH, |parser| {
                parser.parse_select(select::IntoClause::Optional)
            })?;
            self.require_token(Token::RightParen)?;
            return Ok(Source::Subquery(Box::new(select)));
        }
        self.parse_named_measurement().map(Source::Measurement)
    }

    /// Parses a measurement: a dotted name, which may end with a regular expression.
    pub(super) fn parse_measurement(&mut self) -> Result<Measurement> {
        match self.parse_regex()? {
            Some(regex) => Ok(regex_measurement(regex, &[])),
            None => self.parse_named_measurement(),
        }
    }

    fn parse_named_measurement(&mut self) -> Result<Measurement> {
        let segments = self.parse_segments()?;
        if segments.len() < MAX_SEGMENTS
            && let Some(regex) = self.parse_regex()?
        {
            return Ok(regex_measurement(regex, &segments));
        }
        Ok(named_measurement(&segments))
    }

    /// Parses `name`, `rp.name`, `db.rp.name` or `db..name`. Stops at a regular expression or `:` after a dot, which
    /// the caller parses.
    pub(super) fn parse_segments(&mut self) -> Result<Vec<String>> {
        let mut segments = vec![self.parse_ident()?];
        loop {
            if self.next().token != Token::Dot {
                self.put_back();
                break;
            }
            match self.lexer.peek() {
                Some('/' | ':') => break,
                Some('.') => segments.push(String::new()),
                _ => segments.push(self.parse_ident()?),
            }
        }
        if segments.len() > MAX_SEGMENTS {
            let message = format!("too many segments in {}", quote_segments(&segments));
            return Err(ParseError::with_position(Position::default(), message));
        }
        Ok(segments)
    }
}

pub(super) fn is_whitespace(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\n')
}

pub(super) fn named_measurement(segments: &[String]) -> Measurement {
    match segments.split_last() {
        Some((name, qualifiers)) => {
            qualified_measurement(qualifiers, MeasurementName::Name(name.clone()))
        }
        None => Measurement::default(),
    }
}

fn regex_measurement(regex: String, qualifiers: &[String]) -> Measurement {
    qualified_measurement(qualifiers, MeasurementName::Regex(regex))
}

/// Builds a measurement from its qualifiers, which are `[]`, `[policy]` or `[database, policy]`.
pub(super) fn qualified_measurement(qualifiers: &[String], name: MeasurementName) -> Measurement {
    let mut reversed = qualifiers.iter().rev().cloned();
    Measurement {
        retention_policy: reversed.next().and_then(non_empty),
        database: reversed.next().and_then(non_empty),
        name,
    }
}
