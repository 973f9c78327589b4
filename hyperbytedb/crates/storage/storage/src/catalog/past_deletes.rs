//! Where and when points were deleted. A tombstone is soon discarded, but a repeated run must still know that its
//! sources have lost points.

use points::TimeSpan;
use serde::{Deserialize, Serialize};

use super::kind::RecordKind;
use super::record::SeriesPredicate;
use super::{Catalog, CatalogTransaction, decode};
use crate::error::Result;

const MAX_DELETES: usize = 64;
/// A delete that stands for more deletes of whole series counts as one of any points.
const MAX_MERGED_SERIES: usize = 256;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DeleteKind {
    /// Points are gone that results may still count.
    #[default]
    Delete,
    /// A correction has changed or removed wrong values. Results should follow, unless they are those values.
    Correction,
    /// A policy was created, and may have replaced a dropped one.
    NewPolicy,
}

/// One or more deletes, drops or steps of a correction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastDelete {
    pub database: String,
    /// `None` if it may concern any policy.
    pub policy: Option<String>,
    /// `None` if it may concern any measurement.
    pub measurement: Option<String>,
    /// The times of the points.
    pub times: TimeSpan,
    /// When the last of them took place, in nanoseconds since 1970.
    pub at_ns: i64,
    #[serde(default)]
    pub kind: DeleteKind,
    /// Set if whole series were deleted, but not all of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub series: Option<SeriesPredicate>,
}

impl PastDelete {
    /// Returns true if it may have removed points of a measurement; of any measurement for `None`.
    #[must_use]
    pub fn concerns(&self, database: &str, policy: &str, measurement: Option<&str>) -> bool {
        let measurements = self.measurement.as_deref().zip(measurement);
        self.database == database
            && self.policy.as_ref().is_none_or(|own| own == policy)
            && measurements.is_none_or(|(own, other)| own == other)
    }

    fn has_scope_of(&self, other: &Self) -> bool {
        self.has_kind_of(other)
            && self.policy == other.policy
            && self.measurement == other.measurement
    }

    fn has_kind_of(&self, other: &Self) -> bool {
        self.database == other.database
            && self.kind == other.kind
            && self.series.is_some() == other.series.is_some()
    }

    /// Widens it, so that it also stands for another delete in its database.
    fn absorb(&mut self, other: &Self) {
        self.policy
            .take_if(|own| Some(&*own) != other.policy.as_ref());
        self.measurement
            .take_if(|own| Some(&*own) != other.measurement.as_ref());
        self.times = self.times.hull(other.times);
        self.at_ns = self.at_ns.max(other.at_ns);

        if self.kind != other.kind {
            self.kind = DeleteKind::Delete;
        }
        self.series = self
            .series
            .take()
            .zip(other.series.as_ref())
            .and_then(|(own, other)| either(own, other));
    }
}

fn either(own: SeriesPredicate, other: &SeriesPredicate) -> Option<SeriesPredicate> {
    if own == *other {
        return Some(own);
    }

    let alternatives: Vec<SeriesPredicate> = [own, other.clone()]
        .into_iter()
        .flat_map(|series| match series {
            SeriesPredicate::Or(alternatives) => alternatives,
            single => vec![single],
        })
        .collect();
    (alternatives.len() <= MAX_MERGED_SERIES).then_some(SeriesPredicate::Or(alternatives))
}

/// A bounded list with stored names, oldest first. The oldest deletes become less exact to make room.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct PastDeletes(Vec<PastDelete>);

impl PastDeletes {
    pub fn as_slice(&self) -> &[PastDelete] {
        &self.0
    }

    pub fn add(&mut self, new: PastDelete) {
        let deletes = &mut self.0;
        deletes.retain(|old| {
            let mut widened = new.clone();
            widened.absorb(old);
            widened != new
        });
        deletes.push(new);
        if deletes.len() <= MAX_DELETES {
            return;
        }

        // Deletes in one measurement are merged first, because a merge across measurements blocks the repeats of all others.
        let find_pair = |are_alike: fn(&PastDelete, &PastDelete) -> bool| {
            (1..deletes.len()).find_map(|later| {
                let is_alike = |old: &PastDelete| are_alike(old, &deletes[later]);
                Some((deletes[..later].iter().position(is_alike)?, later))
            })
        };
        let pair = find_pair(PastDelete::has_scope_of)
            .or_else(|| find_pair(PastDelete::has_kind_of))
            .or_else(|| find_pair(|old, new| old.database == new.database));
        match pair {
            Some((earlier, later)) => {
                let absorbed = deletes.remove(earlier);
                deletes[later - 1].absorb(&absorbed);
            }
            None => drop(deletes.remove(0)),
        }
    }
}

impl Catalog {
    pub(crate) fn past_deletes(&self) -> Result<PastDeletes> {
        match self.kv.get(&RecordKind::PastDeletes.key())? {
            Some(value) => decode("the past deletes", &value),
            None => Ok(PastDeletes::default()),
        }
    }

    pub(crate) fn deletes_known_since(&self) -> Result<Option<i64>> {
        let value = self.kv.get(&RecordKind::DeletesKnownSince.key())?;
        value
            .map(|value| decode("the start of the past deletes", &value))
            .transpose()
    }
}

impl CatalogTransaction {
    pub(crate) fn put_past_deletes(&mut self, deletes: &PastDeletes) {
        self.put(RecordKind::PastDeletes.key(), deletes);
    }

    pub(crate) fn put_deletes_known_since(&mut self, time_ns: i64) {
        self.put(RecordKind::DeletesKnownSince.key(), &time_ns);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delete_without_a_kind_counts_as_one_of_any_points() {
        let earlier =
            br#"[{"database":"d","policy":null,"measurement":"m","times":[1,2],"at_ns":3}]"#;

        let deletes: PastDeletes = decode("deletes", earlier).unwrap();

        let delete = &deletes.as_slice()[0];
        assert_eq!((delete.kind, &delete.series), (DeleteKind::Delete, &None));
    }

    #[test]
    fn many_deletes_in_two_measurements_do_not_concern_a_third() {
        let mut deletes = PastDeletes::default();

        for number in 0..200 {
            deletes.add(PastDelete {
                database: "d".into(),
                policy: None,
                measurement: Some(if number == 0 { "junk" } else { "cpu" }.into()),
                times: TimeSpan::new(number, number),
                at_ns: number,
                kind: DeleteKind::Delete,
                series: None,
            });
        }

        let kept = deletes.as_slice();
        assert!(!kept.iter().any(|kept| kept.concerns("d", "p", Some("m"))));
    }

    #[test]
    fn many_deletes_take_bounded_room_and_none_is_forgotten() {
        let delete = |number: i64| PastDelete {
            database: format!("d{}", number % 3),
            policy: Some("p".into()),
            measurement: Some(format!("m{number}")),
            times: TimeSpan::new(number, number),
            at_ns: number,
            kind: DeleteKind::Delete,
            series: None,
        };
        let mut deletes = PastDeletes::default();

        (0..500).for_each(|number| deletes.add(delete(number)));

        assert_eq!(deletes.as_slice().len(), MAX_DELETES);
        assert_eq!(deletes.as_slice().last(), Some(&delete(499)));
        for old in (0..500).map(delete) {
            assert!(deletes.as_slice().iter().any(|kept| {
                kept.concerns(&old.database, "p", old.measurement.as_deref())
                    && kept.times.covers(old.times)
                    && kept.at_ns >= old.at_ns
            }));
        }
    }
}
