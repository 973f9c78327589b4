//! Duplicate-free lists of items that are keyed by field name. A wildcard can expand to thousands of fields, so lookups
//! must take constant time.

use std::collections::HashMap;
use std::ops::Deref;

/// Below this length, which covers nearly all statements, a linear search is faster than an index.
const MIN_INDEXED_LEN: usize = 16;

/// An item that is named after a field or tag. Equal items must have equal names, and few items should share a name.
pub trait Named {
    fn name(&self) -> &str;
}

impl Named for String {
    fn name(&self) -> &str {
        self
    }
}

/// Distinct items in the order in which they were added.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DistinctList<T> {
    items: Vec<T>,
    /// Empty while the list is short.
    by_name: HashMap<String, Vec<usize>>,
}

impl<T> Default for DistinctList<T> {
    fn default() -> Self {
        Self {
            items: Vec::new(),
            by_name: HashMap::new(),
        }
    }
}

impl<T: Named + PartialEq> DistinctList<T> {
    /// Returns the index of the first item that has this name and satisfies `matches`.
    pub fn find(&self, name: &str, matches: impl Fn(&T) -> bool) -> Option<usize> {
        if self.items.len() < MIN_INDEXED_LEN {
            let mut items = self.items.iter();
            return items.position(|item| item.name() == name && matches(item));
        }
        let mut candidates = self.by_name.get(name)?.iter().copied();
        candidates.find(|index| matches(&self.items[*index]))
    }

    /// The index of an item.
    pub fn position(&self, item: &T) -> Option<usize> {
        self.find(item.name(), |other| other == item)
    }

    /// Adds an item unless an equal one exists, and returns its index.
    pub fn insert(&mut self, item: T) -> usize {
        if let Some(index) = self.position(&item) {
            return index;
        }
        let index = self.items.len();
        self.items.push(item);
        if self.items.len() >= MIN_INDEXED_LEN {
            let first = if self.by_name.is_empty() { 0 } else { index };
            for (index, item) in self.items.iter().enumerate().skip(first) {
                let indices = self.by_name.entry(item.name().to_owned()).or_default();
                indices.push(index);
            }
        }
        index
    }

    #[must_use]
    pub fn into_vec(self) -> Vec<T> {
        self.items
    }
}

impl<T> Deref for DistinctList<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        &self.items
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Named for (String, usize) {
        fn name(&self) -> &str {
            &self.0
        }
    }

    #[test]
    fn indices_match_linear_search_at_any_length() {
        let (mut list, mut model) = (DistinctList::default(), Vec::new());
        for step in 0..500_usize {
            let item = (format!("f{}", step * step % 37), step % 3);
            if !model.contains(&item) {
                assert_eq!(list.position(&item), None);
                model.push(item.clone());
            }
            let expected = model.iter().position(|other| *other == item);
            assert_eq!(Some(list.insert(item)), expected);
        }
        assert!(model.len() > MIN_INDEXED_LEN);
        assert_eq!(list.into_vec(), model);
    }
}
