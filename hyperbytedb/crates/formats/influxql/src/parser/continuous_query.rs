//! `CREATE` and `BACKFILL CONTINUOUS QUERY`.

use super::{ParseError, Parser, Result, select};
use crate::ast::{BackfillClause, CreateContinuousQuery, Statement};
use crate::period::Period;
use crate::token::{Keyword, Token};

/// Not a reserved word, because InfluxDB allows it as a name. It is recognised only where a statement or clause begins.
pub(super) const BACKFILL: &str = "BACKFILL";

impl Parser<'_> {
    /// `CONTINUOUS QUERY name ON database [WHERE …]`.
    pub(super) fn parse_backfill(&mut self) -> Result<Statement> {
        self.require(Keyword::Continuous)?;
        self.require(Keyword::Query)?;
        let (name, database) = self.parse_name_on_database()?;
        Ok(Statement::Backfill {
            name,
            database,
            condition: self.parse_optional_condition()?,
        })
    }

    /// `name ON database [RESAMPLE …] [BACKFILL [WHERE …]] BEGIN SELECT … INTO … END`.
    pub(super) fn parse_create_continuous_query(&mut self) -> Result<Statement> {
        let (name, database) = self.parse_name_on_database()?;
        let (resample_every, resample_for) = if self.accept(Keyword::Resample) {
            self.parse_resample()?
        } else {
            (None, None)
        };
        let backfill = if self.accept_unreserved(BACKFILL) {
            Some(BackfillClause {
                condition: self.parse_optional_condition()?,
            })
        } else {
            None
        };
        self.require(Keyword::Begin)?;
        self.require(Keyword::Select)?;
        let select = self.parse_select(select::IntoClause::Required)?;
        let interval = select.group_by_period();
        if select.has_call() && !interval.is_ok_and(|interval| interval.mean_nanos() > 0) {
            // The error position is that of the last token of the `SELECT`.
            self.put_back();
            self.put_back();
            let lexeme = self.next_significant();
            let reason = interval.err().map(|error| error.to_string());
            let mut expected = vec!["GROUP BY time(...)"];
            expected.extend(reason.as_deref());
            return Err(ParseError::unexpected(&lexeme, &expected));
        }
        self.require(Keyword::End)?;
        let create = CreateContinuousQuery {
            name,
            database,
            resample_every,
            resample_for,
            backfill,
            select: Box::new(select),
        };
        check_resample(&create)?;
        Ok(Statement::CreateContinuousQuery(create))
    }

    /// `[EVERY duration] [FOR duration]`, at least one of them.
    fn parse_resample(&mut self) -> Result<(Option<Period>, Option<Period>)> {
        let every = self.parse_resample_term(Keyword::Every)?;
        let resample_for = self.parse_resample_term(Keyword::For)?;
        if every.is_none() && resample_for.is_none() {
            let lexeme = self.next_significant();
            return Err(ParseError::unexpected(&lexeme, &["EVERY", "FOR"]));
        }
        Ok((every, resample_for))
    }

    fn parse_resample_term(&mut self, keyword: Keyword) -> Result<Option<Period>> {
        if !self.accept(keyword) {
            return Ok(None);
        }
        let lexeme = self.next_significant();
        if lexeme.token != Token::Duration {
            return Err(ParseError::unexpected(&lexeme, &["duration"]));
        }
        let period = Period::parse(&lexeme.text)
            .map_err(|error| ParseError::with_position(lexeme.position, error.to_string()))?;
        // InfluxDB treats 0 as absent.
        Ok(Some(period).filter(|period| period.mean_nanos() != 0))
    }
}

/// Checks that `RESAMPLE FOR` covers both the `GROUP BY` interval and the time between two runs.
fn check_resample(create: &CreateContinuousQuery) -> Result<()> {
    let interval = create
        .select
        .group_by_period()
        .map_err(|error| ParseError::without_position(error.to_string()))?;
    let minimum = create
        .resample_every
        .map_or(interval, |every| every.longer(interval));
    match create.resample_for {
        Some(resample_for) if minimum.mean_nanos() > resample_for.mean_nanos() => {
            Err(ParseError::without_position(format!(
                "FOR duration must be >= GROUP BY time duration: must be a minimum of {minimum}, got {resample_for}"
            )))
        }
        _ => Ok(()),
    }
}
