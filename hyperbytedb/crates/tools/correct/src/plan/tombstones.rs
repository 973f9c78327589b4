//! Predicts what the removals of one step cost the node, by the rules of [`TombstoneCount`].

use std::hash::{DefaultHasher, Hasher};
use std::rc::Rc;

use correction_protocol::{Series, TombstoneCount};
use foldhash::{HashMap, HashSet};

use crate::point::Fields;

/// The points that one step removes from a series, or from which it removes one field.
#[derive(Default)]
struct Removed {
    next_position: Option<u64>,
    spans: u64,
    positions: DefaultHasher,
}

#[derive(Default)]
pub struct StepRemovals {
    /// Whole points have no field.
    removed: HashMap<(Rc<Series>, Option<Rc<str>>), Removed>,
}

impl StepRemovals {
    /// Adds a point whose fields go `from` one state `to` another. The points of a series must come in order.
    pub fn add(&mut self, series: &Rc<Series>, position: u64, from: &Fields, to: &Fields) {
        let mut remove = |field: Option<Rc<str>>| {
            let removed = self.removed.entry((series.clone(), field)).or_default();
            if removed.next_position != Some(position) {
                removed.spans += 1;
            }
            removed.next_position = Some(position + 1);
            removed.positions.write_u64(position);
        };

        if to.is_empty() && !from.is_empty() {
            return remove(None);
        }
        for field in from.keys().filter(|field| !to.contains_key(*field)) {
            remove(Some(field.clone()));
        }
    }

    /// Ends the step.
    pub fn drain_into(&mut self, total: &mut TombstoneCount) {
        let mut tombstones = HashSet::default();
        for ((series, _), removed) in self.removed.drain() {
            if tombstones.insert((series, removed.positions.finish())) {
                total.tombstones += 1;
                total.spans += removed.spans;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use correction_protocol::Content;

    use super::*;

    /// Each point has the fields `a`, `b` and `c`, and keeps those of its text.
    fn count(kept: &[&str]) -> (u64, u64) {
        let fields = |names: &str| -> Fields {
            let field = |name: char| (name.to_string().into(), Content::Boolean(true));
            names.chars().map(field).collect()
        };
        let series = Rc::new(Series::default());

        let mut removals = StepRemovals::default();
        for (position, names) in (0..).zip(kept) {
            removals.add(&series, position, &fields("abc"), &fields(names));
        }

        let mut total = TombstoneCount::default();
        removals.drain_into(&mut total);
        (total.tombstones, total.spans)
    }

    #[test]
    fn consecutive_points_share_a_span_and_fields_with_the_same_times_share_a_tombstone() {
        assert_eq!(count(&["abc"]), (0, 0));
        assert_eq!(count(&["", "", "abc", ""]), (1, 2));
        assert_eq!(count(&["c", "c"]), (1, 1));
        assert_eq!(count(&["c", "bc", ""]), (3, 3));
    }
}
