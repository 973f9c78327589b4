//! Tells a start script that works from one that waits for an `influxd` which has exited.
//!
//! The scripts of InfluxData's packages ask for an answer forever, so systemd sees no failure. Those of 1.11 and 1.12 first
//! rewrite all series files, which can take minutes. That work is one process that lasts, while asking starts a new one every
//! second.

use std::time::Duration;

/// How long a script may neither work nor have an `influxd`.
const PATIENCE: Duration = Duration::from_secs(10);
/// A process that has lasted so long is no pause between two questions.
const MIN_WORK: Duration = Duration::from_secs(3);

/// What the service is doing at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Activity {
    /// It waits for other units, or runs its `ExecStartPre`.
    Preparing,
    Influxd,
    /// Its script runs, and has perhaps started the process with this id.
    Script {
        child: Option<u32>,
    },
}

#[derive(Debug, Default)]
pub(super) struct StartWatch {
    has_seen_influxd: bool,
    last_alive: Duration,
    /// The script's child, and when it was first seen.
    child: Option<(u32, Duration)>,
}

impl StartWatch {
    /// Takes what the service does after `waited`, and returns true if its start has failed.
    pub fn has_failed(&mut self, activity: Activity, waited: Duration) -> bool {
        let is_alive = match activity {
            Activity::Preparing => true,
            Activity::Influxd => {
                self.has_seen_influxd = true;
                true
            }
            Activity::Script { child } => {
                let same_child = self.child.filter(|(id, _)| Some(*id) == child);
                self.child = same_child.or(child.map(|id| (id, waited)));
                !self.has_seen_influxd
                    && same_child.is_some_and(|(_, since)| waited >= since + MIN_WORK)
            }
        };

        if is_alive {
            self.last_alive = waited;
        }
        waited > self.last_alive + PATIENCE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn second_of_failure(activity_at: impl Fn(u32) -> Activity) -> Option<u32> {
        let mut watch = StartWatch::default();
        (0..100).find(|second| {
            watch.has_failed(activity_at(*second), Duration::from_secs((*second).into()))
        })
    }

    #[test]
    fn start_fails_only_if_the_script_neither_works_nor_has_an_influxd() {
        let script = |id: u32| Activity::Script { child: Some(id) };
        let after = |limit: u32, first: Activity, then: fn(u32) -> Activity| {
            second_of_failure(move |second| if second < limit { first } else { then(second) })
        };
        let asking: fn(u32) -> Activity = |second| Activity::Script {
            child: Some(second),
        };

        assert_eq!(after(60, script(1000), |_| Activity::Influxd), None);
        assert_eq!(after(60, Activity::Preparing, |_| Activity::Influxd), None);
        assert_eq!(after(60, script(1000), asking), Some(70));
        assert_eq!(second_of_failure(asking), Some(11));
        assert_eq!(
            after(5, Activity::Influxd, |_| Activity::Script {
                child: Some(1)
            }),
            Some(15)
        );
    }
}
