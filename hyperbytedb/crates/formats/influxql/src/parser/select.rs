//! `SELECT` and `EXPLAIN`.

use super::{ParseError, Parser, Result, source};
use crate::ast::{
    BinaryOp, Expr, Field, Fill, FillNumber, Measurement, MeasurementName, SelectStatement,
    Statement,
};
use crate::depth::ensure_stack;
use crate::time_literal::{LOCAL_ZONE_NAME, canonical_zone_name};
use crate::token::{Keyword, Token};

/// Whether the `INTO` clause is mandatory.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum IntoClause {
    Required,
    Optional,
}

impl Parser<'_> {
    /// `[ANALYZE] [VERBOSE] SELECT …`.
    pub(super) fn parse_explain(&mut self) -> Result<Statement> {
        let analyze = self.accept(Keyword::Analyze);
        self.accept_unreserved("VERBOSE");
        self.require(Keyword::Select)?;
        let select = self.parse_select(IntoClause::Optional)?;
        Ok(Statement::Explain {
            select: Box::new(select),
            analyze,
        })
    }

    /// Parses a statement after the keyword `SELECT`.
    pub(super) fn parse_select(&mut self, into_clause: IntoClause) -> Result<SelectStatement> {
        let fields = self.parse_fields()?;
        let target = self.parse_target(into_clause)?;
        self.require(Keyword::From)?;
        Ok(SelectStatement {
            fields,
            target,
            sources: self.parse_sources(true)?,
            condition: self.parse_optional_condition()?,
            dimensions: self.parse_dimensions()?,
            fill: self.parse_fill()?,
            sort: self.parse_order_by()?,
            limit: self.parse_optional_count(Keyword::Limit)?,
            offset: self.parse_optional_count(Keyword::Offset)?,
            slimit: self.parse_optional_count(Keyword::Slimit)?,
            soffset: self.parse_optional_count(Keyword::Soffset)?,
            timezone: self.parse_timezone()?,
        })
    }

    fn parse_fields(&mut self) -> Result<Vec<Field>> {
        let mut fields = Vec::new();
        loop {
            let expr = self.parse_field_expr()?;
            let has_alias = self.accept(Keyword::As);
            let keep_field_names = has_alias && self.accept_token(Token::Operator(BinaryOp::Mul));
            let alias = if has_alias && !keep_field_names {
                super::non_empty(self.parse_ident()?)
            } else {
                None
            };
            fields.push(Field {
                expr,
                alias,
                keep_field_names,
            });
            self.skip_whitespace();
            if self.next().token != Token::Comma {
                self.put_back();
                return Ok(fields);
            }
        }
    }

    fn parse_field_expr(&mut self) -> Result<Expr> {
        if let Some(regex) = self.parse_regex()? {
            return Ok(Expr::Regex(regex));
        }
        let position = self.next_significant().position;
        self.put_back();
        let expr = self.parse_expr()?;
        match last_condition_operator(&expr) {
            Some(operator) => Err(ParseError::ConditionInSelect { operator, position }),
            None => Ok(expr),
        }
    }

    /// `INTO [[database.]retention_policy.](name|:MEASUREMENT)`.
    fn parse_target(&mut self, into_clause: IntoClause) -> Result<Option<Measurement>> {
        let lexeme = self.next_significant();
        if lexeme.token != Token::Word(Keyword::Into) {
            if into_clause == IntoClause::Required {
                return Err(ParseError::unexpected(&lexeme, &["INTO"]));
            }
            self.put_back();
            return Ok(None);
        }
        let segments = self.parse_segments()?;
        if segments.len() < 3 && self.lexer.peek() == Some(':') {
            self.require_token(Token::Colon)?;
            self.require(Keyword::Measurement)?;
            let name = MeasurementName::BackReference;
            return Ok(Some(source::qualified_measurement(&segments, name)));
        }
        let mut measurement = source::named_measurement(&segments);
        // An empty name means the name of the source, as in InfluxDB.
        if measurement.name == MeasurementName::Name(String::new()) {
            measurement.name = MeasurementName::BackReference;
        }
        Ok(Some(measurement))
    }

    /// Returns true if a call of the given function follows.
    fn at_call(&mut self, name: &str) -> bool {
        let matched = self.accept_unreserved(name);
        if matched {
            self.put_back();
        }
        matched
    }

    fn parse_fill(&mut self) -> Result<Fill> {
        if !self.at_call("fill") {
            return Ok(Fill::Null);
        }
        let expr = self.parse_expr()?;
        let Expr::Call { args, .. } = &expr else {
            return Err(ParseError::without_position("fill must be a function call"));
        };
        if let [Expr::VarRef { name, cast: None }, limit @ ..] = args.as_slice()
            && name == "hold"
        {
            return parse_hold(limit);
        }

        let [option] = args.as_slice() else {
            let message = "fill requires an argument, e.g.: 0, null, none, previous, linear";
            return Err(ParseError::without_position(message));
        };
        match option {
            Expr::Integer(value) => return Ok(Fill::Number(FillNumber::Integer(*value))),
            Expr::Number(value) => return Ok(Fill::Number(FillNumber::Float(*value))),
            Expr::VarRef { name, cast: None } => match name.as_str() {
                "null" => return Ok(Fill::Null),
                "none" => return Ok(Fill::None),
                "previous" => return Ok(Fill::Previous),
                "linear" => return Ok(Fill::Linear),
                _ => {}
            },
            _ => {}
        }
        Err(ParseError::without_position(
            "expected number argument in fill()",
        ))
    }

    fn parse_timezone(&mut self) -> Result<Option<String>> {
        let name = self.parse_timezone_argument()?;
        name.as_deref().map(resolve_zone).transpose()
    }

    pub(super) fn parse_timezone_argument(&mut self) -> Result<Option<String>> {
        if !self.at_call("tz") {
            return Ok(None);
        }
        let expr = self.parse_expr()?;
        let Expr::Call { args, .. } = &expr else {
            return Err(ParseError::without_position("tz must be a function call"));
        };
        let [zone] = args.as_slice() else {
            return Err(ParseError::without_position(
                "tz requires exactly one argument",
            ));
        };
        let Expr::String(name) = zone else {
            return Err(ParseError::without_position(
                "expected string argument in tz()",
            ));
        };
        Ok(Some(name.clone()))
    }
}

/// The canonical name of the zone that `tz()` names.
pub(super) fn resolve_zone(name: &str) -> Result<String> {
    match canonical_zone_name(name) {
        Some(name) => Ok(name.to_string()),
        None if name == LOCAL_ZONE_NAME => Err(ParseError::without_position(
            "unable to find time zone Local: the server's zone has no known name; name the zone in tz(), or \
                 start the server with a name such as Europe/Vienna in the variable TZ",
        )),
        None => Err(ParseError::without_position(format!(
            "unable to find time zone {name}"
        ))),
    }
}

/// Parses the arguments that follow `hold` in `fill(hold, …)`.
fn parse_hold(args: &[Expr]) -> Result<Fill> {
    match args {
        [Expr::Duration(limit_ns @ 1..)] => Ok(Fill::Hold {
            limit_ns: *limit_ns,
        }),
        _ => Err(ParseError::without_position(
            "fill(hold) requires a positive duration, which says how long a value lasts at most, e.g.: fill(hold, 1d)",
        )),
    }
}

/// Finds the comparison or logical operator to report in a select list. Like InfluxDB, picks the last one if several
/// are side by side, and the outermost one if they are nested.
fn last_condition_operator(expr: &Expr) -> Option<&'static str> {
    match expr {
        Expr::Binary { op, .. } if op.is_condition() => Some(op.symbol()),
        Expr::Binary { lhs, rhs, .. } => {
            ensure_stack(|| last_condition_operator(rhs).or_else(|| last_condition_operator(lhs)))
        }
        Expr::Call { args, .. } => {
            ensure_stack(|| args.iter().rev().find_map(last_condition_operator))
        }
        Expr::Paren(inner) => ensure_stack(|| last_condition_operator(inner)),
        _ => None,
    }
}
