//! Adds to the last point of each field what `last` needs after a pivot; see [`PivotedRow`].
//!
//! Usually all fields of a series end at the same time, and nothing is missing. Otherwise the end of the series is
//! read, or all of it if the pivot may put its rows out of the order of time. All series of either kind share one scan.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::rc::Rc;
use std::sync::Arc;

use flux::{PivotedRow, Series, Tags};
use query::context::QueryContext;
use query::error::QueryError;
use query::memory_budget::Reservation;
use query::read::{GroupSlice, SeriesStream};
use storage::tag_pairs;

use crate::points::split_fields;
use crate::selection::TableSelection;

/// The approximate memory of a tag apart from its text.
const TAG_BYTES: usize = 64;

/// The further points for the series of one slice.
pub struct LastRows {
    table: Rc<TableSelection>,
    scans: Vec<PointScan>,
    _memory: Reservation,
}

/// Some series whose points are needed from some time on.
struct WantedSeries {
    /// In Flux's order.
    tags: Vec<Tags>,
    start: i64,
}

/// The points of some series, and the tags of those that are still to come.
struct PointScan {
    tags: std::vec::IntoIter<Tags>,
    points: SeriesStream,
}

/// For each field that was asked about, the tags of the series in which some point lacks it.
#[derive(Default)]
struct NullCache(HashMap<Arc<str>, HashSet<Vec<(String, String)>>>);

impl LastRows {
    /// `series` has the last point of each field, for each series of the slice.
    pub fn open(
        table: Rc<TableSelection>,
        row: &PivotedRow,
        series: impl Iterator<Item = Result<Vec<Series>, QueryError>>,
        slice: &GroupSlice<'_>,
        context: &QueryContext,
    ) -> Result<Self, QueryError> {
        let mut whole = WantedSeries::new();
        let mut ends = WantedSeries::new();
        let mut nulls = NullCache::default();
        let mut memory = Reservation::new(context);
        for fields in series {
            context.check()?;
            let fields = fields?;
            let [first, _, ..] = &fields[..] else {
                continue;
            };

            // A pivot begins with the times of the first field, and appends those that only later fields have.
            let depends_on_order = row.by_position && first.field != row.column;
            if depends_on_order && nulls.has_nulls(first, &table, slice)? {
                whole.add(&first.tags, table.time.first, &mut memory)?;
            } else if let Some(start) = first_needed_time(row, &fields) {
                ends.add(&first.tags, start, &mut memory)?;
            }
        }

        let wanted = [whole, ends]
            .into_iter()
            .filter(|wanted| !wanted.tags.is_empty());
        Ok(Self {
            scans: wanted
                .map(|wanted| wanted.open(&table, slice))
                .collect::<Result<_, _>>()?,
            table,
            _memory: memory,
        })
    }

    /// Adds the further points to the last points of the next series.
    pub fn complete(&mut self, mut fields: Vec<Series>) -> Result<Vec<Series>, QueryError> {
        let Some(first) = fields.first() else {
            return Ok(fields);
        };
        let mut scans = self.scans.iter_mut();
        let Some(scan) = scans.find(|scan| scan.tags.as_slice().first() == Some(&first.tags))
        else {
            return Ok(fields);
        };

        scan.tags.next();
        let points = scan.points.next().transpose()?;
        let Some(points) = points.filter(|points| compare_tags(&first.tags, &points.key).is_eq())
        else {
            return Err(QueryError::Unavailable(format!(
                "measurement {:?} was changed while the script ran; run it again",
                first.measurement
            )));
        };

        // A field that ends before these points keeps its last one, which gives the pivot its column.
        for longer in split_fields(&points, &first.measurement, &self.table, true)? {
            if let Ok(index) = fields.binary_search_by(|field| field.field.cmp(&longer.field)) {
                fields[index] = longer;
            }
        }
        Ok(fields)
    }
}

/// The time from which on all points of a series are needed, if the pivot keeps the rows with the column in the order
/// of time. `None` if the last point of each field is enough.
fn first_needed_time(row: &PivotedRow, fields: &[Series]) -> Option<i64> {
    let times = fields.iter().map(|field| field.times.value(0));
    let start = match fields.iter().find(|field| field.field == row.column) {
        Some(field) => field.times.value(0),
        // Every row has the column. One that lacked the first field would be appended, and so be taken for the last.
        None if row.by_position => times.clone().min()?,
        None => return None,
    };
    (start < times.max()?).then_some(start)
}

fn compare_tags(tags: &Tags, key: &[u8]) -> std::cmp::Ordering {
    let tags = tags
        .iter()
        .map(|(key, value)| ((&**key).into(), (&**value).into()));
    tags.cmp(tag_pairs(key))
}

impl WantedSeries {
    fn new() -> Self {
        Self {
            tags: Vec::new(),
            start: i64::MAX,
        }
    }

    fn add(&mut self, tags: &Tags, start: i64, memory: &mut Reservation) -> Result<(), QueryError> {
        memory.grow(tags.iter().map(|(_, value)| TAG_BYTES + value.len()).sum())?;
        self.tags.push(tags.clone());
        self.start = self.start.min(start);
        Ok(())
    }

    fn open(self, table: &TableSelection, slice: &GroupSlice<'_>) -> Result<PointScan, QueryError> {
        let fields = table.fields.iter().map(|selected| selected.field.clone());
        let is_wanted = |key: &[u8]| {
            self.tags
                .binary_search_by(|tags| compare_tags(tags, key))
                .is_ok()
        };
        Ok(PointScan {
            points: slice.scan_series(fields.collect(), self.start, is_wanted)?,
            tags: self.tags.into_iter(),
        })
    }
}

impl NullCache {
    /// Returns true if some point of the series lacks its field.
    fn has_nulls(
        &mut self,
        series: &Series,
        table: &TableSelection,
        slice: &GroupSlice<'_>,
    ) -> Result<bool, QueryError> {
        let with_nulls = match self.0.entry(series.field.clone()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let Some(selected) = table.fields.iter().find(|field| field.name == series.field)
                else {
                    return Ok(true);
                };
                entry.insert(slice.groups_with_nulls(&selected.field)?)
            }
        };
        let tags = series
            .tags
            .iter()
            .map(|(key, value)| (key.to_string(), value.to_string()));
        Ok(!with_nulls.is_empty() && with_nulls.contains(&tags.collect::<Vec<_>>()))
    }
}
