//! When an alert tells its receiver that it is in trouble, and that it works again. Times are those of the node's clock,
//! in nanoseconds since 1970. No time that a fast clock has left may hold a notice back.

use parking_lot::Mutex;
use points::calendar::MINUTE_NS;
use storage::TaskOwner;

const TROUBLE_WAIT_NS: i64 = 5 * MINUTE_NS;
/// Much longer than the wait for trouble, so that an alert that flaps tells of it once.
const RECOVERY_WAIT_NS: i64 = 30 * MINUTE_NS;
/// The pause after a notice that was not delivered.
const RETRY_WAIT_NS: i64 = 30 * MINUTE_NS;
const QUOTA_PERIOD_NS: i64 = 60 * MINUTE_NS;
const QUOTA: usize = 5;
/// An alert loses its place in the queue unless it asks again this soon. The longest backoff of a run is shorter.
const PLACE_KEPT_NS: i64 = 15 * MINUTE_NS;

/// What a scheduled run has shown about its alert.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Health {
    Working,
    /// With the reason, in which secrets are masked.
    Trouble(String),
}

impl Health {
    pub fn is_trouble(&self) -> bool {
        matches!(self, Self::Trouble(_))
    }

    /// The text that follows the name of the alert.
    pub fn notice(&self) -> String {
        match self {
            Self::Working => "the alert works again".to_string(),
            Self::Trouble(reason) => format!("the alert is in trouble\n{reason}"),
        }
    }
}

fn is_within(start_ns: i64, length_ns: i64, now_ns: i64) -> bool {
    (start_ns..start_ns.saturating_add(length_ns)).contains(&now_ns)
}

/// Compares the health of one alert with what its receiver has last heard.
#[derive(Debug, Clone, Default)]
pub struct TroubleWatch {
    is_reported: bool,
    /// Since when all runs have contradicted the receiver's belief.
    differs_since_ns: Option<i64>,
    undelivered_ns: Option<i64>,
}

impl TroubleWatch {
    pub fn new(is_reported: bool) -> Self {
        Self {
            is_reported,
            ..Self::default()
        }
    }

    /// Returns true if the receiver has last heard of trouble.
    pub fn is_reported(&self) -> bool {
        self.is_reported
    }

    /// Returns true if the last attempt at a notice has failed.
    pub fn has_undelivered(&self) -> bool {
        self.undelivered_ns.is_some()
    }

    /// Records the end of a run, and returns true if a notice is due. An alert that runs rarely does not wait for its
    /// next attempt, or a daily one would tell a day late.
    pub fn observe(&mut self, is_trouble: bool, now_ns: i64, next_attempt_ns: i64) -> bool {
        if is_trouble == self.is_reported {
            self.differs_since_ns = None;
            return false;
        }

        let since_ns = self.differs_since_ns.map_or(now_ns, |ns| ns.min(now_ns));
        self.differs_since_ns = Some(since_ns);
        let wait_ns = if is_trouble {
            TROUBLE_WAIT_NS
        } else {
            RECOVERY_WAIT_NS
        };

        let has_lasted = now_ns.saturating_sub(since_ns) >= wait_ns;
        let is_rare = next_attempt_ns.saturating_sub(now_ns) > wait_ns;
        let is_pausing = self
            .undelivered_ns
            .is_some_and(|ns| is_within(ns, RETRY_WAIT_NS, now_ns));
        (has_lasted || is_rare) && !is_pausing
    }

    /// Records an attempt at the notice that was due.
    pub fn settle(&mut self, is_delivered: bool, now_ns: i64) {
        if is_delivered {
            *self = Self::new(!self.is_reported);
        } else {
            self.undelivered_ns = Some(now_ns);
        }
    }

    /// Lets the next run try an undelivered notice again.
    pub fn end_pause(&mut self) {
        self.undelivered_ns = None;
    }
}

/// An alert that asks for leave to send a notice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Applicant {
    pub task: u64,
    pub owner: TaskOwner,
    pub is_trouble: bool,
    /// Its last notice was not delivered.
    pub is_retry: bool,
}

impl Applicant {
    fn shares_quota_with(&self, other: &Self) -> bool {
        self.owner == other.owner && self.is_trouble == other.is_trouble
    }
}

/// A full disk puts all alerts in trouble at once, and ends it at once. So the alerts of one owner may attempt five
/// notices of each kind in an hour, and take turns. Retries leave one attempt to the others, and hold none of them up.
/// Otherwise three broken receivers would use every attempt, and an alert that asks only once an hour would never get one.
#[derive(Debug, Default)]
pub struct NoticeQuota(Mutex<QuotaState>);

#[derive(Debug, Default)]
struct QuotaState {
    /// Each with the time of its attempt.
    admitted: Vec<(Applicant, i64)>,
    /// In the order in which they first asked, each with the time at which it last did.
    waiting: Vec<(Applicant, i64)>,
}

impl NoticeQuota {
    /// Returns true if the alert may make an attempt now. Otherwise it keeps a place in the queue.
    pub(super) fn admit(&self, applicant: Applicant, now_ns: i64) -> bool {
        let QuotaState { admitted, waiting } = &mut *self.0.lock();
        for (_, time_ns) in admitted.iter_mut().chain(waiting.iter_mut()) {
            *time_ns = now_ns.min(*time_ns);
        }
        admitted.retain(|(_, time_ns)| is_within(*time_ns, QUOTA_PERIOD_NS, now_ns));
        waiting.retain(|(_, time_ns)| is_within(*time_ns, PLACE_KEPT_NS, now_ns));

        let known_place = waiting.iter().position(|(other, _)| *other == applicant);
        let place = known_place.unwrap_or(waiting.len());
        if known_place.is_some() {
            waiting.remove(place);
        }

        let waiting_ahead = waiting[..place]
            .iter()
            .filter(|(other, _)| applicant.is_retry || !other.is_retry);
        let ahead = admitted
            .iter()
            .chain(waiting_ahead)
            .filter(|(other, _)| other.shares_quota_with(&applicant))
            .count();

        let is_admitted = ahead + usize::from(applicant.is_retry) < QUOTA;
        if is_admitted {
            admitted.push((applicant, now_ns));
        } else {
            waiting.insert(place, (applicant, now_ns));
        }
        is_admitted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The minutes at which an alert attempts notices. Each run is a minute and whether it is in trouble.
    fn attempts(
        runs: impl IntoIterator<Item = (i64, bool)>,
        every: i64,
        is_delivered: bool,
    ) -> Vec<i64> {
        let mut watch = TroubleWatch::default();
        let mut minutes = Vec::new();
        for (minute, is_trouble) in runs {
            let now_ns = minute * MINUTE_NS;
            if watch.observe(is_trouble, now_ns, now_ns + every * MINUTE_NS) {
                watch.settle(is_delivered, now_ns);
                minutes.push(minute);
            }
        }
        minutes
    }

    #[test]
    fn trouble_is_told_after_five_minutes_and_its_end_after_thirty() {
        let runs = (0..200).map(|minute| (minute, (10..14).contains(&minute)));
        assert_eq!(attempts(runs, 1, true), [0; 0]);

        let runs = (0..200).map(|minute| (minute, (10..100).contains(&minute)));
        assert_eq!(attempts(runs, 1, true), [15, 130]);
    }

    #[test]
    fn alert_that_flaps_tells_of_its_trouble_once() {
        let runs = (0..1000).map(|minute| (minute, minute % 30 < 10));
        assert_eq!(attempts(runs, 1, true), [5]);
    }

    #[test]
    fn daily_alert_tells_at_once() {
        let runs = [(0, false), (1440, true), (2880, true), (4320, false)];
        assert_eq!(attempts(runs, 1440, true), [1440, 4320]);
    }

    #[test]
    fn undelivered_notice_is_tried_every_thirty_minutes_until_the_trouble_ends() {
        let runs = (0..200).map(|minute| (minute, minute < 70));
        assert_eq!(attempts(runs, 1, false), [5, 35, 65]);
    }

    #[test]
    fn times_of_a_fast_clock_hold_no_notice_back() {
        let runs = [1000].into_iter().chain(0..10).map(|minute| (minute, true));
        assert_eq!(attempts(runs, 1, true), [5]);

        let runs = (1000..1006).chain(0..10).map(|minute| (minute, true));
        assert_eq!(attempts(runs, 1, false), [1005, 5]);
    }

    fn applicant(task: u64, token: u64, is_trouble: bool) -> Applicant {
        Applicant {
            task,
            owner: TaskOwner::Token(token),
            is_trouble,
            is_retry: false,
        }
    }

    #[test]
    fn retries_to_broken_receivers_leave_a_turn_to_an_alert_that_asks_only_once() {
        let quota = NoticeQuota::default();
        for minute in 0..200 {
            for task in 0..8 {
                let retry = Applicant {
                    is_retry: true,
                    ..applicant(task, 1, true)
                };
                quota.admit(retry, minute * MINUTE_NS);
            }
        }

        assert!(quota.admit(applicant(8, 1, true), 200 * MINUTE_NS));
        assert!(!quota.admit(applicant(9, 1, true), 200 * MINUTE_NS));
    }

    #[test]
    fn alerts_of_one_owner_take_turns_at_five_notices_an_hour_even_if_none_is_delivered() {
        let quota = NoticeQuota::default();
        let mut turns = Vec::new();
        for minute in 0..180 {
            for task in 0..12 {
                if quota.admit(applicant(task, 1, true), minute * MINUTE_NS) {
                    turns.push((minute, task));
                }
            }
        }

        let expected: Vec<_> = (0..15_u64)
            .map(|turn| (turn.cast_signed() / 5 * 60, turn % 12))
            .collect();
        turns.sort_by_key(|(minute, task)| (*minute, *minute == 120 && *task < 10));
        assert_eq!(turns, expected);
    }

    #[test]
    fn quota_is_separate_for_each_owner_and_for_recoveries_and_forgets_who_stops_asking() {
        let quota = NoticeQuota::default();
        let admitted = (0..20).filter(|task| quota.admit(applicant(*task, 1, true), 0));
        assert_eq!(admitted.count(), 5);

        assert!(quota.admit(applicant(20, 2, true), 0));
        assert!(quota.admit(applicant(0, 1, false), 0));
        assert!(!quota.admit(applicant(21, 1, true), 59 * MINUTE_NS));
        assert!(quota.admit(applicant(21, 1, true), 60 * MINUTE_NS));
    }
}
