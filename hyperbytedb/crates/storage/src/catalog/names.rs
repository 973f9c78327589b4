//! The names of a database's measurements after renames.
//!
//! A rename moves no data. A measurement keeps the name under which it was created, its **stored name**, in the WAL, in
//! catalog keys, in paths, and between nodes. Entries that were written before a rename therefore need no translation,
//! whenever and wherever they arrive.

use std::collections::BTreeMap;
use std::sync::Arc;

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

/// A one-to-one mapping between current and stored names. The catalog keeps the renames that it follows from. Cheap to
/// clone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<Rename>", into = "Vec<Rename>")]
pub struct MeasurementNames(Arc<Mapping>);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Mapping {
    renames: Vec<Rename>,
    /// Stored names by current name. All other names map to themselves.
    stored: BTreeMap<String, String>,
    /// The inverse of `stored`.
    current: BTreeMap<String, String>,
    /// By old name: the stored name of the measurement that had it, and the index of its rename.
    old: BTreeMap<String, (String, usize)>,
}

/// A name that nothing has had before, and that every node derives alike.
#[must_use]
pub fn unused_name(name: &str, version: Version) -> String {
    format!("{name}~{version}")
}

impl MeasurementNames {
    /// All renames, oldest first.
    #[must_use]
    pub fn renames(&self) -> &[Rename] {
        &self.0.renames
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

    /// Returns true if a measurement was renamed from a name, and none to it since.
    #[must_use]
    pub fn is_old(&self, name: &str) -> bool {
        self.0.old.contains_key(name)
    }

    /// The measurement that takes the writes to an old name.
    #[must_use]
    pub fn forwarded(&self, name: &str, now_ns: i64) -> Option<&str> {
        let (stored, rename) = self.0.old.get(name)?;
        (now_ns < self.0.renames[*rename].forward_until_ns).then(|| self.current(stored))
    }

    /// Ends the forwarding of an old name.
    pub(crate) fn release(&mut self, name: &str) {
        if let Some(rename) = self.0.old.get(name).map(|(_, rename)| *rename) {
            Arc::make_mut(&mut self.0).renames[rename].forward_until_ns = 0;
        }
    }

    /// Renames a measurement.
    pub(crate) fn push(&mut self, rename: Rename) {
        let Rename { from, to, .. } = &rename;
        let old = (self.stored(from).to_string(), self.0.renames.len());
        // A node that has not heard of the rename may accept points under the new name. They must stay readable.
        self.swap(to, &unused_name(to, rename.version));
        self.swap(from, to);
        // A later measurement with the old name gets a directory that begins with that name.
        self.swap(from, &unused_name(from, rename.version));
        let mapping = Arc::make_mut(&mut self.0);
        mapping.old.remove(to);
        mapping.old.insert(from.clone(), old);
        mapping.renames.push(rename);
    }

    fn swap(&mut self, one: &str, other: &str) {
        let swapped = [(one, self.stored(other)), (other, self.stored(one))];
        let swapped = swapped.map(|(name, stored)| (name.to_string(), stored.to_string()));
        let mapping = Arc::make_mut(&mut self.0);
        for (name, stored) in swapped {
            mapping.current.insert(stored.clone(), name.clone());
            mapping.stored.insert(name, stored);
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
        names.renames().to_vec()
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
    fn old_names_follow_their_measurement_until_they_are_taken() {
        let mut names = names_after(&[("a", "b"), ("b", "c"), ("x", "b")]);
        assert_eq!((names.stored("c"), names.stored("b")), ("a", "x"));
        assert_eq!(names.stored("a"), "a~0000000000000001");
        assert_eq!(names.forwarded("a", 9), Some("c"));
        assert_eq!(names.forwarded("a", 10), None);
        assert_eq!(names.forwarded("b", 9), None);
        names.release("a");
        assert_eq!(names.forwarded("a", 9), None);
    }

    proptest! {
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
