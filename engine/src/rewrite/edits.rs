//! Changes to the tokens of a statement.
//!
//! Edits nest like the expressions that they belong to, in whichever order the rules make them.

use std::collections::BTreeMap;

use super::outline::{Outline, Span};

#[derive(Debug, Clone)]
enum Change {
    Wrap { before: String, after: String },
    Replace(String),
}

#[derive(Debug, Clone)]
struct Edit {
    /// The token after the last one that it covers.
    end: usize,
    change: Change,
}

impl Edit {
    fn is_replacement(&self) -> bool {
        matches!(self.change, Change::Replace(_))
    }
}

/// The edits by the index of their first token, from the outermost to the innermost.
#[derive(Debug, Clone, Default)]
pub(super) struct Edits(BTreeMap<usize, Vec<Edit>>);

impl Edits {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn touches(&self, span: Span) -> bool {
        !span.is_empty() && self.0.range(span).next().is_some()
    }

    /// Returns true if a replacement begins at the token.
    pub fn is_replaced(&self, index: usize) -> bool {
        (self.0.get(&index)).is_some_and(|edits| edits.iter().any(Edit::is_replacement))
    }

    /// Replaces one token. What has been put around it stays.
    pub fn replace(&mut self, index: usize, text: &str) {
        let end = index + 1;
        let change = Change::Replace(text.to_owned());

        let edits = self.0.entry(index).or_default();
        edits.retain(|edit| edit.end != end || !edit.is_replacement());
        edits.push(Edit { end, change });
    }

    /// Replaces the tokens together with the edits among them.
    pub fn replace_all(&mut self, span: Span, text: &str) {
        self.add(span, Change::Replace(text.to_owned()));
    }

    /// Puts text around the tokens, and around what earlier calls have put around the same tokens.
    pub fn wrap(&mut self, span: Span, before: &str, after: &str) {
        let change = Change::Wrap {
            before: before.to_owned(),
            after: after.to_owned(),
        };
        self.add(span, change);
    }

    fn add(&mut self, span: Span, change: Change) {
        if span.is_empty() {
            return;
        }

        let end = span.end;
        let edits = self.0.entry(span.start).or_default();
        let position = edits.partition_point(|edit| edit.end > end);
        edits.insert(position, Edit { end, change });
    }

    /// The text of the tokens, with the edits that lie within them. Spaces keep new text from merging with its
    /// neighbours.
    pub fn apply(&self, outline: &Outline<'_>, span: Span) -> String {
        let mut text = String::new();
        let mut open_wraps = Vec::new();
        let mut index = span.start;
        while index < span.end {
            if index > span.start {
                text.push_str(outline.gap_before(index));
            }

            let mut replacement = None;
            let edits = self.0.get(&index).into_iter().flatten();
            for edit in edits.filter(|edit| edit.end <= span.end) {
                match &edit.change {
                    Change::Wrap { before, after } => {
                        text.extend([" ", before.as_str()]);
                        open_wraps.push((edit.end, after.as_str()));
                    }
                    Change::Replace(new) => {
                        replacement = Some((edit.end, new.as_str()));
                        break;
                    }
                }
            }

            if let Some((end, new)) = replacement {
                text.extend([" ", new, " "]);
                index = end;
            } else {
                text.push_str(outline.tokens[index].text);
                index += 1;
            }

            while let Some((_, after)) = open_wraps.pop_if(|(end, _)| *end <= index) {
                text.extend([after, " "]);
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn without_spaces(edits: &Edits, text: &str) -> String {
        let outline = Outline::new(text);
        edits.apply(&outline, outline.all()).replace(' ', "")
    }

    #[test]
    fn wrap_of_a_part_stays_inside_an_earlier_wrap_of_the_whole() {
        let mut edits = Edits::default();
        edits.wrap(0..3, "whole(", ")");
        edits.wrap(0..1, "[", "]");
        edits.wrap(2..3, "{", "}");
        edits.replace(0, "x");

        assert_eq!(without_spaces(&edits, "a + b"), "whole([x]+{b})");
    }

    #[test]
    fn replacement_hides_earlier_and_later_edits_inside_it() {
        let mut edits = Edits::default();
        edits.wrap(0..1, "[", "]");
        edits.replace_all(0..3, "x");
        edits.replace(2, "y");
        edits.wrap(0..3, "(", ")");

        assert_eq!(without_spaces(&edits, "a + b + c"), "(x)+c");
    }
}
