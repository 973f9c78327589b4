//! The jumps of the wall clock that are no longer suspect, but that nobody has confirmed.
//!
//! Such a clock may still be wrong, so a policy expires by the time that was expected without the jump. That ends when the
//! policy's duration has passed since the jump. All points from before it have then expired by either clock, and the later
//! ones have their times from the new clock.

use points::calendar::HOUR_NS;
use serde::{Deserialize, Serialize};

/// Bounds the catalog's record. A node adds at most one jump a day.
const MAX_JUMPS: usize = 100;
/// A correction is not exact, so what it leaves of a jump may be this small.
const MIN_LEAD_NS: i64 = HOUR_NS;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Jump {
    /// What the clock showed just after the jump, in nanoseconds since 1970.
    to_ns: i64,
    /// How far it has jumped.
    lead_ns: i64,
}

/// The oldest jump comes first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnconfirmedJumps(Vec<Jump>);

impl UnconfirmedJumps {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds a jump by `lead_ns` to the time `to_ns`. If there are too many, the shortest counts as confirmed.
    pub fn add(&mut self, to_ns: i64, lead_ns: i64) {
        self.0.push(Jump { to_ns, lead_ns });
        if self.0.len() > MAX_JUMPS
            && let Some(shortest) = (0..self.0.len()).min_by_key(|index| self.0[*index].lead_ns)
        {
            self.0.remove(shortest);
        }
    }

    /// The clock was set back, which takes back the latest jumps. They would otherwise be subtracted twice.
    pub fn take_back(&mut self, mut step_ns: i64) {
        while step_ns > 0
            && let Some(jump) = self.0.last_mut()
        {
            let corrected_ns = step_ns.min(jump.lead_ns);
            jump.to_ns -= corrected_ns;
            jump.lead_ns -= corrected_ns;
            step_ns -= corrected_ns;
            if jump.lead_ns <= MIN_LEAD_NS {
                self.0.pop();
            }
        }
    }

    /// The time by which something expires that lasts for `duration_ns`, when the wall clock shows `wall_ns`.
    pub fn expiry_time_ns(&self, wall_ns: i64, duration_ns: i64) -> i64 {
        let mut time_ns = wall_ns;
        for jump in self.0.iter().rev() {
            if time_ns.saturating_sub(jump.to_ns) >= duration_ns {
                break;
            }
            time_ns = time_ns.saturating_sub(jump.lead_ns);
        }
        time_ns
    }
}

#[cfg(test)]
mod tests {
    use points::calendar::DAY_NS;

    use super::*;

    /// Jumps from day 0 to day 100, and ten days later to day 310.
    fn two_jumps() -> UnconfirmedJumps {
        let mut jumps = UnconfirmedJumps::default();
        jumps.add(100 * DAY_NS, 100 * DAY_NS);
        jumps.add(310 * DAY_NS, 200 * DAY_NS);
        jumps
    }

    fn expiry_day(jumps: &UnconfirmedJumps, today: i64, days: i64) -> i64 {
        jumps.expiry_time_ns(today * DAY_NS, days * DAY_NS) / DAY_NS
    }

    #[test]
    fn each_jump_is_left_out_until_the_duration_has_passed_since_it() {
        let days = [5, 6, 15, 16].map(|days| expiry_day(&two_jumps(), 315, days));
        assert_eq!(days, [315, 115, 115, 15]);
    }

    #[test]
    fn setting_the_clock_back_by_any_part_of_the_jumps_keeps_the_expected_time() {
        for step in [50, 200, 250, 300] {
            let mut jumps = two_jumps();
            jumps.take_back(step * DAY_NS);

            assert_eq!(expiry_day(&jumps, 315 - step, 30), 15);
            assert_eq!(jumps.is_empty(), step == 300);
        }
    }

    #[test]
    fn long_jump_outlasts_any_number_of_short_ones() {
        let mut jumps = two_jumps();
        for index in 0..2 * MAX_JUMPS as i64 {
            jumps.add((312 + 2 * index) * DAY_NS, 2 * HOUR_NS);
        }

        assert_eq!(jumps.0.len(), MAX_JUMPS);
        assert_eq!(jumps.0[..2], two_jumps().0);
    }
}
