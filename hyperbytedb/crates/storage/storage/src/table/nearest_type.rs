//! Finds the type that a field has near a shard group in which it has no values.

use points::{FieldType, TimeSpan};

use crate::table::TableInner;

impl TableInner {
    /// The type in which a field is read in the nearest shard group that has values of it. Of two groups that are equally
    /// near, the earlier one counts. `None` if the field has no values.
    pub(crate) fn nearest_type(&self, field: &str, group: TimeSpan) -> Option<FieldType> {
        let everywhere = self.stored_types(field, TimeSpan::ALL);
        if everywhere.len() <= 1 {
            return everywhere.first().copied();
        }

        let length_ns = group.last.abs_diff(group.first).saturating_add(1);
        let type_within = |group_count: u64| {
            let reach_ns = length_ns.saturating_mul(group_count);
            let before = TimeSpan::new(group.first.saturating_sub_unsigned(reach_ns), group.last);
            let after = TimeSpan::new(group.first, group.last.saturating_add_unsigned(reach_ns));
            let first_type = |time| self.stored_types(field, time).first().copied();
            first_type(before).or_else(|| first_type(after))
        };

        // The nearest values are more than `empty` groups away, and at most `filled`.
        let mut empty = 0;
        let mut filled = (u64::MAX / length_ns).saturating_add(1);
        while filled - empty > 1 {
            let middle = empty.midpoint(filled);
            if type_within(middle).is_some() {
                filled = middle;
            } else {
                empty = middle;
            }
        }
        type_within(filled)
    }
}
