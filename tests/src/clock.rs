//! Wall clocks that a test can set.

use std::fs;
use std::path::PathBuf;

use crate::{Sandbox, tools};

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
        fs::write(&self.0, format!("{seconds:+}")).expect("the file of the clock");
    }
}
