//! Finds the rows that tombstones hide, in time that grows with the rows and with the tombstones, not with their product.
//!
//! The tombstones are selected once for each series, and each then finds its rows by a binary search.

use std::ops::Range;

use points::TimeSpan;

use super::DatabaseTombstone;
use crate::catalog::record::TombstoneKind;
use crate::rows::hidden::Hidden;
use crate::rows::{Column, ColumnId, Rows, Versions, push_range};
use crate::series::SeriesId;
use crate::series::tag_index::SeriesSet;

/// A tombstone that matches at most so many series is listed under each of them.
const MAX_LISTED_SERIES: u64 = 16;

/// A tombstone with the series that it matches.
#[derive(Clone, Copy)]
pub struct Match<'a> {
    pub tombstone: &'a DatabaseTombstone,
    pub series: &'a SeriesSet,
    /// The columns of its fields, unless it hides whole points.
    pub columns: &'a [ColumnId],
}

impl Match<'_> {
    fn time(&self) -> TimeSpan {
        self.tombstone.tombstone.time_span()
    }

    /// Replaces `covered` by the parts of a sorted range of rows that lie in the tombstone's times.
    fn find_covered(&self, rows: &Rows, range: Range<usize>, covered: &mut Vec<Range<usize>>) {
        covered.clear();
        match self.tombstone.tombstone.kind() {
            TombstoneKind::Delete | TombstoneKind::DropFields(_) => {
                covered.push(rows.clip_to_time(range, self.time()));
            }
            TombstoneKind::Part(part) => {
                let time = TimeSpan::new(rows.times[range.start], rows.times[range.end - 1]);
                for span in part.spans.overlapping(time) {
                    push_range(covered, rows.clip_to_time(range.clone(), *span));
                }
            }
        }
    }
}

/// The tombstones that may hide something in one source.
struct TombstoneIndex<'a> {
    /// Those with few series, sorted by series.
    listed: Vec<(SeriesId, Match<'a>)>,
    /// The others, sorted by their first time. Each has the latest time that it or an earlier one covers.
    broad: Vec<(i64, Match<'a>)>,
}

impl<'a> TombstoneIndex<'a> {
    fn new(matches: impl Iterator<Item = Match<'a>>) -> Self {
        let mut listed = Vec::new();
        let mut broad = Vec::new();
        for matched in matches {
            if matched.series.len() <= MAX_LISTED_SERIES {
                listed.extend(matched.series.iter().map(|series| (series, matched)));
            } else {
                broad.push((matched.time().last, matched));
            }
        }

        listed.sort_by_key(|(series, _)| *series);
        broad.sort_by_key(|(_, matched)| matched.time().first);
        let mut latest = i64::MIN;
        for (reach, _) in &mut broad {
            latest = latest.max(*reach);
            *reach = latest;
        }
        Self { listed, broad }
    }

    /// The tombstones of a series that overlap a time range.
    fn select(&self, series: SeriesId, time: TimeSpan) -> impl Iterator<Item = &Match<'a>> {
        let first = self.listed.partition_point(|(other, _)| *other < series);
        let listed = self.listed[first..].iter();
        let listed = listed.take_while(move |(other, _)| *other == series);

        let first = self.broad.partition_point(|(reach, _)| *reach < time.first);
        let broad = self.broad[first..].iter().map(|(_, matched)| matched);
        let broad = broad.take_while(move |matched| matched.time().first <= time.last);
        let broad = broad.filter(move |matched| matched.series.contains(series));

        let selected = listed.map(|(_, matched)| matched).chain(broad);
        selected.filter(move |matched| matched.time().overlaps(time))
    }
}

/// Finds what tombstones hide in `rows`.
pub fn find_hidden<'a>(rows: &Rows, matches: impl Iterator<Item = Match<'a>>) -> Hidden {
    let mut hidden = Hidden::default();
    let index = TombstoneIndex::new(matches.inspect(|matched| {
        hidden.has_dropped_fields |= matched.tombstone.hidden_fields().is_some();
    }));
    if index.listed.is_empty() && index.broad.is_empty() {
        return hidden;
    }

    let mut hidden_rows = Vec::new();
    let mut covered = Vec::new();
    for range in rows.sorted_ranges() {
        let time = TimeSpan::new(rows.times[range.start], rows.times[range.end - 1]);
        for matched in index.select(rows.series[range.start], time) {
            matched.find_covered(rows, range.clone(), &mut covered);
            if matched.tombstone.hidden_fields().is_none() {
                for covered in &covered {
                    find_rows(rows, covered.clone(), matched.tombstone, &mut hidden_rows);
                }
            }
            find_values(rows, &covered, matched, &mut hidden);
        }
        join_into(&mut hidden.rows, &mut hidden_rows);
    }
    hidden
}

/// Returns true if a column has a value within `time` that no tombstone hides. All `matches` must apply to that column.
/// It stops at the first such value, which is usually the column's first.
pub fn has_visible_value<'a>(
    rows: &Rows,
    column: &Column,
    time: TimeSpan,
    matches: impl Iterator<Item = Match<'a>>,
) -> bool {
    let index = TombstoneIndex::new(matches);
    let mut current_series = None;
    let mut deletes: Vec<&DatabaseTombstone> = Vec::new();

    let mut is_visible = |row: usize| {
        if !time.contains(rows.times[row]) {
            return false;
        }

        let series = rows.series[row];
        if current_series.replace(series) != Some(series) {
            deletes.clear();
            deletes.extend(index.select(series, time).map(|matched| matched.tombstone));
        }

        let version = rows.value_version(column, row);
        !deletes
            .iter()
            .any(|delete| delete.hides_at(rows.times[row], version))
    };

    match column.values.sparse_rows() {
        Some(present) => present.iter().any(|row| is_visible(*row as usize)),
        None => (0..rows.len()).any(|row| column.values.is_valid(row) && is_visible(row)),
    }
}

/// Adds those of the `covered` rows whose version the tombstone hides.
fn find_rows(
    rows: &Rows,
    covered: Range<usize>,
    tombstone: &DatabaseTombstone,
    hidden_rows: &mut Vec<Range<usize>>,
) {
    let record = &tombstone.tombstone;
    match &rows.versions {
        Versions::Uniform(version) if record.hides_version(*version) && !covered.is_empty() => {
            hidden_rows.push(covered);
        }
        Versions::Uniform(_) => {}
        Versions::PerRow(versions) => {
            for row in covered.filter(|row| record.hides_version(versions[*row])) {
                push_range(hidden_rows, row..row + 1);
            }
        }
    }
}

/// Marks the values that the tombstone hides in those of the `covered` rows that it leaves.
fn find_values(rows: &Rows, covered: &[Range<usize>], matched: &Match<'_>, hidden: &mut Hidden) {
    let record = &matched.tombstone.tombstone;
    let deletes_rows = matched.tombstone.hidden_fields().is_none();
    for column in &rows.columns {
        // A value without a version of its own shares the fate of its row.
        let has_older_values = deletes_rows && column.value_versions.is_some();
        if !has_older_values && !matched.columns.contains(&column.id) {
            continue;
        }

        for covered in covered {
            column.values.visit(covered.clone(), |row, entry| {
                let is_row_hidden = deletes_rows && record.hides_version(rows.version(row));
                if !is_row_hidden && record.hides_version(rows.entry_version(column, row, entry)) {
                    hidden.values_mut(column.id, rows.len())[row] = true;
                }
            });
        }
    }
}

/// Moves ranges that may overlap to the end of sorted, disjoint ones that all lie before them.
fn join_into(joined: &mut Vec<Range<usize>>, ranges: &mut Vec<Range<usize>>) {
    ranges.sort_unstable_by_key(|range| range.start);
    for range in ranges.drain(..) {
        match joined.last_mut() {
            Some(last) if range.start <= last.end => last.end = last.end.max(range.end),
            _ => joined.push(range),
        }
    }
}
