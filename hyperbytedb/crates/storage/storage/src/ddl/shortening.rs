//! Tells the owner what becomes of the points that a shortened retention policy hides.

use points::calendar::{SECOND_NS, rfc3339};
use points::duration::format_go_duration;

use crate::catalog::database::Policy;
use crate::flush_plan::lacks_room_for_holds;
use crate::state::EngineState;

/// The duration as a statement takes it.
fn duration_literal(policy: &Policy) -> String {
    match policy.duration_ns {
        0 => "INF".to_string(),
        duration_ns => format_go_duration(duration_ns),
    }
}

/// Describes a change from `old` to the shorter `duration_ns` that has yet to be confirmed. The caller must hold no lock.
pub(crate) fn preview_shortening(state: &EngineState, old: &Policy, duration_ns: i64) -> String {
    let take_back = format!("set the duration to {} again", duration_literal(old));
    let outlook = if !state.config.retention.enabled {
        format!(
            "They stay on disk, because retention.enabled is false. To get them back, {take_back}"
        )
    } else if lacks_room_for_holds(state) {
        "A disk is short of space, so they are deleted at once and for good".to_string()
    } else {
        format!(
            "To get them back, {take_back} within {}. After that they are deleted for good, or earlier if a disk runs short",
            format_go_duration(hold_ns(state))
        )
    };

    format!(
        "retention policy {:?} has points older than {}, which queries will stop returning at once. {outlook}",
        old.name,
        format_go_duration(duration_ns)
    )
}

/// Describes a change from `old` to the shorter `duration_ns` that takes effect now. The caller must hold no lock.
pub(crate) fn describe_shortening(
    state: &EngineState,
    database: &str,
    old: &Policy,
    duration_ns: i64,
) -> String {
    let old_duration = duration_literal(old);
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

fn hold_ns(state: &EngineState) -> i64 {
    i64::try_from(state.config.retention.hold.as_nanos()).unwrap_or(i64::MAX)
}

/// The end of a hold that begins now, rounded down to a second.
fn hold_end_ns(state: &EngineState) -> i64 {
    let end_ns = state.clock.now_ns().saturating_add(hold_ns(state));
    end_ns - end_ns.rem_euclid(SECOND_NS)
}
