//! Returns the points of a scan in the requested order.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{self, AtomicUsize};

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, Int64Array, RecordBatch, StringArray, UInt32Array};
use arrow_select::interleave::interleave;
use arrow_select::take::take;
use storage::{ReadView, Rows, SeriesId, SeriesIndex};

use super::aggregates::batch_of;
use super::best;
use super::groups::{Groups, NO_GROUP};
use super::units::{ScanUnits, for_each, has_any};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::expression::column::arrow_error;
use crate::read::field::field_array;
use crate::scan::{Batches, FieldRef, Output, Scan};

/// The number of rows per batch, small enough to stay in the cache until the encoder reads them.
const BATCH_ROWS: usize = 4_096;

/// The memory of a row in addition to its fields: series, time and position.
const ROW_BYTES: usize = 40;

/// The rows of one unit with the requested columns.
struct UnitRows {
    series: Vec<u32>,
    times: Vec<i64>,
    fields: Vec<ArrayRef>,
}

/// Ranks the series of some units by the values of some tags, then by their keys.
struct Ranks {
    of: HashMap<SeriesId, u32>,
    /// The values of each requested tag by rank; '' if a series lacks the tag.
    tags: Vec<ArrayRef>,
    /// The text columns that order rows with equal times before the ranks do.
    texts: Vec<usize>,
}

/// A row and its sort keys.
#[derive(Clone, Copy)]
struct Place {
    group: u32,
    time: i64,
    /// The rank of its series.
    rank: u32,
    unit: u32,
    row: u32,
}

/// Buffers the rows and returns them in order.
///
/// # Errors
/// When a file is corrupt, or a limit of the query is reached.
pub fn rows(
    scan: &Scan,
    fields: &[FieldRef],
    tags: &[String],
    limit: Option<u64>,
    units: &ScanUnits,
    context: &QueryContext,
) -> Result<Batches, QueryError> {
    let groups = Groups::new(&units.view, &scan.dimensions);
    let held = AtomicUsize::new(0);
    let chosen = |rows: Vec<Arc<Rows>>| {
        let mut read = Vec::with_capacity(1);
        for rows in rows {
            let of_unit = rows_of_unit(&rows, fields, units)?.best(&scan.output);
            let bytes = of_unit.bytes();
            let held = held.fetch_add(bytes, atomic::Ordering::Relaxed) + bytes;
            check_memory(held, context)?;
            read.push(of_unit);
        }
        Ok(read)
    };
    let read: Vec<UnitRows> = match units.nearest() {
        Some(nearest) => chosen(nearest.read(units, &groups, context)?)?,
        None => {
            let read = for_each(&units.list, units.threads, context, |unit| {
                chosen(units.read(unit, &context.scan_budget)?)
            })?;
            read.into_iter().flatten().collect()
        }
    };
    let ranks = Ranks::of(&read, &units.view, scan, tags);
    let tags = ranks.tags.iter().map(|tag| tag.get_array_memory_size());
    check_memory(held.into_inner() + tags.sum::<usize>(), context)?;
    let order = order_of(&read, &groups, &ranks, scan, limit);
    context.check()?;
    if order.is_empty() {
        return Ok(Box::new(std::iter::empty()));
    }
    let dimensions = scan.dimensions.len();
    let context = context.clone();
    let starts = (0..order.len()).step_by(BATCH_ROWS);
    Ok(Box::new(starts.map(move |start| {
        context.check()?;
        let end = (start + BATCH_ROWS).min(order.len());
        batch(&order[start..end], &read, &ranks, &groups, dimensions)
    })))
}

fn rows_of_unit(
    rows: &Rows,
    fields: &[FieldRef],
    units: &ScanUnits,
) -> Result<UnitRows, QueryError> {
    let field = |field: &FieldRef| match units.layout.field(&field.name, field.field_type) {
        Some(at) => field_array(&units.layout.fields[at], rows).map_err(|e| arrow_error(&e)),
        None => Err(QueryError::Internal(format!(
            "field {} is missing from the scan layout",
            field.name
        ))),
    };
    Ok(UnitRows {
        series: rows.series.clone(),
        times: rows.times.clone(),
        fields: fields.iter().map(field).collect::<Result<_, _>>()?,
    }
    .with_any())
}

impl UnitRows {
    /// The memory that the rows occupy, in bytes, including their sort keys. A column may be a slice of a run in
    /// memory, the rest of which does not count.
    fn bytes(&self) -> usize {
        let fields = self.fields.iter();
        let fields = fields.map(|column| column.to_data().get_slice_memory_size().unwrap_or(0));
        self.times.len() * ROW_BYTES + fields.sum::<usize>()
    }

    /// Removes rows without any of the fields.
    fn with_any(self) -> Self {
        let fields = &self.fields;
        if fields.iter().any(|column| column.null_count() == 0) {
            return self;
        }
        let kept = (0..self.times.len())
            .filter(|row| has_any(fields, *row))
            .map(|row| row as u32);
        let kept = kept.collect();
        self.kept(kept)
    }

    /// Removes rows that cannot be among the best, if only these are requested.
    fn best(self, output: &Output) -> Self {
        let Output::Rows {
            best: Some(best), ..
        } = output
        else {
            return self;
        };
        let column = self.fields.get(best.field);
        let kept = column.and_then(|column| best::places(&self.series, &self.times, column, *best));
        match kept {
            Some(kept) if kept.len() < self.times.len() => self.kept(kept),
            _ => self,
        }
    }

    fn kept(self, kept: Vec<u32>) -> Self {
        let fields = &self.fields;
        let indices = UInt32Array::from(kept.clone());
        let kept_of = |column: &ArrayRef| {
            // `take` fails only for invalid indices, and these are from the same column.
            take(column, &indices, None).unwrap_or_else(|_| column.clone())
        };
        Self {
            series: kept.iter().map(|row| self.series[*row as usize]).collect(),
            times: kept.iter().map(|row| self.times[*row as usize]).collect(),
            fields: fields.iter().map(kept_of).collect(),
        }
    }
}

/// Fails if a query exceeds its memory limit.
pub fn check_memory(bytes: usize, context: &QueryContext) -> Result<(), QueryError> {
    if bytes > context.memory_bytes_max {
        return Err(QueryError::Memory {
            limit_bytes: context.memory_bytes_max,
        });
    }
    Ok(())
}

impl Ranks {
    fn of(read: &[UnitRows], view: &ReadView, scan: &Scan, tags: &[String]) -> Self {
        let texts = scan.output.texts_in_front();
        let (first, texts) = match tags_in_front(&scan.output, &texts) {
            Some(tags) => (tags, Vec::new()),
            None => (Vec::new(), texts),
        };
        let stretches = read
            .iter()
            .flat_map(|rows| rows.series.chunk_by(|a, b| a == b));
        let mut series: Vec<SeriesId> = stretches.map(|stretch| stretch[0]).collect();
        series.sort_unstable();
        series.dedup();
        let of = |all: &SeriesIndex| Self::of_series(all, series, &first, tags);
        let (tags, of) = view.table.with_series(of);
        Self { tags, of, texts }
    }

    /// The values of some tags by rank, and the ranks of some series. Series are ordered by the values of
    /// `leading_tags`, then by their keys.
    fn of_series(
        all: &SeriesIndex,
        series: Vec<SeriesId>,
        first: &[&String],
        tags: &[String],
    ) -> (Vec<ArrayRef>, HashMap<SeriesId, u32>) {
        let values = |id: SeriesId| first.iter().map(|tag| all.tag(id, tag)).collect();
        let mut order: Vec<(Vec<Cow<'_, str>>, SeriesId)> =
            series.into_iter().map(|id| (values(id), id)).collect();
        order.sort_unstable_by(|(a_tags, a), (b_tags, b)| {
            let keys = || all.key(*a).cmp(all.key(*b));
            a_tags.cmp(b_tags).then_with(keys)
        });
        let values_of = |tag: &String| {
            let values = order.iter().map(|(_, id)| all.tag(*id, tag));
            Arc::new(StringArray::from_iter_values(values)) as ArrayRef
        };
        (
            tags.iter().map(values_of).collect(),
            order.iter().map(|(_, id)| *id).zip(0..).collect(),
        )
    }
}

/// The leading text columns if all of them are tags. In that case they determine the order of the series themselves.
fn tags_in_front<'a>(output: &'a Output, texts: &[usize]) -> Option<Vec<&'a String>> {
    let Output::Rows { fields, tags, .. } = output else {
        return None;
    };
    let tag = |at: &usize| tags.get(at.checked_sub(fields.len())?);
    texts.iter().map(tag).collect()
}

/// Compares rows with equal times by text columns. A missing value is the smallest.
fn compare_texts(a: &Place, b: &Place, read: &[UnitRows], ranks: &Ranks) -> Ordering {
    let text = |place: &Place, at: usize| {
        let fields = &read[place.unit as usize].fields;
        let (column, row) = match at.checked_sub(fields.len()) {
            None => (fields[at].as_string_opt::<i32>()?, place.row as usize),
            Some(tag) => (ranks.tags[tag].as_string_opt::<i32>()?, place.rank as usize),
        };
        column.is_valid(row).then(|| column.value(row))
    };
    ranks
        .texts
        .iter()
        .map(|at| text(a, *at).cmp(&text(b, *at)))
        .find(|ordering| ordering.is_ne())
        .unwrap_or(Ordering::Equal)
}

/// All rows that belong to a group, ordered by group and by the rank of their series.
fn places_by_series(read: &[UnitRows], groups: &Groups, ranks: &Ranks) -> Vec<Place> {
    let mut stretches = Vec::new();
    for (unit, rows) in (0_u32..).zip(read) {
        let mut from = 0;
        for stretch in rows.series.chunk_by(|a, b| a == b) {
            let (group, to) = (groups.of(stretch[0]), from + stretch.len() as u32);
            let rank = ranks.of.get(&stretch[0]).copied().unwrap_or_default();
            if group != NO_GROUP {
                stretches.push((group, rank, unit, from, to));
            }
            from = to;
        }
    }
    stretches.sort_unstable();
    let mut places = Vec::with_capacity(read.iter().map(|rows| rows.times.len()).sum());
    for (group, rank, unit, from, to) in stretches {
        let times = &read[unit as usize].times;
        places.extend((from..to).map(|row| Place {
            group,
            time: times[row as usize],
            rank,
            unit,
            row,
        }));
    }
    places
}

fn order_of(
    read: &[UnitRows],
    groups: &Groups,
    ranks: &Ranks,
    scan: &Scan,
    limit: Option<u64>,
) -> Vec<Place> {
    let mut places = places_by_series(read, groups, ranks);
    for group in places.chunk_by_mut(|a, b| a.group == b.group) {
        // The sort is stable, so equal times stay in the order of their series.
        group.sort_by_key(|place| place.time);
    }
    if !ranks.texts.is_empty() {
        let same = |a: &Place, b: &Place| (a.group, a.time) == (b.group, b.time);
        for ties in places.chunk_by_mut(same).filter(|ties| ties.len() > 1) {
            ties.sort_by(|a, b| compare_texts(a, b, read, ranks));
        }
    }
    if scan.descending {
        for group in places.chunk_by_mut(|a, b| a.group == b.group) {
            group.reverse();
        }
    }
    if let Some(limit) = limit {
        let mut count = 0;
        let mut last = NO_GROUP;
        places.retain(|place| {
            count = if place.group == last { count + 1 } else { 1 };
            last = place.group;
            count <= limit
        });
    }
    places
}

fn batch(
    places: &[Place],
    read: &[UnitRows],
    ranks: &Ranks,
    groups: &Groups,
    dimensions: usize,
) -> Result<RecordBatch, QueryError> {
    let mut arrays: Vec<ArrayRef> = Vec::new();
    for at in 0..dimensions {
        let values = places
            .iter()
            .map(|place| groups.values[place.group as usize][at].as_str());
        arrays.push(Arc::new(StringArray::from_iter_values(values)));
    }
    let times = places.iter().map(|place| place.time);
    arrays.push(Arc::new(Int64Array::from_iter_values(times)));
    let indices: Vec<(usize, usize)> = places
        .iter()
        .map(|place| (place.unit as usize, place.row as usize))
        .collect();
    let fields = read.first().map_or(0, |rows| rows.fields.len());
    for at in 0..fields {
        let sources: Vec<&dyn Array> = read.iter().map(|rows| rows.fields[at].as_ref()).collect();
        arrays.push(interleave(&sources, &indices).map_err(|error| arrow_error(&error))?);
    }
    let by_rank = UInt32Array::from_iter_values(places.iter().map(|place| place.rank));
    for tag in &ranks.tags {
        arrays.push(take(tag, &by_rank, None).map_err(|error| arrow_error(&error))?);
    }
    batch_of(arrays)
}
