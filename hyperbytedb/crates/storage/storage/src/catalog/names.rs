//! The names of a database's measurements after renames.
//!
//! A rename moves no data. A measurement keeps the name under which it was created, its **stored name**, in the WAL, in
//! catalog keys, in paths, and between nodes. Entries that were written before a rename therefore need no translation,
//! whenever and wherever they arrive.
//!
//! Table keys, tombstones and anti-entropy also use stored names, while users only ever see current names.
//! `table::schema` and `write::target` translate between the two.

use std::sync::Arc;

use rpds::{RedBlackTreeMapSync, VectorSync};
use serde::{Deserialize, Serialize};

use crate::clock::Version;

/// The rename of a measurement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rename {
    pub from: String,
    pub to: String,
    pub version: Version,
    /// Writes to the old name are forwarded until this time, in nanoseconds since 1970.
    pub forward_until_ns: i64,
}

/// A one-to-one mapping between current and stored names. The catalog stores the renames it is derived from.
///
/// Every write and every schema change works on a copy. The collections are persistent, so copying and updating stay
/// cheap however many renames there have been.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<Rename>", into = "Vec<Rename>")]
pub struct MeasurementNames(Arc<NameMapping>);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct NameMapping {
    renames: VectorSync<Rename>,
    /// Maps current names to stored names. A name without an entry maps to itself.
    stored: RedBlackTreeMapSync<String, String>,
    /// The inverse of `stored`.
    current: RedBlackTreeMapSync<String, String>,
    /// Maps an old name to the stored name of the measurement that had it, and to the index of the rename.
    old_names: RedBlackTreeMapSync<String, (String, usize)>,
    /// Maps a measurement to the one that took over its name in a rename. Both are stored names.
    successors: RedBlackTreeMapSync<String, String>,
}

/// A name that was never used before, derived identically on every node.
#[must_use]
pub fn unused_name(name: &str, version: Version) -> String {
    format!("{name}~{version}")
}

impl MeasurementNames {
    /// The renames starting at `index`, oldest first.
    pub fn renames_from(&self, index: usize) -> impl Iterator<Item = &Rename> {
        (index..self.len()).filter_map(|index| self.0.renames.get(index))
    }

    /// The number of renames.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.renames.len()
    }

    /// Returns true if no measurement was ever renamed.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.renames.is_empty()
    }

    /// The stored name of a measurement.
    #[must_use]
    pub fn stored<'a>(&'a self, name: &'a str) -> &'a str {
        self.0.stored.get(name).map_or(name, String::as_str)
    }

    /// The name by which users know a stored measurement.
    #[must_use]
    pub fn current<'a>(&'a self, stored: &'a str) -> &'a str {
        self.0.current.get(stored).map_or(stored, String::as_str)
    }

    /// The stored and the current name of each measurement that a rename has affected.
    pub fn renamed(&self) -> impl Iterator<Item = (&String, &String)> {
        self.0.current.iter()
    }

    /// Returns true if `name` is the former name of a measurement, and no rename has reused it.
    #[must_use]
    pub fn is_old_name(&self, name: &str) -> bool {
        self.0.old_names.contains_key(name)
    }

    /// Returns the current name of the measurement that receives writes to the old name `name`. If the renamed
    /// measurement was dropped and another one took over its name, the writes go to that other measurement.
    #[must_use]
    pub fn forwarded(&self, name: &str, now_ns: i64) -> Option<&str> {
        let (renamed, index) = self.0.old_names.get(name)?;
        if now_ns >= self.0.renames[*index].forward_until_ns {
            return None;
        }
        let successors = std::iter::successors(Some(renamed), |stored| {
            self.0.successors.get(stored.as_str())
        });
        successors.last().map(|stored| self.current(stored))
    }

    /// The stored names of the measurements affected by the renames starting at `index`.
    pub(crate) fn affected_from(&self, index: usize) -> impl Iterator<Item = String> {
        let names = self.renames_from(index).flat_map(|rename| {
            [&rename.from, &rename.to].map(|name| [name.clone(), unused_name(name, rename.version)])
        });
        names.flatten().map(|name| self.stored(&name).to_string())
    }

    /// Stops forwarding writes to an old name. Returns the index of the rename that was modified.
    pub(crate) fn stop_forwarding(&mut self, name: &str) -> Option<usize> {
        let (_, index) = *self.0.old_names.get(name)?;
        let rename = Arc::make_mut(&mut self.0).renames.get_mut(index)?;
        rename.forward_until_ns = 0;
        Some(index)
    }

    /// Renames a measurement.
    pub(crate) fn push(&mut self, rename: Rename) {
        let Rename { from, to, .. } = &rename;
        let renamed = self.stored(from).to_string();
        let displaced = self.stored(to).to_string();
        // A node that has not applied the rename yet may accept points under the new name. They must stay readable.
        self.swap(to, &unused_name(to, rename.version));
        self.swap(from, to);
        // If the old name is used again, the new measurement gets a fresh directory whose name starts with the old one.
        self.swap(from, &unused_name(from, rename.version));
        let mapping = Arc::make_mut(&mut self.0);
        // Remove after inserting. The renamed measurement then has no successor, so the chains cannot form a cycle.
        mapping.successors.insert_mut(displaced, renamed.clone());
        mapping.successors.remove_mut(&renamed);
        mapping.old_names.remove_mut(to);
        let index = mapping.renames.len();
        mapping.old_names.insert_mut(from.clone(), (renamed, index));
        mapping.renames.push_back_mut(rename);
    }

    fn swap(&mut self, first: &str, second: &str) {
        let swapped = [(first, self.stored(second)), (second, self.stored(first))];
        let swapped = swapped.map(|(name, stored)| (name.to_string(), stored.to_string()));
        let mapping = Arc::make_mut(&mut self.0);
        for (name, stored) in swapped {
            mapping.current.insert_mut(stored.clone(), name.clone());
            mapping.stored.insert_mut(name, stored);
        }
    }
}

impl From<Vec<Rename>> for MeasurementNames {
    fn from(renames: Vec<Rename>) -> Self {
        let mut names = Self::default();
        renames.into_iter().for_each(|rename| names.push(rename));
        names
    }
}

impl From<MeasurementNames> for Vec<Rename> {
    fn from(names: MeasurementNames) -> Self {
        names.renames_from(0).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn names_after<S: ToString>(renames: &[(S, S)]) -> MeasurementNames {
        let renames = (1..).zip(renames).map(|(version, (from, to))| Rename {
            from: from.to_string(),
            to: to.to_string(),
            version: Version(version),
            forward_until_ns: 10,
        });
        renames.collect::<Vec<_>>().into()
    }

    #[test]
    fn old_name_is_forwarded_until_expired_or_reused() {
        let mut names = names_after(&[("a", "b"), ("b", "c"), ("x", "b")]);
        assert_eq!((names.stored("c"), names.stored("b")), ("a", "x"));
        assert_eq!(names.stored("a"), "a~0000000000000001");
        assert_eq!(names.forwarded("a", 9), Some("c"));
        assert_eq!(names.forwarded("a", 10), None);
        assert_eq!(names.forwarded("b", 9), None);
        names.stop_forwarding("a");
        assert_eq!(names.forwarded("a", 9), None);
    }

    #[test]
    fn old_name_still_forwards_when_its_target_is_replaced() {
        let names = names_after(&[("a", "b"), ("x", "b"), ("y", "b"), ("b", "c")]);
        for old in ["a", "x", "y", "b"] {
            assert_eq!(names.forwarded(old, 9), Some("c"), "{old}");
        }
    }

    proptest! {
        #[test]
        fn writes_are_never_forwarded_to_a_generated_or_old_name(
            renames in proptest::collection::vec(("[a-d]", "[a-d]"), 0..12),
        ) {
            let renames: Vec<_> = renames.into_iter().filter(|(from, to)| from != to).collect();
            let names = names_after(&renames);
            for target in ["a", "b", "c", "d"].iter().filter_map(|old| names.forwarded(old, 9)) {
                prop_assert!(!target.contains('~') && !names.is_old_name(target), "{}", target);
            }
        }

        #[test]
        fn every_stored_measurement_has_exactly_one_name(
            renames in proptest::collection::vec(("[a-d]", "[a-d]"), 0..12),
        ) {
            let names = names_after(&renames);
            for name in names.renamed().flat_map(|(stored, name)| [stored, name]) {
                prop_assert_eq!(names.stored(names.current(name)), name);
                prop_assert_eq!(names.current(names.stored(name)), name);
            }
            let record = serde_json::to_string(&names).unwrap();
            prop_assert_eq!(serde_json::from_str::<MeasurementNames>(&record).unwrap(), names);
        }
    }
}
