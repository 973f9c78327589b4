//! Changes to the tokens of a statement.

use std::collections::BTreeMap;

use super::outline::{Outline, Span};

#[derive(Debug, Clone, Default)]
struct Edit {
    before: String,
    replacement: Option<String>,
    after: String,
}

/// The edits by the index of their token.
#[derive(Debug, Clone, Default)]
pub(super) struct Edits(BTreeMap<usize, Edit>);

impl Edits {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn touches(&self, span: Span) -> bool {
        !span.is_empty() && self.0.range(span).next().is_some()
    }

    pub fn is_replaced(&self, index: usize) -> bool {
        (self.0.get(&index)).is_some_and(|edit| edit.replacement.is_some())
    }

    pub fn replace(&mut self, index: usize, text: &str) {
        self.0.entry(index).or_default().replacement = Some(text.to_owned());
    }

    pub fn replace_all(&mut self, span: Span, text: &str) {
        for index in span.clone() {
            self.replace(index, if index == span.start { text } else { "" });
        }
    }

    /// Puts text around the tokens, and around what earlier calls have put there.
    pub fn wrap(&mut self, span: Span, before: &str, after: &str) {
        if !span.is_empty() {
            let first = self.0.entry(span.start).or_default();
            first.before.insert_str(0, before);
            let last = self.0.entry(span.end - 1).or_default();
            last.after.push_str(after);
        }
    }

    /// The text of the tokens. Spaces keep new text from merging with its neighbours.
    pub fn apply(&self, outline: &Outline<'_>, span: Span) -> String {
        let mut text = String::new();
        for index in span.clone() {
            if index > span.start {
                text.push_str(outline.gap_before(index));
            }
            let token = outline.tokens[index].text;
            let Some(edit) = self.0.get(&index) else {
                text.push_str(token);
                continue;
            };
            if !edit.before.is_empty() {
                text.extend([" ", edit.before.as_str()]);
            }
            match &edit.replacement {
                Some(replacement) => text.extend([" ", replacement.as_str(), " "]),
                None => text.push_str(token),
            }
            if !edit.after.is_empty() {
                text.extend([edit.after.as_str(), " "]);
            }
        }
        text
    }
}
