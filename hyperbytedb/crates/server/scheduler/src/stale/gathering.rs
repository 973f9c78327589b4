//! Decides when a job repeats its runs for late writes. Times are in nanoseconds since 1970, and a job's *period* is
//! the time between two of its runs.

use std::time::{Duration, Instant};

use points::calendar::HOUR_NS;

use crate::late_writes::LateWrites;

/// A repeat waits until no late write has come for this long, or for half a period, so that it includes all agents.
const MAX_QUIET_NS: i64 = 30_000_000_000;
/// On average, a job repeats runs only once in this time, or once in a period if that is shorter.
const MAX_PAUSE_NS: i64 = HOUR_NS;
/// A job that has had no repeats for a while may have this many more without a pause.
const SPARE_REPEATS: i64 = 2;
/// After a repeat, the next one waits this many times as long as it took. That leaves most of the time to regular runs,
/// even while a client with a wrong clock makes a day of them late again and again.
const REST_FACTOR: u32 = 4;

/// Allows one repeat for each pause on average.
#[derive(Default)]
pub struct Pace {
    /// Each repeat advances this by a pause. It does not fall far behind the clock.
    paused_until_ns: i64,
}

impl Pace {
    pub fn allows(&self, pause_ns: i64, now_ns: i64) -> bool {
        has_passed(
            self.paused_until_ns.saturating_sub(pause_ns),
            pause_ns,
            now_ns,
        )
    }

    pub fn take(&mut self, pause_ns: i64, now_ns: i64) {
        let earliest_ns = now_ns.saturating_sub(SPARE_REPEATS * pause_ns);
        self.paused_until_ns = self.paused_until_ns.clamp(earliest_ns, now_ns) + pause_ns;
    }
}

/// A start in the future means that the clock was set back, which must not hold up a repeat.
fn has_passed(start_ns: i64, length_ns: i64, now_ns: i64) -> bool {
    !(start_ns..start_ns.saturating_add(length_ns)).contains(&now_ns)
}

/// The late writes that wait for their repeat.
#[derive(Default)]
pub struct Gathering {
    waiting: Option<Waiting>,
    pace: Pace,
    began: Option<Instant>,
    rests_until: Option<Instant>,
}

struct Waiting {
    writes: LateWrites,
    first_ns: i64,
    last_ns: i64,
}

impl Gathering {
    pub fn writes(&self) -> Option<&LateWrites> {
        self.waiting.as_ref().map(|waiting| &waiting.writes)
    }

    pub fn add(&mut self, writes: &LateWrites, now_ns: i64) {
        if writes.times.is_empty() {
            return;
        }

        let waiting = self.waiting.get_or_insert_with(|| Waiting {
            writes: LateWrites::default(),
            first_ns: now_ns,
            last_ns: now_ns,
        });
        waiting.writes.merge(writes);
        waiting.last_ns = now_ns;
    }

    /// Returns the writes if their repeat is due.
    pub fn begin_repeat(&mut self, period_ns: i64, now_ns: i64) -> Option<LateWrites> {
        let waiting = self.waiting.as_ref()?;
        let pause_ns = period_ns.min(MAX_PAUSE_NS);
        let is_gathered = has_passed(waiting.last_ns, MAX_QUIET_NS.min(period_ns / 2), now_ns)
            || has_passed(waiting.first_ns, pause_ns, now_ns);
        if !is_gathered
            || !self.pace.allows(pause_ns, now_ns)
            || self.rests_until > Some(Instant::now())
        {
            return None;
        }

        self.pace.take(pause_ns, now_ns);
        self.began = Some(Instant::now());
        Some(self.waiting.take()?.writes)
    }

    pub fn end_repeat(&mut self) {
        if let Some(began) = self.began.take() {
            let rest = began.elapsed().saturating_mul(REST_FACTOR);
            let longest = Duration::from_nanos(MAX_PAUSE_NS.cast_unsigned());
            self.rests_until = Some(Instant::now() + rest.min(longest));
        }
    }
}

#[cfg(test)]
mod tests {
    use storage::{TableName, TimeSpan};

    use super::*;

    const SECOND: i64 = 1_000_000_000;
    const START: i64 = 100_000;

    /// The seconds at which repeats begin, if late writes come at the seconds for which `is_late` is true.
    fn repeats(period: i64, seconds: i64, is_late: impl Fn(i64) -> bool) -> Vec<i64> {
        let table = TableName {
            database: "d".into(),
            policy: "p".into(),
            measurement: "m".into(),
        };
        let mut writes = LateWrites::default();
        writes.times.add(&table, [TimeSpan::new(0, 0)]);

        let mut gathering = Gathering::default();
        let begins = |second: &i64| {
            let now_ns = (START + second) * SECOND;
            if is_late(*second) {
                gathering.add(&writes, now_ns);
            }
            gathering.begin_repeat(period * SECOND, now_ns).is_some()
        };
        (0..seconds).filter(begins).collect()
    }

    #[test]
    fn agents_that_flush_after_each_run_share_one_repeat() {
        assert_eq!(repeats(60, 180, |second| second % 60 < 10), [39, 99, 159]);
    }

    #[test]
    fn writes_that_are_always_late_cost_one_repeat_for_each_period() {
        for every in [1, 10, 40, 70] {
            let count = repeats(600, 60_000, |second| second % every == 0).len();
            assert!((95..=103).contains(&count), "{count} for {every}");
        }
    }

    #[test]
    fn monthly_query_repeats_at_once_for_a_few_late_writes_and_then_within_an_hour() {
        let late = |second| [0, 100, 200, 300].contains(&second);
        assert_eq!(repeats(30 * 86_400, 9000, late), [30, 130, 230, 3630]);
    }
}
