//! Checks the patterns of an expression before any of them is compiled.

use regex_syntax::hir::{Class, Hir, HirKind, Look};

/// A compiled pattern has a copy of each repeated part, so `\pL{200}` takes megabytes. Text that is not repeated stays below
/// this number, because the length of an expression is limited.
const MAX_TOTAL_SIZE: usize = 300_000;
/// Parsing expands a class such as `\pL` into hundreds of ranges, before its size can be known.
const MAX_UNICODE_CLASSES: usize = 500;
const TOO_LARGE: &str =
    "the patterns are too large; write + or * instead of a repetition such as {1,200}";

/// A valid pattern in Go's syntax.
pub(crate) struct Anchored {
    /// Matches whole values, and its dot matches a line break too.
    pub text: String,
    pub matches_empty_text: bool,
}

/// Adds up the sizes of an expression's patterns.
#[derive(Default)]
pub(crate) struct PatternBudget {
    total_size: usize,
}

impl PatternBudget {
    pub fn anchor(&mut self, pattern: &str) -> Result<Anchored, String> {
        // On its own, `a)|(b` is invalid. Between the anchors it would be valid, and escape from them.
        let translated = re2_syntax::translate_regex(pattern).map_err(|error| error.to_string())?;
        if pattern.matches(r"\p").count() + pattern.matches(r"\P").count() > MAX_UNICODE_CLASSES {
            return Err(TOO_LARGE.to_string());
        }
        let parsed = regex_syntax::parse(&translated).map_err(|error| error.to_string())?;

        self.total_size = self.total_size.saturating_add(size(&parsed));
        if self.total_size > MAX_TOTAL_SIZE {
            return Err(TOO_LARGE.to_string());
        }

        // `\Q` quotes the rest of a pattern, which must not include the anchor.
        let quote_end = if ends_in_quote(pattern) { r"\E" } else { "" };
        let with_flags = |flags: &str| format!("^(?{flags}:{pattern}{quote_end})$");
        // With a flag, a list of texts would have to be compiled.
        let has_wildcard =
            pattern.contains('.') && re2_syntax::listed_texts(&with_flags("")).is_none();
        Ok(Anchored {
            text: with_flags(if has_wildcard { "s" } else { "" }),
            matches_empty_text: matches_empty_text(&parsed),
        })
    }
}

/// After a valid pattern, a closing parenthesis is valid only as quoted text.
fn ends_in_quote(pattern: &str) -> bool {
    pattern.contains(r"\Q") && re2_syntax::translate_regex(&format!("{pattern})")).is_ok()
}

fn matches_empty_text(pattern: &Hir) -> bool {
    match pattern.kind() {
        HirKind::Empty => true,
        HirKind::Look(look) => !matches!(look, Look::WordAscii | Look::WordUnicode),
        HirKind::Literal(_) | HirKind::Class(_) => false,
        HirKind::Capture(group) => matches_empty_text(&group.sub),
        HirKind::Repetition(repetition) => {
            repetition.min == 0 || matches_empty_text(&repetition.sub)
        }
        HirKind::Concat(parts) => parts.iter().all(matches_empty_text),
        HirKind::Alternation(parts) => parts.iter().any(matches_empty_text),
    }
}

/// The number of bytes and ranges of characters, with each repetition written out.
fn size(pattern: &Hir) -> usize {
    match pattern.kind() {
        HirKind::Empty | HirKind::Look(_) => 1,
        HirKind::Literal(text) => text.0.len(),
        HirKind::Class(Class::Unicode(class)) => class.ranges().len(),
        HirKind::Class(Class::Bytes(class)) => class.ranges().len(),
        HirKind::Capture(group) => size(&group.sub),
        HirKind::Repetition(repetition) => {
            let copies = repetition.max.unwrap_or(repetition.min).max(1);
            size(&repetition.sub).saturating_mul(copies as usize)
        }
        HirKind::Concat(parts) | HirKind::Alternation(parts) => {
            parts.iter().map(size).fold(0, usize::saturating_add)
        }
    }
}
