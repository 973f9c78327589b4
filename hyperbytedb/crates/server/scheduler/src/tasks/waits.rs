//! The rules that hold back checks and senders. A request cannot be taken back, and a sender's run is not repeated, so
//! it must not run before the points that it reports on are there. Times are in nanoseconds since 1970.

use std::cmp::Reverse;
use std::time::Duration;

use crate::order::DependencyOrder;

/// How long a sender waits for the results of other tasks to become final.
const MAX_SOURCE_WAIT: Duration = Duration::from_secs(30);
/// The wait for the clock as a multiple of `notifications.start_delay`, which makes three minutes by default.
const CLOCK_WAIT_FACTOR: u32 = 12;

pub fn nanoseconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX)
}

/// For each task that reads the results of another active one, the due time from which those are not final.
///
/// `unsettled` has the due time of each task's first run that may still change its results. Such a change spreads to the
/// task's readers, and to theirs. Points from `replicated_ns` on may cause further ones.
pub fn sources_settled_ns(
    order: &DependencyOrder,
    is_active: &[bool],
    unsettled: Vec<Option<i64>>,
    replicated_ns: i64,
) -> Vec<Option<i64>> {
    let mut earliest = unsettled;
    let upstream = loop {
        let upstream = order.min_over_writers(&earliest);
        let pairs = earliest.iter().zip(&upstream);
        let spread: Vec<_> = pairs
            .map(|(own, writers)| own.iter().chain(writers).min().copied())
            .collect();
        if spread == earliest {
            break upstream;
        }
        earliest = spread;
    };

    let tasks = upstream.into_iter().zip(has_other_writer(order, is_active));
    tasks
        .map(|(upstream_ns, has_writer)| {
            has_writer.then(|| upstream_ns.map_or(replicated_ns, |ns| ns.min(replicated_ns)))
        })
        .collect()
}

/// A rule is among its own writers, since it logs to the bucket that it reads. There is another one if the first or the
/// last is not the task itself.
fn has_other_writer(order: &DependencyOrder, is_active: &[bool]) -> Vec<bool> {
    let ascending: Vec<_> = (is_active.iter().enumerate())
        .map(|(task, is_active)| is_active.then_some(task))
        .collect();
    let descending: Vec<_> = ascending.iter().map(|task| task.map(Reverse)).collect();
    let firsts = order.min_over_writers(&ascending);
    let lasts = order.min_over_writers(&descending);

    let ends = firsts.into_iter().zip(lasts).enumerate();
    ends.map(|(task, (first, last))| {
        first.is_some_and(|first| first != task) || last.is_some_and(|last| last.0 != task)
    })
    .collect()
}

/// The latest due time for which a sender may run. The wait must not make a run too late to send.
pub fn sender_ready_ns(sources_settled_ns: i64, now_ns: i64, max_delay: Duration) -> i64 {
    let wait_ns = nanoseconds(MAX_SOURCE_WAIT.min(max_delay / 2));
    sources_settled_ns.max(now_ns.saturating_sub(wait_ns))
}

/// How long after a start an alert waits for a clock that is behind to be corrected.
pub fn clock_wait(start_delay: Duration) -> Duration {
    start_delay.saturating_mul(CLOCK_WAIT_FACTOR)
}

/// How late a scheduled run is, compared with `notifications.max_delay`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lateness {
    InTime,
    /// It still sends, because no newer run is due.
    Late,
    /// It sends nothing.
    Stale,
}

impl Lateness {
    pub fn new(due_ns: i64, next_due_ns: Option<i64>, now_ns: i64, max_delay: Duration) -> Self {
        if now_ns.saturating_sub(due_ns) <= nanoseconds(max_delay) {
            Self::InTime
        } else if next_due_ns.is_some_and(|ns| ns <= now_ns) {
            Self::Stale
        } else {
            Self::Late
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use task_script::SECOND_NS;

    use super::*;
    use crate::order::DependencyLink;

    const TASKS: usize = 6;

    proptest! {
        /// The model stores every writer-reader pair, and takes the transitive closure.
        #[test]
        fn reader_of_another_task_waits_for_replication_and_for_everything_upstream(
            buckets in vec((vec(0..TASKS, 0..3), vec(0..TASKS, 0..3)), 0..6),
            is_active in vec(any::<bool>(), TASKS),
            unsettled in vec(proptest::option::of(0..100_i64), TASKS),
            replicated_ns in 0..100_i64,
        ) {
            let feeds = |from, to| buckets.iter().any(|(writers, readers)| writers.contains(&from) && readers.contains(&to));
            let mut reaches: Vec<Vec<bool>> = (0..TASKS).map(|from| (0..TASKS).map(|to| feeds(from, to)).collect()).collect();
            for (via, from, to) in (0..TASKS.pow(3)).map(|n| (n / TASKS / TASKS, n / TASKS % TASKS, n % TASKS)) {
                reaches[from][to] |= reaches[from][via] && reaches[via][to];
            }
            let expected = (0..TASKS).map(|to| {
                let has_writer = (0..TASKS).any(|from| from != to && is_active[from] && feeds(from, to));
                let upstream = (0..TASKS).filter(|from| reaches[*from][to]).filter_map(|from| unsettled[from]);
                has_writer.then(|| upstream.fold(replicated_ns, i64::min))
            });
            let expected: Vec<_> = expected.collect();

            let links = buckets.iter().cloned().map(|(writers, readers)| DependencyLink { writers, readers });
            let mut order = DependencyOrder::from_links(TASKS, links.collect());
            order.keeps_cycles = true;
            prop_assert_eq!(sources_settled_ns(&order, &is_active, unsettled, replicated_ns), expected);
        }
    }

    #[test]
    fn sender_waits_thirty_seconds_at_most_and_never_until_it_is_too_late() {
        let ready = |settled_ns, max_delay| {
            sender_ready_ns(settled_ns, 100 * SECOND_NS, Duration::from_secs(max_delay))
        };
        assert_eq!(ready(90 * SECOND_NS, 3600), 90 * SECOND_NS);
        assert_eq!(ready(i64::MIN, 3600), 70 * SECOND_NS);
        assert_eq!(ready(i64::MIN, 20), 90 * SECOND_NS);
    }

    #[test]
    fn run_beyond_the_maximum_delay_is_stale_only_if_a_newer_one_is_due() {
        let at = |now_ns| Lateness::new(0, Some(20), now_ns, Duration::from_nanos(10));
        assert_eq!(
            [10, 11, 20].map(at),
            [Lateness::InTime, Lateness::Late, Lateness::Stale]
        );
    }
}
