//! Decides when a stream gives up expired points, and counts them. The storage engine removes no unsent point before that.

use points::calendar::SECOND_NS;
use storage::{
    Engine, Policy, SeenRetention, StorageError, Stream, StreamProgress, StreamReader, TimeSpan,
    Unsent,
};

use crate::{StreamService, repeated_values};

/// Counting expired points reads them, so it is done in steps of at least this many nanoseconds.
const EXPIRY_STEP_NS: i64 = 10 * SECOND_NS;
/// Replaces the maximum age while a disk is low. Retention itself waits longer, and a stream that keeps up loses nothing.
const LOW_DISK_AGE_NS: i64 = 60 * SECOND_NS;

/// Which reasons to give up points apply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExpiryReasons {
    /// The points may yet be sent, by another node or by a sender that has just started.
    LowDiskOnly,
    LowDiskOrAge,
}

/// Adapts the progress to the policy and the clock, which is `None` while it is suspect. Returns true if points that were
/// left out must now be read.
fn follow(progress: &mut StreamProgress, policy: &Policy, now_ns: Option<i64>) -> bool {
    // A point that is visible is never left out, whatever a wrong clock once said.
    let visible_from_ns = now_ns.map_or(i64::MIN, |now_ns| policy.cutoff(now_ns));
    let first_time_ns = progress.first_time_under(policy).min(visible_from_ns);
    let is_lowered = first_time_ns < progress.first_time_ns;
    progress.first_time_ns = first_time_ns;

    if let Some(now_ns) = now_ns {
        let changed_ns = match progress.retention {
            None => i64::MIN,
            Some(seen) if seen == SeenRetention::new(policy, seen.changed_ns) => seen.changed_ns,
            Some(_) => now_ns,
        };
        progress.retention = Some(SeenRetention::new(policy, changed_ns));
    }
    is_lowered
}

/// The time before which points are given up now, if that is due. `max_age_ns` is `None` if a disk is low.
fn give_up_before(
    progress: &StreamProgress,
    policy: &Policy,
    now_ns: i64,
    max_age_ns: Option<i64>,
) -> Option<i64> {
    let mut waiting_since_ns = progress.waiting_since_ns;
    // The points that a shorter policy has cut off expired only with that change.
    if let Some(seen) = progress.retention
        && max_age_ns.is_some()
    {
        waiting_since_ns = waiting_since_ns.max(seen.changed_ns);
    }

    let expired_by_ns = now_ns.saturating_sub(max_age_ns.unwrap_or(LOW_DISK_AGE_NS));
    let first_time_ns = policy.cutoff(expired_by_ns);
    let is_due = expired_by_ns > waiting_since_ns
        && first_time_ns > progress.first_time_ns.saturating_add(EXPIRY_STEP_NS);
    is_due.then_some(first_time_ns)
}

/// The policy of a stream's bucket, and the time unless the clock is suspect.
fn policy_and_time(engine: &Engine, stream: &Stream) -> Option<(Policy, Option<i64>)> {
    let bucket = stream.definition.bucket;
    let policy = engine.with_schema(|schema| Some(schema.bucket_by_id(bucket)?.policy.clone()))?;

    // A suspect clock raises an alarm, which is only due if something can expire.
    let now_ns = match policy.duration_ns {
        0 => Some(engine.now_ns()),
        duration_ns => engine.expiry_time_ns(duration_ns),
    };
    Some((policy, now_ns))
}

/// See [`follow`].
pub(crate) fn follow_policy(
    engine: &Engine,
    stream: &Stream,
    progress: &mut StreamProgress,
) -> bool {
    policy_and_time(engine, stream)
        .is_some_and(|(policy, now_ns)| follow(progress, &policy, now_ns))
}

/// Gives up and counts the points that have waited too long. Call [`follow_policy`] first.
pub(crate) fn give_up_expired(
    service: &StreamService,
    stream: &Stream,
    progress: &mut StreamProgress,
    reasons: ExpiryReasons,
) {
    let engine = &service.engine;
    let max_age_ns = match reasons {
        _ if engine.is_low_on_space() => None,
        ExpiryReasons::LowDiskOrAge => Some(stream.definition.age_ns_max),
        ExpiryReasons::LowDiskOnly => return,
    };
    let Some((policy, Some(now_ns))) = policy_and_time(engine, stream) else {
        return;
    };
    let Some(first_time_ns) = give_up_before(progress, &policy, now_ns, max_age_ns) else {
        return;
    };

    let times = TimeSpan::new(progress.first_time_ns, first_time_ns - 1);
    let expired = count_unsent(service, stream, progress, times);

    progress.first_time_ns = first_time_ns;
    progress.expired_points += expired;
    service.statistics.streams.expired.add(expired);
    if expired > 0 {
        tracing::warn!(
            stream = stream.definition.name,
            expired,
            "points expired before a replication stream could send them"
        );
    }
}

/// The number of points within `times` that wait for a pass or for their repeat.
fn count_unsent(
    service: &StreamService,
    stream: &Stream,
    progress: &StreamProgress,
    times: TimeSpan,
) -> u64 {
    let count = |unsent: Unsent<'_>| {
        // Waiting for a file that may never be readable again would stop retention for the whole bucket.
        count_points(service, unsent).unwrap_or_else(|error| {
            tracing::warn!(
                stream = stream.definition.name,
                %error,
                "cannot read the expired points of a replication stream; their number is estimated"
            );
            service.engine.estimate_unsent_points(unsent)
        })
    };

    let bucket = stream.definition.bucket;
    let cursor = progress.cursor;
    let mut total = count(Unsent {
        times,
        ..Unsent::new(bucket, cursor)
    });

    let repeats = progress.repeat.iter();
    for mut repeated in repeats.flat_map(|repeat| repeated_values(bucket, repeat)) {
        repeated.times = repeated.times.intersect(times);
        if !repeated.times.is_empty() {
            // Those from the cursor on are part of the total already.
            total += count(repeated).saturating_sub(count(Unsent { cursor, ..repeated }));
        }
    }
    total
}

fn count_points(service: &StreamService, unsent: Unsent<'_>) -> Result<u64, StorageError> {
    let mut count = 0;
    let batch_bytes = service.buffer_bytes() as u64;
    StreamReader::default().read(&service.engine, unsent, batch_bytes, &mut |_, points| {
        count += points.times.len() as u64;
        points.times.len()
    })?;
    Ok(count)
}

#[cfg(test)]
mod tests {
    use points::calendar::DAY_NS;
    use storage::{PolicyChange, Version};

    use super::*;

    const NOW_NS: i64 = 20_000 * DAY_NS;

    fn policy(days: i64) -> Policy {
        let change = PolicyChange {
            duration_ns: Some(days * DAY_NS),
            ..PolicyChange::default()
        };
        Policy::new("p", &change, Version::ZERO).unwrap()
    }

    /// As an earlier version has stored it.
    fn waiting_for(days: i64, first_time_ns: i64) -> StreamProgress {
        serde_json::from_value(serde_json::json!({
            "cursor": 0, "waiting_since_ns": NOW_NS - days * DAY_NS, "first_time_ns": first_time_ns,
            "feeds": [], "expired_points": 0,
        }))
        .unwrap()
    }

    #[test]
    fn points_are_given_up_only_after_the_maximum_age_unless_a_disk_is_low() {
        let give_up = |days, max_age_ns| {
            give_up_before(&waiting_for(days, i64::MIN), &policy(7), NOW_NS, max_age_ns)
        };

        assert_eq!(give_up(1, Some(2 * DAY_NS)), None);
        assert_eq!(give_up(3, Some(2 * DAY_NS)), Some(NOW_NS - 9 * DAY_NS));
        assert_eq!(
            give_up(1, None),
            Some(NOW_NS - 7 * DAY_NS - LOW_DISK_AGE_NS)
        );
        assert_eq!(give_up(0, None), None);
    }

    #[test]
    fn shorter_policy_starts_the_maximum_age_anew() {
        let mut progress = waiting_for(5, i64::MIN);
        follow(&mut progress, &policy(30), Some(NOW_NS));
        follow(&mut progress, &policy(7), Some(NOW_NS));
        let give_up =
            |now_ns, max_age_ns| give_up_before(&progress, &policy(7), now_ns, max_age_ns);

        assert_eq!(give_up(NOW_NS + DAY_NS, Some(2 * DAY_NS)), None);
        assert!(give_up(NOW_NS + 3 * DAY_NS, Some(2 * DAY_NS)).is_some());
        assert!(give_up(NOW_NS, None).is_some());
    }

    #[test]
    fn earlier_points_are_read_again_only_after_a_longer_policy_or_a_wrong_clock() {
        let first_time_ns = NOW_NS - 8 * DAY_NS;
        let mut longer_in_between = policy(7);
        longer_in_between.expired_before_ns = Some(NOW_NS - 7 * DAY_NS);
        for (later_policy, now_ns, wanted) in [
            (policy(7), Some(NOW_NS), first_time_ns),
            (policy(2), Some(NOW_NS), first_time_ns),
            (policy(60), Some(NOW_NS + 90 * DAY_NS), i64::MIN),
            (longer_in_between, Some(NOW_NS), i64::MIN),
            (policy(7), Some(NOW_NS - 5 * DAY_NS), NOW_NS - 12 * DAY_NS),
            (policy(7), None, i64::MIN),
        ] {
            let mut progress = waiting_for(0, first_time_ns);
            assert!(!follow(&mut progress, &policy(7), Some(NOW_NS)));

            let is_lowered = follow(&mut progress, &later_policy, now_ns);
            assert_eq!(progress.first_time_ns, wanted);
            assert_eq!(is_lowered, wanted < first_time_ns);
        }
    }
}
