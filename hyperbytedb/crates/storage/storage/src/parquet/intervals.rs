//! A compact form for the timestamps of series with regular intervals, which most collected series have.
//!
//! If the times of a series form a few arithmetic progressions, the footer stores these. Readers can then compute the
//! rows of a time range without reading the `time` column. A gap or a change of interval starts a new progression.
//!
//! The footer entry is zstd-compressed and base64-encoded. For each series, in row order, it holds the number of
//! progressions (0 if the times are not regular). Each progression then has its distance from the previous time
//! (omitted for the first one), its row count, and its step (omitted for a single row). All numbers are varints.

use std::ops::Range;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use points::TimeSpan;
use points::varint::{push_varint, take_varint};

use super::compressors::{ZSTD_LEVEL, compress};
use super::series_ranges::{SeriesSpan, decompress_text};

/// Shorter series are not stored as progressions: they fit into one page anyway, and there may be very many of them.
const MIN_SERIES_ROWS: usize = 8;
/// The minimum average number of rows per progression; with fewer, the times do not count as regular.
const MIN_ROWS_PER_PROGRESSION: usize = 64;
/// While a series is being written, it may have this many more progressions than its row count so far allows. Beyond
/// that it is marked irregular, regardless of its later times.
const MAX_EXTRA_PROGRESSIONS: usize = 65_536;

/// Consecutive rows of one series with evenly spaced times.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Progression {
    first_row: u64,
    rows: u64,
    /// Nanoseconds.
    first_time: i64,
    /// Nanoseconds, 0 for a single row.
    step: i64,
}

impl Progression {
    fn end_row(&self) -> u64 {
        self.first_row + self.rows
    }

    /// Returns the time of `row`, which must belong to this progression.
    fn time_at(&self, row: u64) -> i64 {
        self.first_time + (row - self.first_row) as i64 * self.step
    }

    fn last_time(&self) -> i64 {
        self.time_at(self.end_row() - 1)
    }

    /// The number of its rows before a time.
    fn rows_before(&self, time: i64) -> u64 {
        if time <= self.first_time {
            return 0;
        }
        // `time` is later than the first time, so the difference is positive and fits.
        let elapsed = time.wrapping_sub(self.first_time) as u64;
        match self.step as u64 {
            0 => self.rows,
            step => elapsed.div_ceil(step).min(self.rows),
        }
    }
}

/// A progression as it is encoded: the gap after the previous one, the row count and the step. Times are nanoseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct RelativeProgression {
    gap: i64,
    rows: usize,
    step: i64,
}

/// Finds the progressions of a series' times as they arrive.
#[derive(Debug, Default)]
struct ProgressionFinder {
    progressions: Vec<RelativeProgression>,
    rows: usize,
    last_time: i64,
    /// The times are not ascending, or form no progressions.
    irregular: bool,
}

impl ProgressionFinder {
    fn push(&mut self, times: &[i64]) {
        for time in times {
            self.rows += 1;
            if !self.irregular {
                self.push_time(*time);
            }
            self.last_time = *time;
        }
    }

    fn push_time(&mut self, time: i64) {
        let new_progression = |gap| RelativeProgression {
            gap,
            rows: 1,
            step: 0,
        };
        let Some(last) = self.progressions.last_mut() else {
            self.progressions.push(new_progression(0));
            return;
        };
        match time.checked_sub(self.last_time) {
            Some(delta) if delta > 0 && (last.rows == 1 || last.step == delta) => {
                last.step = delta;
                last.rows += 1;
            }
            Some(delta) if delta > 0 => {
                self.progressions.push(new_progression(delta));
                if self.progressions.len()
                    > MAX_EXTRA_PROGRESSIONS + self.rows / MIN_ROWS_PER_PROGRESSION
                {
                    self.mark_irregular();
                }
            }
            _ => self.mark_irregular(),
        }
    }

    fn mark_irregular(&mut self) {
        self.irregular = true;
        self.progressions = Vec::new();
    }

    /// Returns the progressions of all times, or none if there are too many, and resets the finder.
    fn finish(&mut self) -> Vec<RelativeProgression> {
        let finder = std::mem::take(self);
        let max_progressions = 1 + finder.rows / MIN_ROWS_PER_PROGRESSION;
        if finder.rows < MIN_SERIES_ROWS || finder.progressions.len() > max_progressions {
            return Vec::new();
        }
        finder.progressions
    }
}

/// Encodes the times of a file's series for the footer, one series at a time.
#[derive(Debug, Default)]
pub struct IntervalsEncoder {
    out: Vec<u8>,
    finder: ProgressionFinder,
}

impl IntervalsEncoder {
    /// Adds times of the current series.
    pub fn push(&mut self, times: &[i64]) {
        self.finder.push(times);
    }

    /// Ends the current series.
    pub fn end_series(&mut self) {
        let progressions = self.finder.finish();
        push_varint(&mut self.out, progressions.len() as u64);
        for (index, progression) in progressions.iter().enumerate() {
            if index > 0 {
                push_varint(&mut self.out, progression.gap as u64);
            }
            push_varint(&mut self.out, progression.rows as u64);
            if progression.rows > 1 {
                push_varint(&mut self.out, progression.step as u64);
            }
        }
    }

    /// The text for the footer.
    ///
    /// # Errors
    /// When zstd fails.
    pub fn finish(self) -> std::io::Result<String> {
        Ok(STANDARD.encode(compress(&self.out, ZSTD_LEVEL)?))
    }
}

/// The times of a file's series with regular intervals.
#[derive(Debug, Default)]
pub struct RegularIntervals {
    /// Sorted by row. The progressions cover a series either completely or not at all.
    progressions: Vec<Progression>,
    /// True if every series is regular, so that readers need not look each one up.
    all_regular: bool,
}

impl RegularIntervals {
    /// Decodes the footer entry. `series` yields the row range of each series. Returns `None` if the entry is corrupt.
    #[must_use]
    pub fn decode(text: &str, series: impl Iterator<Item = SeriesSpan>) -> Option<Self> {
        let bytes = decompress_text(text)?;
        let mut rest = bytes.as_slice();
        let mut progressions = Vec::new();
        let mut all_regular = true;
        for span in series {
            let count = take_varint(&mut rest)?;
            all_regular &= count > 0;
            if count > 0 {
                take_series(&mut rest, count, span, &mut progressions)?;
            }
        }
        progressions.shrink_to_fit();
        rest.is_empty().then_some(Self {
            progressions,
            all_regular,
        })
    }

    /// Bytes in memory.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.progressions.len() * size_of::<Progression>()
    }

    /// The progressions of one series; empty if its times are not regular.
    fn progressions_for(&self, rows: &Range<u64>) -> &[Progression] {
        let from = self
            .progressions
            .partition_point(|progression| progression.end_row() <= rows.start);
        let count = self.progressions[from..]
            .iter()
            .take_while(|progression| progression.first_row < rows.end)
            .count();
        let progressions = &self.progressions[from..from + count];
        match progressions.first() {
            Some(first) if first.first_row <= rows.start => progressions,
            _ => &[],
        }
    }

    /// Returns true if the series that contains `row` has regular times.
    #[must_use]
    pub fn is_regular(&self, row: u64) -> bool {
        self.all_regular || !self.progressions_for(&(row..row + 1)).is_empty()
    }

    /// Returns the rows of a series that fall in an inclusive time range, and the times of the first and last of those
    /// rows. Returns `None` if the series is not regular.
    #[must_use]
    pub fn rows_in(&self, span: &SeriesSpan, time: TimeSpan) -> Option<(Range<u64>, TimeSpan)> {
        let progressions = self.progressions_for(&(span.first_row..span.first_row + span.rows));
        let row_before = |time: i64| {
            let index = progressions.partition_point(|progression| progression.last_time() < time);
            match progressions.get(index) {
                Some(progression) => progression.first_row + progression.rows_before(time),
                None => span.first_row + span.rows,
            }
        };
        let last = progressions.last()?;
        let from = row_before(time.first);
        let to = match time.last.checked_add(1) {
            Some(end) => row_before(end),
            None => last.end_row(),
        };
        if from >= to {
            return Some((from..from, time));
        }
        let time_at = |row| {
            let index = progressions.partition_point(|progression| progression.end_row() <= row);
            Some(progressions.get(index)?.time_at(row))
        };
        Some((from..to, TimeSpan::new(time_at(from)?, time_at(to - 1)?)))
    }

    /// Appends the times of `rows`, which must all belong to one series. Returns `false` if that series is not regular.
    pub fn append_times(&self, rows: Range<u64>, out: &mut Vec<i64>) -> bool {
        let progressions = self.progressions_for(&rows);
        for progression in progressions {
            let from = rows.start.max(progression.first_row);
            let to = rows.end.min(progression.end_row());
            // The compiler vectorizes additions on local values, but not 64-bit multiplications.
            let mut next = progression.time_at(from);
            let step = progression.step;
            out.extend((0..(to - from) as usize).map(move |_| {
                let time = next;
                next = next.wrapping_add(step);
                time
            }));
        }
        !progressions.is_empty()
    }
}

/// Decodes the progressions of one series. Returns `None` unless they match the rows and time bounds in `span`.
fn take_series(
    rest: &mut &[u8],
    count: u64,
    span: SeriesSpan,
    progressions: &mut Vec<Progression>,
) -> Option<()> {
    let end_row = span.first_row.checked_add(span.rows)?;
    let mut row = span.first_row;
    let mut time = span.min_time;
    for index in 0..count {
        if index > 0 {
            time = time.checked_add(take_positive(rest)?)?;
        }
        let rows = take_varint(rest)?;
        let step = match rows {
            0 => return None,
            1 => 0,
            _ => take_positive(rest)?,
        };
        progressions.push(Progression {
            first_row: row,
            rows,
            first_time: time,
            step,
        });
        row = row.checked_add(rows).filter(|row| *row <= end_row)?;
        let steps = i64::try_from(rows - 1).ok()?;
        time = time.checked_add(step.checked_mul(steps)?)?;
    }
    if row != end_row || time != span.max_time {
        return None;
    }
    Some(())
}

fn take_positive(rest: &mut &[u8]) -> Option<i64> {
    let value = i64::try_from(take_varint(rest)?).ok()?;
    (value > 0).then_some(value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parquet::series_list::SeriesList;
    use crate::parquet::series_ranges::{self, SeriesRange};
    use proptest::prelude::*;

    /// Builds times from parts of (rows, step, gap to the previous part).
    fn build_times(parts: &[(usize, i64, i64)], first: i64) -> Vec<i64> {
        let mut times = vec![first];
        for (rows, step, gap) in parts {
            let last = times.last().copied().unwrap_or(first);
            times.extend((0..*rows as i64).map(|row| last + gap + row * step));
        }
        times
    }

    /// Returns `None` if the times are not regular.
    fn progressions(times: &[i64]) -> Option<Vec<RelativeProgression>> {
        let mut finder = ProgressionFinder::default();
        let (head, rest) = times.split_at(times.len() / 3);
        finder.push(head);
        finder.push(rest);
        Some(finder.finish()).filter(|list| !list.is_empty())
    }

    fn encode(series: &[Vec<i64>]) -> String {
        let mut encoder = IntervalsEncoder::default();
        for times in series {
            let (head, rest) = times.split_at(times.len() / 2);
            encoder.push(head);
            encoder.push(rest);
            encoder.end_series();
        }
        encoder.finish().unwrap()
    }

    fn series_ranges_for(series: &[Vec<i64>]) -> Vec<SeriesRange> {
        let mut first_row = 0;
        let range = |(index, times): (usize, &Vec<i64>)| {
            let range = SeriesRange {
                key: index.to_be_bytes().to_vec(),
                first_row,
                rows: times.len() as u64,
                min_time: times[0],
                max_time: times[times.len() - 1],
            };
            first_row += range.rows;
            range
        };
        series.iter().enumerate().map(range).collect()
    }

    fn build_intervals(series: &[Vec<i64>]) -> (RegularIntervals, SeriesList) {
        let ranges = series_ranges_for(series);
        let list = SeriesList::decode(&series_ranges::encode(&ranges).unwrap()).unwrap();
        let text = encode(series);
        (RegularIntervals::decode(&text, list.spans()).unwrap(), list)
    }

    #[test]
    fn times_stay_regular_across_a_gap_but_not_with_jitter() {
        let regular = |times: &[i64]| {
            let list = progressions(times)?;
            Some(
                list.iter()
                    .map(|part| (part.gap, part.rows, part.step))
                    .collect::<Vec<_>>(),
            )
        };
        let every_ten: Vec<i64> = (0..100).map(|i| i * 10).collect();
        assert_eq!(regular(&every_ten), Some(vec![(0, 100, 10)]));
        let mut gap = every_ten.clone();
        gap.remove(50);
        assert_eq!(regular(&gap), Some(vec![(0, 50, 10), (20, 49, 10)]));
        let noise: Vec<i64> = (0..100).map(|i| i * 10 + i % 3).collect();
        assert_eq!(regular(&noise), None);
        assert_eq!(regular(&every_ten[..7]), None);
        // Steps and gaps that exceed 64 bits.
        let extremes = [i64::MIN, -3, -2, -1, 0, 1, 2, i64::MAX];
        assert_eq!(regular(&extremes), None);
        let wide_gap: Vec<i64> = (0..64).map(|i| i64::MIN + i).chain(64..128).collect();
        assert_eq!(regular(&wide_gap), None);
    }

    proptest! {
        #[test]
        fn decoded_rows_and_times_equal_those_of_the_original_series(
            shapes in prop::collection::vec(
                (prop::collection::vec((1..90_usize, 1..20_i64, 1..60_i64), 0..4), -500..500_i64), 1..6,
            ),
            noisy in any::<prop::sample::Index>(),
            boundaries in prop::collection::vec(prop_oneof![-600..6_000_i64, Just(i64::MIN), Just(i64::MAX)], 2..20),
        ) {
            let mut series: Vec<Vec<i64>> =
                shapes.iter().map(|(parts, first)| build_times(parts, *first)).collect();
            let noisy_index = noisy.index(series.len());
            let mut sum = 0;
            for (row, time) in series[noisy_index].iter_mut().enumerate() {
                sum += row as i64 % 3;
                *time += sum;
            }
            let (intervals, list) = build_intervals(&series);
            for (index, times) in series.iter().enumerate() {
                let span = list.span(index);
                let rows = span.first_row..span.first_row + span.rows;
                let mut decoded = Vec::new();
                let is_regular = intervals.append_times(rows.clone(), &mut decoded);
                prop_assert_eq!(is_regular, progressions(times).is_some());
                if is_regular {
                    prop_assert_eq!(&decoded, times);
                }
                for pair in boundaries.windows(2) {
                    let time = TimeSpan::new(pair[0].min(pair[1]), pair[0].max(pair[1]));
                    let from = times.partition_point(|row_time| *row_time < time.first);
                    let to = times.partition_point(|row_time| *row_time <= time.last);
                    let selection = intervals.rows_in(&span, time);
                    prop_assert_eq!(selection.is_some(), is_regular);
                    let Some((selected_rows, bounds)) = selection else { continue };
                    prop_assert_eq!(selected_rows.end - selected_rows.start, (to - from) as u64);
                    if from < to {
                        prop_assert_eq!(selected_rows.start - rows.start, from as u64);
                        prop_assert_eq!(bounds, TimeSpan::new(times[from], times[to - 1]));
                        let mut part = Vec::new();
                        prop_assert!(intervals.append_times(selected_rows, &mut part));
                        prop_assert_eq!(part.as_slice(), &times[from..to]);
                    }
                }
            }
        }

        #[test]
        fn decode_never_panics_on_corrupt_text(
            bytes in prop::collection::vec(prop_oneof![0..4_u8, any::<u8>()], 0..60),
        ) {
            let packed = zstd::encode_all(bytes.as_slice(), 1).unwrap();
            let (_, list) = build_intervals(&[(0..20).collect(), vec![i64::MIN, i64::MAX]]);
            if let Some(intervals) = RegularIntervals::decode(&STANDARD.encode(packed), list.spans()) {
                let _ = intervals.rows_in(&list.span(0), TimeSpan::new(5, 9));
                let _ = intervals.append_times(0..20, &mut Vec::new());
            }
        }
    }
}
