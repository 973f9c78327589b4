//! The labels of a series.

use std::cmp::Ordering;
use std::fmt;

/// The label that has the name of the metric.
pub const NAME_LABEL: &str = "__name__";
/// A matcher on this label chooses between fields that have the same name as metrics. No result has it.
pub const FIELD_LABEL: &str = "__field__";

/// A length is written in digits of six bits, so that each is an ASCII character. This bit says that another one follows.
const CONTINUED: u8 = 1 << 6;

/// Pairs of a name and a value that is not empty, sorted by name.
///
/// They lie in one string, each after its length, so that copying, hashing and comparing a set take one step each.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Labels(String);

fn push_text(encoded: &mut String, text: &str) {
    let mut length = text.len();
    while length >= usize::from(CONTINUED) {
        encoded.push(char::from(
            CONTINUED | (length % usize::from(CONTINUED)) as u8,
        ));
        length /= usize::from(CONTINUED);
    }
    encoded.push(char::from(length as u8));
    encoded.push_str(text);
}

/// Returns `None` at the end.
fn take_text<'a>(encoded: &mut &'a str) -> Option<&'a str> {
    let mut length = 0;
    for (index, digit) in encoded.bytes().enumerate() {
        length |= usize::from(digit % CONTINUED) << (6 * index);
        if digit < CONTINUED {
            let (text, rest) = encoded[index + 1..].split_at(length);
            *encoded = rest;
            return Some(text);
        }
    }
    None
}

impl Labels {
    /// An empty set with room for texts of this size.
    #[must_use]
    pub fn with_capacity(bytes: usize) -> Self {
        Self(String::with_capacity(bytes))
    }

    /// Adds a label whose name comes after all others. An empty value is no label.
    pub fn push(&mut self, name: &str, value: &str) {
        if !value.is_empty() {
            push_text(&mut self.0, name);
            push_text(&mut self.0, value);
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        let mut rest = self.0.as_str();
        std::iter::from_fn(move || Some((take_text(&mut rest)?, take_text(&mut rest)?)))
    }

    /// The empty text if there is no such label.
    #[must_use]
    pub fn get(&self, name: &str) -> &str {
        let mut pairs = self.iter();
        let found = pairs.find(|(other, _)| *other == name);
        found.map_or("", |(_, value)| value)
    }

    /// The same labels with one added or replaced, or removed if `value` is empty.
    #[must_use]
    pub fn with(&self, name: &str, value: &str) -> Self {
        let mut changed = Self::with_capacity(self.0.len() + name.len() + value.len() + 2);
        let mut added = Some(value);
        for (other, other_value) in self.iter() {
            if let Some(value) = added.take_if(|_| other >= name) {
                changed.push(name, value);
            }
            if other != name {
                changed.push(other, other_value);
            }
        }

        changed.push(name, added.unwrap_or_default());
        changed
    }

    #[must_use]
    pub(crate) fn without_name(&self) -> Self {
        self.filtered(|name| name != NAME_LABEL)
    }

    pub(crate) fn filtered(&self, is_kept: impl Fn(&str) -> bool) -> Self {
        let mut kept = Self::with_capacity(self.0.len());
        for (name, value) in self.iter().filter(|(name, _)| is_kept(name)) {
            kept.push(name, value);
        }
        kept
    }

    /// Bytes that are equal exactly for equal sets.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }

    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.0.capacity()
    }
}

impl Ord for Labels {
    fn cmp(&self, other: &Self) -> Ordering {
        self.iter().cmp(other.iter())
    }
}

impl PartialOrd for Labels {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Debug for Labels {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pairs: Vec<String> = self
            .iter()
            .map(|(name, value)| format!("{name}={value:?}"))
            .collect();
        write!(out, "{{{}}}", pairs.join(", "))
    }
}

/// The labels by which series are grouped or matched.
#[derive(Debug, Clone)]
pub(crate) enum Grouping {
    /// `by` and `on`.
    Only(Vec<String>),
    /// `without` and `ignoring`. The name of the metric does not count either.
    Except(Vec<String>),
}

impl Grouping {
    pub fn key(&self, labels: &Labels) -> Labels {
        let is_in = |names: &[String], name: &str| names.iter().any(|listed| listed == name);

        match self {
            Self::Only(names) if names.is_empty() => Labels::default(),
            Self::Only(names) => labels.filtered(|name| is_in(names, name)),
            Self::Except(names) => {
                labels.filtered(|name| name != NAME_LABEL && !is_in(names, name))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn labels_after_random_changes_equal_a_sorted_map(
            changes in prop::collection::vec(("[a-dä]{1,2}", "|.{1,3}|.{60,70}|x{4090,4100}"), 0..12),
        ) {
            let mut labels = Labels::default();
            let mut model = BTreeMap::new();
            for (name, value) in &changes {
                labels = labels.with(name, value);
                model.insert(name.as_str(), value.as_str());
            }

            model.retain(|_, value| !value.is_empty());
            prop_assert_eq!(Vec::from_iter(labels.iter()), Vec::from_iter(model));
        }
    }
}
