//! Shows the progress of a long command: as a bar on a terminal, and otherwise by printing a line periodically.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use super::output::{format_bytes, warn};

const BAR_TEMPLATE: &str =
    "{bar:30} {bytes} of {total_bytes}, {binary_bytes_per_sec}{msg}, {eta} left";
const SPINNER_TEMPLATE: &str = "{spinner} {bytes}, {binary_bytes_per_sec}{msg}";
const POINTS_BAR_TEMPLATE: &str = "{msg} {bar:30} {human_pos} of {human_len} points, {eta} left";
const POINTS_SPINNER_TEMPLATE: &str = "{spinner} {msg} {human_pos} points";
/// The interval between two lines if there is no terminal.
const PRINT_INTERVAL: Duration = Duration::from_secs(10);

/// A progress display, which is cleared from the terminal on drop.
pub struct ProgressDisplay {
    bar: ProgressBar,
    started_at: Instant,
    value_count: u64,
    /// When the last line was printed; `None` on a terminal.
    last_printed: Option<Instant>,
    print_line: Box<dyn Fn(&str) + Send + Sync>,
}

impl ProgressDisplay {
    /// `total` is the number of bytes, if known.
    #[must_use]
    pub fn new(total: Option<u64>) -> Self {
        let (bar, style) = match total {
            Some(total) => (ProgressBar::new(total), BAR_TEMPLATE),
            None => (ProgressBar::new_spinner(), SPINNER_TEMPLATE),
        };
        let style = ProgressStyle::with_template(style);
        let bar = bar.with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
        let is_terminal = std::io::stderr().is_terminal();
        Self {
            bar,
            started_at: Instant::now(),
            value_count: 0,
            last_printed: (!is_terminal).then(Instant::now),
            print_line: Box::new(warn),
        }
    }

    /// Shows no bar, even on a terminal, and passes the lines to a function.
    #[must_use]
    pub fn with_lines_to(mut self, on_line: impl Fn(&str) + Send + Sync + 'static) -> Self {
        self.bar.set_draw_target(ProgressDrawTarget::hidden());
        self.last_printed = Some(Instant::now());
        self.print_line = Box::new(on_line);
        self
    }

    /// Adds processed bytes.
    pub fn add(&mut self, byte_count: u64) {
        self.bar.inc(byte_count);
        if self
            .last_printed
            .is_some_and(|last_printed| last_printed.elapsed() >= PRINT_INTERVAL)
        {
            self.last_printed = Some(Instant::now());
            let total_suffix = self
                .bar
                .length()
                .map(|total| format!(" of {}", format_bytes(total)));
            let done = format_bytes(self.bar.position());
            let total_suffix = total_suffix.unwrap_or_default();
            (self.print_line)(&format!("{done}{total_suffix}{}", self.format_value_rate()));
        }
    }

    /// Adds processed values, for commands that count them.
    pub fn add_values(&mut self, count: u64) {
        self.value_count += count;
        if self.last_printed.is_none() {
            self.bar.set_message(self.format_value_rate());
        }
        self.add(0);
    }

    fn format_value_rate(&self) -> String {
        if self.value_count == 0 {
            return String::new();
        }
        let millions = self.value_count as f64 / 1e6;
        let rate = millions / self.started_at.elapsed().as_secs_f64();
        format!(", {millions:.1} million values, {rate:.1} million/s")
    }
}

impl Drop for ProgressDisplay {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

/// Counts points on a terminal, and prints nothing elsewhere. It is cleared on drop.
pub struct PointProgress(ProgressBar);

impl PointProgress {
    /// `activity` is a word such as "reading", and `total` is the number of points, if known.
    #[must_use]
    pub fn new(activity: &'static str, total: Option<u64>) -> Self {
        let progress = Self(ProgressBar::no_length());
        progress.restart(activity, total);
        progress
    }

    /// Begins to count the points of another activity.
    pub fn restart(&self, activity: &'static str, total: Option<u64>) {
        let template = total.map_or(POINTS_SPINNER_TEMPLATE, |_| POINTS_BAR_TEMPLATE);
        let style = ProgressStyle::with_template(template);
        self.0
            .set_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()));

        self.0.set_message(activity);
        self.0.set_length(total.unwrap_or(0));
        self.0.reset();
    }

    pub fn add(&self, count: u64) {
        self.0.inc(count);
    }
}

impl Drop for PointProgress {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}
