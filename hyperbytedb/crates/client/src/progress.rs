//! The progress of a long command: a bar on a terminal, otherwise a line from time to time.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};

use super::output::{bytes, warn};

const BAR: &str = "{bar:30} {bytes} of {total_bytes}, {binary_bytes_per_sec}{msg}, {eta} left";
const OPEN_END: &str = "{spinner} {bytes}, {binary_bytes_per_sec}{msg}";
/// The interval between two lines if there is no terminal.
const EACH: Duration = Duration::from_secs(10);

/// A progress display, which is cleared from the terminal on drop.
pub struct Progress {
    bar: ProgressBar,
    began: Instant,
    values: u64,
    /// When the last line was printed; `None` on a terminal.
    told: Option<Instant>,
}

impl Progress {
    /// `total` is the number of bytes, if known.
    #[must_use]
    pub fn new(total: Option<u64>) -> Self {
        let (bar, style) = match total {
            Some(total) => (ProgressBar::new(total), BAR),
            None => (ProgressBar::new_spinner(), OPEN_END),
        };
        let style = ProgressStyle::with_template(style);
        let bar = bar.with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
        let is_seen = std::io::stderr().is_terminal();
        Self {
            bar,
            began: Instant::now(),
            values: 0,
            told: (!is_seen).then(Instant::now),
        }
    }

    /// Adds processed bytes.
    pub fn add(&mut self, done: u64) {
        self.bar.inc(done);
        if self.told.is_some_and(|told| told.elapsed() >= EACH) {
            self.told = Some(Instant::now());
            let of = self
                .bar
                .length()
                .map(|total| format!(" of {}", bytes(total)));
            let (done, of) = (bytes(self.bar.position()), of.unwrap_or_default());
            warn(&format!("{done}{of}{}", self.values_told()));
        }
    }

    /// Adds processed values, for commands that count them.
    pub fn add_values(&mut self, values: u64) {
        self.values += values;
        if self.told.is_none() {
            self.bar.set_message(self.values_told());
        }
        self.add(0);
    }

    fn values_told(&self) -> String {
        if self.values == 0 {
            return String::new();
        }
        let millions = self.values as f64 / 1e6;
        let rate = millions / self.began.elapsed().as_secs_f64();
        format!(", {millions:.1} million values, {rate:.1} million/s")
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}
