//! Cuts a time range into slices with about equally many rows.
//!
//! Slices of equal length would not do, because logs come in bursts. The cuts follow a sample of the rows' times.

use points::TimeSpan;

use crate::error::Result;
use crate::read::file_part::FilePart;
use crate::read::view::ReadView;
use crate::series::tag_index::SeriesSet;

/// The number of sampled times in each slice.
const SAMPLES_PER_SLICE: u64 = 64;
/// The number of times that are read from a file at once.
const READ_ROWS: u64 = 65_536;
/// 2⁶⁴ divided by the golden ratio. Its multiples spread evenly, and repeat with no period that series could have.
const GOLDEN_STEP: u64 = 0x9e37_79b9_7f4a_7c15;

/// Some of the times of the rows that must be divided.
pub(super) struct TimeSample {
    times: Vec<i64>,
    rows_per_sample: u64,
    samples_per_slice: usize,
    phase: u64,
}

impl TimeSample {
    /// Creates a sample for slices of about `max_rows` rows.
    pub fn new(max_rows: u64) -> Self {
        let rows_per_sample = max_rows.div_ceil(SAMPLES_PER_SLICE).max(1);
        Self {
            times: Vec::new(),
            rows_per_sample,
            samples_per_slice: (max_rows / rows_per_sample).max(1) as usize,
            phase: 0,
        }
    }

    pub fn add(&mut self, times: &[i64]) {
        let threshold = u64::MAX / self.rows_per_sample;
        for time in times {
            self.phase = self.phase.wrapping_add(GOLDEN_STEP);
            if self.phase <= threshold {
                self.times.push(*time);
            }
        }
    }

    /// Ascending slices that together are `time`.
    pub fn into_slices(mut self, time: TimeSpan) -> Vec<TimeSpan> {
        self.times.sort_unstable();

        let mut slices = Vec::new();
        let mut first = time.first;
        for &cut in self.times.iter().step_by(self.samples_per_slice).skip(1) {
            if first < cut && cut <= time.last {
                slices.push(TimeSpan::new(first, cut - 1));
                first = cut;
            }
        }
        slices.push(TimeSpan::new(first, time.last));
        slices
    }
}

impl ReadView {
    /// Splits the view's time range into slices of about `max_rows` rows. This reads the times of all rows.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn split_by_rows(&self, max_rows: u64) -> Result<Vec<TimeSpan>> {
        let mut sample = TimeSample::new(max_rows);
        for file in &self.files {
            for part in self.file_parts(file, READ_ROWS)? {
                self.sample_file(&part, &mut sample)?;
            }
        }
        self.sample_runs(self.selection(), &[self.time], &mut sample);

        Ok(sample.into_slices(self.time))
    }

    pub(super) fn sample_file(&self, part: &FilePart, sample: &mut TimeSample) -> Result<()> {
        for piece in part.split(READ_ROWS) {
            sample.add(&self.read_part(&piece, &[])?.times);
        }
        Ok(())
    }

    /// Samples the rows in memory of some series, or of all, within sorted and disjoint time ranges.
    pub(super) fn sample_runs(
        &self,
        series: Option<&SeriesSet>,
        times: &[TimeSpan],
        sample: &mut TimeSample,
    ) {
        for run in &self.runs {
            for series_rows in run.series_rows(series) {
                series_rows.visit_time_ranges(&run.rows, times, &mut |range| {
                    sample.add(&run.rows.times[range]);
                });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use test_support::random::{SeededRng, seed};

    use super::*;

    #[test]
    fn slices_of_bursts_cover_the_range_and_have_about_the_requested_rows() {
        let mut rng = SeededRng::new(seed());
        for _ in 0..50 {
            let max_rows = 1 + rng.below_u64(2_000);
            let mut times = vec![i64::MIN];
            for _ in 0..20_000 {
                let gap = if rng.below(1_000) == 0 { 1 << 50 } else { 1 };
                times.push(times[times.len() - 1] + gap);
            }
            let mut sample = TimeSample::new(max_rows);
            sample.add(&times);

            let slices = sample.into_slices(TimeSpan::ALL);

            assert_eq!(TimeSpan::ALL.subtract(&slices), []);
            assert!(slices.is_sorted_by(|a, b| a.last < b.first));
            assert!(slices.len() as u64 <= 2 * times.len() as u64 / max_rows);
            for slice in slices {
                let from = times.partition_point(|time| *time < slice.first);
                let to = times.partition_point(|time| *time <= slice.last);
                assert!((to - from) as u64 <= max_rows + max_rows / 4, "{max_rows}");
            }
        }
    }
}
