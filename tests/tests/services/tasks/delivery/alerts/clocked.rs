//! A site whose alerts run on their schedule, under a clock that the test sets. Minutes count from the next midnight.

use std::ops::Deref;
use std::time::Duration;

use process_tests::clock::{FakeClock, second_ahead};
use process_tests::wait;

use super::{Api, RARELY, Site, sending, text};

/// The script with another schedule.
pub fn scheduled(script: &str, schedule: &str) -> String {
    script.replace(RARELY, schedule)
}

/// The time of day of the last completed run, such as `01:30:00Z`.
pub fn completed(api: Api<'_>, task: &str) -> String {
    text(&api.get(task)["latestCompleted"])[11..].to_string()
}

pub(super) struct ClockedSite {
    site: Site,
    clock: FakeClock,
    midnight: Duration,
}

impl Deref for ClockedSite {
    type Target = Site;

    fn deref(&self) -> &Site {
        &self.site
    }
}

impl ClockedSite {
    pub fn start() -> Self {
        Self::start_with(&[])
    }

    /// Starts at minute 1. Each setting is a section, a key and a value.
    pub fn start_with(settings: &[(&str, &str, &str)]) -> Self {
        let midnight = Duration::from_secs(second_ahead().as_secs().next_multiple_of(86_400));
        let (site, clock) = Site::start_after(|sandbox| {
            sandbox.set("notifications", "start_delay", "\"0s\"");
            for (section, key, value) in settings {
                sandbox.set(section, key, value);
            }

            let clock = FakeClock::install(sandbox);
            clock.pass(midnight + Duration::from_secs(60));
            clock
        });
        Self {
            site,
            clock,
            midnight,
        }
    }

    fn time(&self, minute: u64) -> Duration {
        self.midnight + Duration::from_secs(60 * minute)
    }

    /// Sets the clock to just after a minute. The node follows within a second.
    pub fn pass(&self, minute: u64) {
        self.clock.pass(self.time(minute));
    }

    pub fn restart_at(self, minute: u64) -> Self {
        let time = self.time(minute);
        let site = self.site.restart_after(|| self.clock.pass(time));
        Self { site, ..self }
    }

    /// Writes a line, which has no time, to the bucket `d`.
    pub fn write_at(&self, line: &str, minute: u64) {
        let line = format!("{line} {}", self.time(minute).as_nanos());
        self.node.client().write("d", &line);
    }

    /// Creates an alert with `when`, and returns its path.
    pub fn create(&self, schedule: &str, arguments: &str) -> String {
        let script = scheduled(&sending("when", arguments), schedule);
        self.api().create(&script)
    }

    /// Waits until the task has completed the run for a time such as `01:30`, or a later one.
    pub fn wait_for_run(&self, task: &str, time: &str) {
        wait::until(&format!("the run for {time}"), || {
            (completed(self.api(), task).as_str() >= time).then_some(())
        });
    }
}
