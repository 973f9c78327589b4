//! Tells the owner what becomes of the points that a shortened retention policy hides.

use points::calendar::rfc3339;
use points::duration::format_go_duration;

use crate::catalog::database::Policy;
use crate::flush_plan::lacks_room_for_holds;
use crate::state::EngineState;

const SECOND_NS: i64 = 1_000_000_000;

/// Describes a change from `old` to the shorter `duration_ns` that takes effect now. The caller must hold no lock.
pub(crate) fn describe_shortening(
    state: &EngineState,
    database: &str,
    old: &Policy,
    duration_ns: i64,
) -> String {
    let old_duration = match old.duration_ns {
        0 => "INF".to_string(),
        old_ns => format_go_duration(old_ns),
    };

    let outlook = if !state.config.retention.enabled {
        format!(
            "They stay on disk, because retention.enabled is false. To take the change back, set the duration to \
             {old_duration} again"
        )
    } else if lacks_room_for_holds(state) {
        "A disk is short of space, so they are removed without a wait, and the change cannot be taken back".to_string()
    } else {
        format!(
            "Unless a disk runs short, they stay on disk until {}, and their series count towards the limits. To take \
             the change back, set the duration to {old_duration} again before then. A restart begins the wait anew",
            rfc3339(hold_end_ns(state))
        )
    };

    format!(
        "retention policy {:?} of database {database:?} now hides points older than {} as expired. {outlook}",
        old.name,
        format_go_duration(duration_ns)
    )
}

/// The end of a hold that begins now, rounded down to a second.
fn hold_end_ns(state: &EngineState) -> i64 {
    let hold_ns = i64::try_from(state.config.retention.hold.as_nanos()).unwrap_or(i64::MAX);
    let end_ns = state.clock.now_ns().saturating_add(hold_ns);
    end_ns - end_ns.rem_euclid(SECOND_NS)
}
