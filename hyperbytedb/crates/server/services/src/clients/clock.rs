//! Judges a client's clock by the newest timestamp of its last write.
//!
//! Imported history, a forecast and a buffer look the same as a wrong clock. This is therefore a warning beside the client
//! and no problem, and it ends with the next write whose times are right.

use points::calendar::{DAY_NS, HOUR_NS, MINUTE_NS};
use points::duration::format_go_duration;

/// A client that counts from its start has times before this.
const END_OF_1970_NS: i64 = 365 * DAY_NS;
/// Agents collect points for some minutes before they send them.
const MAX_LAG_NS: i64 = 20 * MINUTE_NS;
const MAX_LEAD_NS: i64 = 5 * MINUTE_NS;
/// Nearly all time zones differ from UTC by a multiple of this.
const ZONE_STEP_NS: i64 = 30 * MINUTE_NS;
const MAX_ZONE_OFFSET_NS: i64 = 14 * HOUR_NS;
const ZONE_TOLERANCE_NS: u64 = 2 * MINUTE_NS.unsigned_abs();

fn round(value: i64, step: i64) -> i64 {
    value.saturating_add(step / 2) / step * step
}

fn describe_distance(distance_ns: i64) -> String {
    match distance_ns / DAY_NS {
        0..2 => format_go_duration(round(distance_ns, MINUTE_NS)),
        days @ 2..730 => format!("{days} days"),
        days => format!("{} years", round(days, 365) / 365),
    }
}

/// Says what looks wrong about a write that has arrived at `arrival_ns`, and whose newest point is at `newest_ns`.
pub(super) fn clock_warning(newest_ns: i64, arrival_ns: i64) -> Option<String> {
    let lead_ns = newest_ns.saturating_sub(arrival_ns);
    if (-MAX_LAG_NS..=MAX_LEAD_NS).contains(&lead_ns) {
        return None;
    }
    if (0..END_OF_1970_NS).contains(&newest_ns) {
        return Some(
            "The points of the last write lie in 1970. If the client has no clock, let it leave out its timestamps, so that \
             the node sets them. Otherwise check its precision."
                .to_string(),
        );
    }

    let (direction, harmless_cause) = if lead_ns > 0 {
        ("ahead of", "a forecast")
    } else {
        ("behind", "history or delayed points")
    };
    let distance_ns = lead_ns.saturating_abs();
    let zone_offset_ns = round(distance_ns, ZONE_STEP_NS);
    let is_zone_offset = zone_offset_ns <= MAX_ZONE_OFFSET_NS
        && zone_offset_ns.abs_diff(distance_ns) <= ZONE_TOLERANCE_NS;
    let advice = if is_zone_offset {
        "it probably sends its local time, and must send UTC"
    } else {
        "check the clocks of the client and of the node"
    };

    Some(format!(
        "The newest point of the last write was {} {direction} the node's clock. Unless the client sends {harmless_cause}, \
         {advice}.",
        describe_distance(distance_ns)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_NS: i64 = 1_800_000_000_000_000_000;

    #[test]
    fn each_kind_of_wrong_clock_gets_its_own_warning() {
        for (newest_ns, words) in [
            (4312, "no clock"),
            (946_684_800_000_000_000, "27 years behind"),
            (NOW_NS + HOUR_NS - 3_000_000_000, "1h0m0s ahead"),
            (NOW_NS + HOUR_NS - 3_000_000_000, "local time"),
            (NOW_NS - 5 * HOUR_NS, "local time"),
            (NOW_NS + 11 * MINUTE_NS, "check the clocks"),
            (i64::MIN, "behind"),
            (i64::MAX, "ahead"),
        ] {
            let warning = clock_warning(newest_ns, NOW_NS).unwrap();
            assert!(warning.contains(words), "{warning}");
        }
    }

    #[test]
    fn buffered_points_and_a_slightly_fast_clock_get_no_warning() {
        for lead_minutes in [-15, 0, 2] {
            assert_eq!(
                clock_warning(NOW_NS + lead_minutes * MINUTE_NS, NOW_NS),
                None
            );
        }
    }
}
