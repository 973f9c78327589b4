//! The time spans by which files are split: partitions, and wider slots of 8, 64 or more partitions for sparse data.

use points::TimeSpan;

/// The number of slots that make up one slot of the next wider level.
pub const FAN_OUT: i64 = 8;
/// The number of slot widths, from one partition up to several decades.
const LEVEL_COUNT: u32 = 6;

/// An aligned span of time: the `index`-th slot of its level, counted from 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TimeSlot {
    /// 0 for a partition.
    pub level: u32,
    pub index: i64,
}

impl TimeSlot {
    /// The narrowest slot that contains a time range (both ends included). If there is none, returns the widest slot
    /// that contains the start of the range.
    #[must_use]
    pub fn containing(time: TimeSpan, partition_ns: i64) -> Self {
        let mut slot = TimeSlot { level: 0, index: 0 };
        for level in 0..LEVEL_COUNT {
            slot.level = level;
            let length = slot.length(partition_ns);
            slot.index = time.first.div_euclid(length);
            if time.last.div_euclid(length) == slot.index {
                break;
            }
        }
        slot
    }

    /// The length in nanoseconds.
    #[must_use]
    pub fn length(self, partition_ns: i64) -> i64 {
        partition_ns.max(1).saturating_mul(FAN_OUT.pow(self.level))
    }

    /// The first nanosecond.
    #[must_use]
    pub fn start(self, partition_ns: i64) -> i64 {
        self.index.saturating_mul(self.length(partition_ns))
    }

    /// The last nanosecond.
    #[must_use]
    pub fn end(self, partition_ns: i64) -> i64 {
        let length = self.length(partition_ns);
        self.start(partition_ns).saturating_add(length - 1)
    }

    /// Returns the enclosing slot of the next wider level, or `None` at the widest level.
    #[must_use]
    pub fn wider(self) -> Option<Self> {
        (self.level + 1 < LEVEL_COUNT).then_some(TimeSlot {
            level: self.level + 1,
            index: self.index.div_euclid(FAN_OUT),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_range_maps_to_narrowest_slot() {
        let slot_for = |min, max| {
            let slot = TimeSlot::containing(TimeSpan::new(min, max), 100);
            assert!(slot.start(100) <= min);
            (slot.level, slot.index, slot.end(100) >= max)
        };
        assert_eq!(slot_for(100, 199), (0, 1, true));
        assert_eq!(slot_for(199, 200), (1, 0, true));
        assert_eq!(slot_for(799, 800), (2, 0, true));
        assert_eq!(slot_for(-100, -1), (0, -1, true));
        assert_eq!(slot_for(-1, 0), (5, -1, false));
        assert_eq!(slot_for(i64::MIN, i64::MAX).0, 5);
        let slot = TimeSlot {
            level: 0,
            index: -9,
        };
        assert_eq!(
            slot.wider(),
            Some(TimeSlot {
                level: 1,
                index: -2
            })
        );
        assert_eq!(TimeSlot { level: 5, index: 0 }.wider(), None);
    }
}
