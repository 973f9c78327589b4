//! What the layers of the read service must know about a script before it is evaluated.

use std::ops::Range;
use std::sync::Arc;

use flux_syntax::{Expr, ExprKind, Script};

use super::error::FluxError;
use crate::statements::running::RunningText;

/// A script whose syntax is valid, with the options that its client has sent beside it.
#[derive(Debug)]
pub struct FluxScript {
    text: Arc<str>,
    externs: Option<Script>,
    normalized: String,
    may_write: bool,
}

impl FluxScript {
    /// `externs` is the member `extern` of a request.
    ///
    /// # Errors
    /// When the syntax of either is invalid.
    pub fn parse(text: &str, externs: Option<&serde_json::Value>) -> Result<Self, FluxError> {
        let script = flux_syntax::parse(text).map_err(flux::Error::from)?;
        let externs = externs.map(flux_syntax::parse_extern).transpose();
        let externs = externs.map_err(flux::Error::from)?;
        Ok(Self {
            text: text.into(),
            normalized: normalize(text, &script),
            may_write: flux::may_write(&script) || externs.as_ref().is_some_and(flux::may_write),
            externs,
        })
    }

    /// Returns true if the script mentions a function that writes.
    #[must_use]
    pub fn may_write(&self) -> bool {
        self.may_write
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    pub(super) fn externs(&self) -> Option<&Script> {
        self.externs.as_ref()
    }

    /// The text in one line, with `?` for its literals and without comments.
    pub(in crate::statements) fn normalized(&self) -> &str {
        &self.normalized
    }

    pub(super) fn running_text(&self) -> RunningText {
        RunningText::Flux {
            text: self.text.clone(),
            may_write: self.may_write,
        }
    }
}

fn normalize(text: &str, script: &Script) -> String {
    let mut literals = Vec::new();
    for statement in &script.statements {
        find_literals(statement.value(), &mut literals);
    }
    let mut masked = String::with_capacity(text.len());
    let mut end = 0;
    for literal in literals {
        masked.push_str(text.get(end..literal.start).unwrap_or_default());
        masked.push('?');
        end = literal.end;
    }
    masked.push_str(text.get(end..).unwrap_or_default());
    let lines = masked.lines();
    let lines = lines.map(|line| line.split_once("//").map_or(line, |(code, _comment)| code));
    let words: Vec<&str> = lines.flat_map(str::split_whitespace).collect();
    words.join(" ")
}

/// Appends the places of the literals, in the order of the text. The names of measurements and fields stay, as they do
/// in InfluxQL: without them, most panels would look alike.
fn find_literals(expr: &Expr, literals: &mut Vec<Range<usize>>) {
    match &expr.kind {
        ExprKind::Int(_)
        | ExprKind::Float(_)
        | ExprKind::String(_)
        | ExprKind::Interpolation(_)
        | ExprKind::Regex(_)
        | ExprKind::Time(_)
        | ExprKind::Duration(_) => literals.push(expr.span.range()),
        ExprKind::Binary { first, .. }
            if matches!(&first.kind, ExprKind::Member { name, .. }
                if [flux::MEASUREMENT, flux::FIELD].contains(&&*name.text)) => {}
        _ => expr.for_each_child(&mut |child| find_literals(child, literals)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn normalized_text_keeps_measurements_and_fields_but_no_other_literal_or_comment() {
        let text = r#"from(bucket: "b") // secret
            |> range(start: -1h)
            |> filter(fn: (r) => r._field == "idle" and r["url"] == "http://${x}" and r._value > 1.5)"#;
        assert_eq!(
            FluxScript::parse(text, None).unwrap().normalized(),
            r#"from(bucket: ?) |> range(start: -?) |> filter(fn: (r) => r._field == "idle" and r["url"] == ? and r._value > ?)"#
        );
    }
}
