//! Wall clocks that a test can set, and a time that the real one has not reached.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use crate::{Sandbox, tools};

/// Far more than a busy machine takes to write a few points.
const LEAD_SECONDS: u64 = 10;

/// A whole second since 1970 that lies ahead, for points that must be written before a job runs for their time. A test
/// of one node moves a [`FakeClock`] instead, and so need not wait.
#[must_use]
pub fn second_ahead() -> Duration {
    Duration::from_secs(current_second() + 1 + LEAD_SECONDS)
}

fn current_second() -> u64 {
    UNIX_EPOCH.elapsed().expect("a time after 1970").as_secs()
}

/// The wall clock of all processes of one sandbox.
#[derive(Debug)]
pub struct FakeClock(PathBuf);

impl FakeClock {
    /// Gives processes started from now on a fake clock, which initially shows the real time.
    #[must_use]
    pub fn install(sandbox: &mut Sandbox) -> Self {
        let clock = Self(sandbox.path().join("clock"));
        clock.set(0);
        sandbox.launcher.extend([
            "env".to_string(),
            format!("LD_PRELOAD={}", tools::faketime().display()),
            format!("FAKETIME_TIMESTAMP_FILE={}", clock.0.display()),
            "FAKETIME_CACHE_DURATION=1".to_string(),
            // Timeouts must not depend on the wall clock.
            "FAKETIME_DONT_FAKE_MONOTONIC=1".to_string(),
        ]);
        clock
    }

    /// Sets the clock ahead of the real time by `seconds`, or behind it if negative.
    pub fn set(&self, seconds: i64) {
        // A process that found the file empty would see another time for a moment.
        let new_file = self.0.with_extension("new");
        fs::write(&new_file, format!("{seconds:+}")).expect("the file of the clock");
        fs::rename(new_file, &self.0).expect("the renamed file of the clock");
    }

    /// Sets the clock to just after a time since 1970, from which it runs on.
    pub fn pass(&self, time: Duration) {
        self.set(time.as_secs().cast_signed() + 1 - current_second().cast_signed());
    }
}
