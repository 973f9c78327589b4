//! Splits a merge part whose rows would take too much memory: by series, and a long series by time.

use std::collections::BTreeMap;

use points::TimeSpan;

use super::MergePart;
use crate::error::Result;
use crate::read::file_part::FilePart;
use crate::read::time_cuts::TimeSample;
use crate::read::view::ReadView;
use crate::series::SeriesId;
use crate::series::tag_index::SeriesSet;

impl ReadView {
    /// Splits a part into parts that each take about `max_rows` rows from files and memory, or fewer.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn split_merge_part(&self, part: &MergePart, max_rows: u64) -> Result<Vec<MergePart>> {
        let mut groups: Vec<(SeriesSet, u64)> = Vec::new();
        for (series, rows) in self.count_series_rows(part) {
            match groups.last_mut() {
                Some((members, total)) if *total + rows <= max_rows => {
                    members.insert(series);
                    *total += rows;
                }
                _ => groups.push((std::iter::once(series).collect(), rows)),
            }
        }

        let mut pieces = Vec::new();
        for (series, rows) in groups {
            let files = part.files.iter().map(|file| file.for_series(&series));
            let piece = part.narrowed(files.collect(), series, part.time);
            if rows <= max_rows {
                pieces.push(piece);
            } else {
                pieces.extend(self.split_by_time(&piece, max_rows)?);
            }
        }
        Ok(pieces)
    }

    /// The rows of each series in files and memory. The series are in the order of the files, so that each piece reads
    /// adjacent pages.
    fn count_series_rows(&self, part: &MergePart) -> Vec<(SeriesId, u64)> {
        let file_rows = || part.files.iter().flat_map(FilePart::series_rows);
        let mut totals: BTreeMap<SeriesId, u64> = BTreeMap::new();
        for (series, rows) in file_rows() {
            *totals.entry(series).or_default() += rows;
        }
        for run in &self.runs {
            for series_rows in run.series_rows(Some(&part.series)) {
                series_rows.visit_time_ranges(&run.rows, &part.windows, &mut |range| {
                    *totals.entry(series_rows.series).or_default() += range.len() as u64;
                });
            }
        }

        let mut ordered: Vec<(SeriesId, u64)> = file_rows()
            .filter_map(|(series, _)| totals.remove_entry(&series))
            .collect();
        ordered.extend(totals);
        ordered
    }

    fn split_by_time(&self, part: &MergePart, max_rows: u64) -> Result<Vec<MergePart>> {
        let mut sample = TimeSample::new(max_rows);
        for file in &part.files {
            self.sample_file(file, &mut sample)?;
        }
        self.sample_runs(Some(&part.series), &part.windows, &mut sample);

        let piece = |time: TimeSpan| {
            let files = part.files.iter().map(|file| self.pages_within(file, time));
            Ok(part.narrowed(files.collect::<Result<_>>()?, part.series.clone(), time))
        };
        sample
            .into_slices(part.time)
            .into_iter()
            .map(piece)
            .collect()
    }

    /// Restricts a part to the pages that may have rows in a time range.
    fn pages_within(&self, part: &FilePart, time: TimeSpan) -> Result<FilePart> {
        let footer = self.data_files.footer_for_rows(&part.file)?;
        if footer.pages.is_empty() {
            return Ok(part.clone());
        }

        let rows: Vec<_> = footer
            .pages
            .iter()
            .filter(|page| time.overlaps(TimeSpan::new(page.min_time, page.max_time)))
            .map(|page| page.first_row..page.end_row)
            .collect();
        Ok(part.within_rows(&rows))
    }
}

impl MergePart {
    fn narrowed(&self, mut files: Vec<FilePart>, series: SeriesSet, time: TimeSpan) -> MergePart {
        files.retain(|file| file.rows > 0);

        // The windows alone select the rows in memory, which would otherwise come with every piece.
        let windows = self
            .windows
            .iter()
            .map(|window| window.intersect(time))
            .filter(|window| !window.is_empty());
        MergePart {
            rows: files.iter().map(|file| file.rows).sum(),
            files,
            series,
            time,
            windows: windows.collect(),
            run_rows: self.run_rows,
        }
    }
}
