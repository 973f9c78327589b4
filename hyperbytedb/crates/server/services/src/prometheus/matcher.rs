//! The label matchers of a remote read. Most become conditions of the statement; the others filter its result.

use influxql::ast::{BinaryOp, DataType, Expr, MeasurementName};
use query::expression::TextPattern;
use query::output::SeriesKey;
use query::system_names::{MEASUREMENT_KEY, listing_statement};

use super::messages::{LabelMatcher, MatchType};
use super::{NAME_LABEL, PrometheusError};

/// A valid matcher.
pub(super) struct Matcher<'a> {
    label: &'a str,
    value: &'a str,
    /// Set if `value` is a pattern.
    regex: Option<TextPattern>,
    is_negated: bool,
}

impl<'a> Matcher<'a> {
    /// # Errors
    /// When a matcher has an unknown type or an invalid pattern.
    pub(super) fn compile_all(matchers: &'a [LabelMatcher]) -> Result<Vec<Self>, PrometheusError> {
        matchers.iter().map(Self::compile).collect()
    }

    fn compile(matcher: &'a LabelMatcher) -> Result<Self, PrometheusError> {
        let kind = MatchType::from_number(matcher.kind)
            .ok_or(PrometheusError::UnknownMatchType(matcher.kind))?;
        let regex = matches!(kind, MatchType::Regex | MatchType::NotRegex).then(|| {
            // On its own, `a)|(b` is invalid. Between the anchors it would be valid, and escape from them.
            re2_syntax::translate_regex(&matcher.value).map_err(|error| error.to_string())?;
            TextPattern::new(&anchor_pattern(&matcher.value)).map_err(|error| error.to_string())
        });
        Ok(Self {
            label: &matcher.name,
            value: &matcher.value,
            regex: regex.transpose().map_err(PrometheusError::InvalidPattern)?,
            is_negated: matches!(kind, MatchType::NotEqual | MatchType::NotRegex),
        })
    }

    /// The measurements outside of which nothing matches; `None` if the matcher does not name any.
    pub(super) fn source(&self) -> Option<MeasurementName> {
        (self.label == NAME_LABEL && !self.is_negated).then(|| match self.regex {
            Some(_) => MeasurementName::Regex(anchor_pattern(self.value)),
            None => MeasurementName::Name(self.value.to_string()),
        })
    }

    /// Returns true if the label's name means something else in a condition.
    fn is_reserved(&self) -> bool {
        self.label.eq_ignore_ascii_case("time") || listing_statement(self.label).is_some()
    }

    /// The matcher as a condition; `None` if InfluxQL cannot refer to its label.
    pub(super) fn condition(&self) -> Option<Expr> {
        let name = match self.label {
            // Points that were not written by Prometheus lack this tag.
            NAME_LABEL => MEASUREMENT_KEY,
            _ if self.is_reserved() => return None,
            label => label,
        };
        let op = match (&self.regex, self.is_negated) {
            (None, false) => BinaryOp::Eq,
            (None, true) => BinaryOp::NotEq,
            (Some(_), false) => BinaryOp::EqRegex,
            (Some(_), true) => BinaryOp::NotEqRegex,
        };
        Some(Expr::Binary {
            op,
            lhs: Box::new(Expr::VarRef {
                name: name.to_string(),
                cast: Some(DataType::Tag),
            }),
            rhs: Box::new(match self.regex {
                Some(_) => Expr::Regex(anchor_pattern(self.value)),
                None => Expr::String(self.value.to_string()),
            }),
        })
    }

    /// Checks a series of the result for what [`Matcher::condition`] does not cover.
    pub(super) fn accepts(&self, series: &SeriesKey) -> bool {
        let tag = || {
            let mut tags = series.tags.iter();
            tags.find(|(key, _)| key == self.label)
                .map_or("", |(_, value)| value)
        };
        match self.label {
            // The response names a series by this tag, which keeps its value when the measurement is renamed.
            NAME_LABEL if self.is_negated => tag().is_empty() || self.matches(tag()),
            _ => !self.is_reserved() || self.matches(tag()),
        }
    }

    fn matches(&self, text: &str) -> bool {
        let regex = self.regex.as_ref();
        regex.map_or(text == self.value, |regex| regex.is_match(text)) != self.is_negated
    }
}

/// Anchors a pattern, because Prometheus' regular expressions match whole values.
fn anchor_pattern(pattern: &str) -> String {
    format!("^(?:{pattern})$")
}
