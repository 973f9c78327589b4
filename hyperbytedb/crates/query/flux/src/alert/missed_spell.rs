//! Finds the spells that earlier runs could not see, because a client or another member delivered their points late.
//! It does no I/O. Times are in nanoseconds since 1970.
//!
//! A **spell** is a sequence of hits, which lasts from its first hit until the next miss. One that has not ended needs no
//! look back, because every run finds it. One that the alert has missed fires for a run, with its real times, and then ends
//! like any other.

use foldhash::HashMap;
use points::TimeSpan;

use super::observation::Point;
use crate::value::Name;

/// What a look back must know of its alert.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LookBack {
    /// The runs from this `now()` on may have lacked points.
    pub from_ns: i64,
    pub at_least_ns: i64,
    pub calm_ns: i64,
}

/// For each subject, the times in which the alert is known to have fired for it.
pub(crate) type Episodes = HashMap<Name, Vec<TimeSpan>>;

/// The points of one subject, from the last one before the look back on, in any order.
#[derive(Debug, Default)]
pub(crate) struct History {
    pub hits: Vec<Point>,
    pub miss_times: Vec<i64>,
}

/// One or more spells of a subject that were not reported.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MissedSpell {
    /// When the first had lasted for `atLeast`.
    pub fired_ns: i64,
    /// The time of the miss that has ended the last.
    pub ended_ns: i64,
    /// The last hit of the first.
    pub value: Name,
}

impl LookBack {
    /// The earliest time at which a spell that matters can have ended.
    pub fn history_from_ns(&self) -> i64 {
        self.from_ns.saturating_sub(self.calm_ns)
    }

    /// `reported` has the times in which the alert is known to have fired for the subject.
    pub fn find(&self, mut history: History, reported: &[TimeSpan]) -> Option<MissedSpell> {
        let History { hits, miss_times } = &mut history;
        hits.sort_by_key(|hit| hit.time_ns);
        miss_times.sort_unstable();
        // Of two points with the same time, a hit counts.
        miss_times.retain(|time_ns| {
            hits.binary_search_by_key(time_ns, |hit| hit.time_ns)
                .is_err()
        });

        let next_miss = |hit: &Point| {
            let index = miss_times.partition_point(|time_ns| *time_ns < hit.time_ns);
            miss_times.get(index).copied()
        };
        hits.chunk_by(|a, b| next_miss(a) == next_miss(b))
            .filter_map(|spell| {
                let (first, last) = spell.first().zip(spell.last())?;
                self.judge(first, last, next_miss(last)?, reported)
            })
            .reduce(|first, later| MissedSpell {
                ended_ns: later.ended_ns,
                ..first
            })
    }

    /// Returns the spell if one of the runs in question should have fired for it, and none has.
    fn judge(
        &self,
        first: &Point,
        last: &Point,
        ended_ns: i64,
        reported: &[TimeSpan],
    ) -> Option<MissedSpell> {
        let fired_ns = first.time_ns.saturating_add(self.at_least_ns);
        // Without `atLeast`, a run also fires for a spell that has ended within `calm`.
        let visible_until_ns = if self.at_least_ns == 0 {
            ended_ns.max(last.time_ns.saturating_add(self.calm_ns))
        } else {
            ended_ns
        };

        let episode = TimeSpan::new(first.time_ns, ended_ns.saturating_add(self.calm_ns));
        let is_missed = fired_ns < ended_ns
            && visible_until_ns > self.from_ns
            && !reported.iter().any(|times| times.overlaps(episode));
        is_missed.then(|| MissedSpell {
            fired_ns,
            ended_ns,
            value: last.value.clone(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A series with a point at each time from 0 on.
    fn history(is_hit: &[bool]) -> History {
        let mut history = History::default();
        for (time_ns, is_hit) in (0..).zip(is_hit) {
            if *is_hit {
                history.hits.push(Point {
                    time_ns,
                    truth: Some(true),
                    value: "1".into(),
                });
            } else {
                history.miss_times.push(time_ns);
            }
        }

        history.hits.reverse();
        history.miss_times.reverse();
        history
    }

    /// The model makes a run at each time, by the manual's rule, and keeps the times at which the series would begin.
    fn compare_with_model(is_hit: &[bool], from: usize, at_least: usize) {
        let would_begin = |now: &usize| {
            now.checked_sub(at_least)
                .is_some_and(|start| is_hit[start..=*now].iter().all(|hit| *hit))
        };
        let firing: Vec<i64> = (from..is_hit.len())
            .filter(would_begin)
            .map(|now| now as i64)
            .collect();
        let look_back = LookBack {
            from_ns: from as i64,
            at_least_ns: at_least as i64,
            calm_ns: 0,
        };

        let found = look_back.find(history(is_hit), &[]);
        let ended_ns = found.as_ref().map(|spell| spell.ended_ns);
        assert_eq!(
            ended_ns,
            firing.last().map(|now| now + 1),
            "{is_hit:?} {look_back:?}"
        );
        assert!(found.is_none_or(|spell| spell.fired_ns <= firing[0]));

        let reported: Vec<TimeSpan> = firing.iter().map(|now| TimeSpan::new(*now, *now)).collect();
        assert_eq!(look_back.find(history(is_hit), &reported), None);
    }

    #[test]
    fn spell_is_found_exactly_if_a_run_with_all_points_would_have_fired_and_none_has() {
        for pattern in 0..256 {
            // The ninth point is a miss, so that every spell has ended.
            let is_hit: Vec<bool> = (0..9).map(|time| pattern >> time & 1 == 1).collect();
            for from in 0..9 {
                for at_least in 0..4 {
                    compare_with_model(&is_hit, from, at_least);
                }
            }
        }
    }

    #[test]
    fn spike_that_a_run_has_found_within_calm_is_not_missed_but_a_later_one_is() {
        let is_hit: Vec<bool> = (0..20).map(|time| time == 1 || time == 12).collect();
        let look_back = LookBack {
            from_ns: 3,
            at_least_ns: 0,
            calm_ns: 4,
        };
        let fired_ns = |reported: &[TimeSpan]| {
            let spell = look_back.find(history(&is_hit), reported);
            spell.map(|spell| spell.fired_ns)
        };

        assert_eq!(fired_ns(&[]), Some(1));
        assert_eq!(fired_ns(&[TimeSpan::new(4, 8)]), Some(12));
    }
}
