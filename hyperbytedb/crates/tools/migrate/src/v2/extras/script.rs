//! Rewrites a dashboard's Flux script for Grafana, which replaces variables and its own names as plain text.

use std::collections::BTreeSet;
use std::ops::Range;

use flux_syntax::{Expr, ExprKind, StringPart};

/// Grafana replaces these after any letter and a dot. With `v`, the last three mean what they mean in InfluxDB.
const GRAFANA_NAMES: [&str; 6] = [
    "bucket",
    "defaultBucket",
    "organization",
    "timeRangeStart",
    "timeRangeStop",
    "windowPeriod",
];

/// A script for Grafana.
#[derive(Default)]
pub struct Rewritten {
    pub text: String,
    /// InfluxDB's names of the variables that it uses.
    pub variables: BTreeSet<String>,
    /// Its strings, among which are the names of its buckets.
    pub literals: BTreeSet<String>,
}

struct Rewriter<'a> {
    source: &'a str,
    grafana_name: &'a dyn Fn(&str) -> Option<String>,
    edits: Vec<(Range<usize>, String)>,
    result: Rewritten,
}

/// `grafana_name` translates the name of a variable. Returns `None` if the script cannot be parsed.
pub fn rewrite(source: &str, grafana_name: &dyn Fn(&str) -> Option<String>) -> Option<Rewritten> {
    let mut rewriter = Rewriter {
        source,
        grafana_name,
        edits: Vec::new(),
        result: Rewritten::default(),
    };
    for statement in &flux_syntax::parse(source).ok()?.statements {
        rewriter.visit(statement.value(), false);
    }
    let Rewriter {
        mut edits,
        mut result,
        ..
    } = rewriter;
    edits.sort_by_key(|(range, _)| (range.start, range.end));
    let mut position = 0;
    for (range, replacement) in edits {
        result
            .text
            .extend([source.get(position..range.start)?, &replacement]);
        position = range.end;
    }
    result.text.push_str(&source[position..]);
    Some(result)
}

/// Returns true if Grafana would take the letters at the start of a text for one of its names.
fn begins_with_grafana_name(text: &str) -> bool {
    GRAFANA_NAMES.contains(
        &text
            .split(|c: char| !c.is_ascii_alphabetic())
            .next()
            .unwrap_or_default(),
    )
}

impl Rewriter<'_> {
    /// `is_shadowed` is true where `v` is a parameter of a function.
    fn visit(&mut self, expr: &Expr, mut is_shadowed: bool) {
        match &expr.kind {
            ExprKind::Member { object, name } => {
                let is_v = !is_shadowed
                    && matches!(&object.kind, ExprKind::Identifier(name) if &**name == "v");
                let is_range = is_v && GRAFANA_NAMES[3..].contains(&&*name.text);
                if is_v
                    && !is_range
                    && let Some(variable) = (self.grafana_name)(&name.text)
                {
                    self.edits
                        .push((expr.span.range(), format!("\"${{{variable}}}\"")));
                    self.result.variables.insert(name.text.to_string());
                    return;
                }

                let name_range = name.span.range();
                if !is_range
                    && self.source[..name_range.start].ends_with('.')
                    && begins_with_grafana_name(&name.text)
                {
                    let subscript = format!("[{}]", flux_syntax::quote(&name.text));
                    self.edits
                        .push((name_range.start - 1..name_range.end, subscript));
                }
            }
            ExprKind::String(text) => {
                self.result.literals.insert(text.to_string());
                let range = expr.span.range();
                for (index, _) in self.source[range.clone()].match_indices('.') {
                    let dot = range.start + index;
                    if begins_with_grafana_name(&self.source[dot + 1..]) {
                        self.edits.push((dot..dot + 1, r"\x2e".to_string()));
                    }
                }
            }
            ExprKind::Interpolation(parts) => parts.iter().for_each(|part| self.separate(part)),
            ExprKind::Function(function) => {
                is_shadowed |= function
                    .parameters
                    .iter()
                    .any(|parameter| &*parameter.name.text == "v");
            }
            _ => {}
        }

        expr.for_each_child(&mut |child| self.visit(child, is_shadowed));
    }

    /// Keeps Grafana from taking the script's own `${name}` for its variable of that name.
    fn separate(&mut self, part: &StringPart) {
        if let StringPart::Expr(expr) = part {
            let range = expr.span.range();
            let mut words =
                self.source[range.clone()].split(|c: char| !c.is_alphanumeric() && c != '_');
            if words.next().and_then(self.grafana_name).is_some() {
                self.edits.push((range.start..range.start, " ".to_string()));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_are_replaced_and_nothing_else_is_left_for_grafana_to_replace() {
        let grafana_name = |name: &str| {
            ["bucket", "my host"]
                .contains(&name)
                .then(|| name.replace(' ', "_"))
        };
        for (script, expected) in [
            (
                "f(a: v.bucket, b: v[\"my host\"])",
                r#"f(a: "${bucket}", b: "${my_host}")"#,
            ),
            (
                "f(a: v.timeRangeStart, b: v.other) // v.bucket",
                "f(a: v.timeRangeStart, b: v.other) // v.bucket",
            ),
            (
                "r.bucket + r.bucket_id + r.buckets",
                r#"r["bucket"] + r["bucket_id"] + r.buckets"#,
            ),
            ("(v) => v.bucket", r#"(v) => v["bucket"]"#),
            (r#""v.bucket""#, r#""v\x2ebucket""#),
            (
                r#""${v.bucket}/${bucket}""#,
                r#""${"${bucket}"}/${ bucket}""#,
            ),
        ] {
            assert_eq!(rewrite(script, &grafana_name).unwrap().text, expected);
        }
        assert!(
            rewrite(r#""v\x2ebucket""#, &grafana_name)
                .unwrap()
                .literals
                .contains("v.bucket")
        );
        assert!(rewrite("from(", &grafana_name).is_none());
    }
}
