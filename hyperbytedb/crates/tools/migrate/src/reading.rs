//! Reads shards and selects the points to copy to the node.

use std::borrow::Cow;
use std::collections::HashSet;

use client::output::CommandError;
use points::{FieldColumn, Table, TimeSpan, Values};

use super::losses::{DataLoss, EXPIRED, LossSummary};
use super::open_shard::OpenShard;

/// The time bounds of the points to copy, in nanoseconds since 1970.
#[derive(Debug, Clone, Copy)]
pub struct CopyWindow {
    /// The selected time range, both ends inclusive.
    pub first: i64,
    pub last: i64,
    /// The retention cutoff on the node.
    pub retained_since: i64,
    /// The retention cutoff in InfluxDB.
    pub source_retained_since: i64,
    /// The loss reason for points between the two cutoffs.
    pub expiry_reason: &'static str,
    /// Points before this time are copied but not compared, because they may expire before they are verified.
    pub compared_since: i64,
}

impl CopyWindow {
    /// All points of a time range, whether or not they have expired.
    pub fn whole(time: TimeSpan) -> Self {
        Self {
            first: time.first,
            last: time.last,
            retained_since: i64::MIN,
            source_retained_since: i64::MIN,
            expiry_reason: EXPIRED,
            compared_since: time.first,
        }
    }
}

/// Reads shards and passes the points that the node should store to `on_table`. Returns the losses.
///
/// # Errors
/// When a server stops responding, or `on_table` fails.
pub fn read_shards(
    shards: Vec<OpenShard<'_>>,
    window: CopyWindow,
    on_table: &mut dyn FnMut(Table) -> Result<(), CommandError>,
) -> Result<LossSummary, CommandError> {
    let mut losses = LossSummary::default();
    for shard in shards {
        shard.read(&mut |result| {
            let table = result.map_err(|loss| losses.add(loss)).ok();
            let Some(table) = table.and_then(|table| filter_to_window(table, window, &mut losses))
            else {
                return Ok(());
            };
            split_into_writable(table, &mut losses)
                .into_iter()
                .try_for_each(&mut *on_table)
        })?;
    }
    Ok(losses)
}

/// The rows of a series between two times, both inclusive; `None` if there are none.
pub fn rows_between(table: &Table, first: i64, last: i64) -> Option<Cow<'_, Table>> {
    let start = table.times.partition_point(|time| *time < first);
    let end = table.times.partition_point(|time| *time <= last);
    match start..end {
        rows if rows.is_empty() => None,
        rows if rows.len() == table.rows() => Some(Cow::Borrowed(table)),
        rows => Some(Cow::Owned(table.slice(rows))),
    }
}

fn filter_to_window(table: Table, window: CopyWindow, losses: &mut LossSummary) -> Option<Table> {
    let rows_before = |limit: i64| {
        let limit = limit.clamp(window.first, window.last.saturating_add(1));
        table.times.partition_point(|time| *time < limit)
    };
    let expired = rows_before(window.retained_since.min(window.source_retained_since));
    for (count, reason) in [
        (expired - rows_before(window.first), EXPIRED),
        (
            rows_before(window.retained_since) - expired,
            window.expiry_reason,
        ),
    ] {
        if count > 0 {
            losses.add(DataLoss {
                count: count as u64,
                reason: reason.to_string(),
                location: table.measurement.clone(),
            });
        }
    }
    let first = window.first.max(window.retained_since);
    match rows_between(&table, first, window.last)? {
        Cow::Owned(rows) => Some(rows),
        Cow::Borrowed(_) => Some(table),
    }
}

/// Splits a table into parts that can each be sent as one write. This is needed if a field has several types, or if
/// non-finite numbers have to be dropped.
fn split_into_writable(mut table: Table, losses: &mut LossSummary) -> Vec<Table> {
    let mut has_gaps = false;
    for field in &mut table.fields {
        let dropped = drop_non_finite(field);
        if dropped > 0 {
            has_gaps = true;
            losses.add(DataLoss {
                count: dropped,
                reason: "infinite numbers, which InfluxQL cannot express".to_string(),
                location: format!("{} {}", table.measurement, field.name),
            });
        }
    }

    let mut names = HashSet::new();
    let is_first: Vec<bool> = table
        .fields
        .iter()
        .map(|field| names.insert(field.name.as_str()))
        .collect();
    if !has_gaps && !is_first.contains(&false) {
        return vec![table];
    }

    let mut is_first = is_first.into_iter();
    let (first, second) = std::mem::take(&mut table.fields)
        .into_iter()
        .partition(|_| is_first.next().unwrap_or(true));
    let mut tables = Vec::new();
    for fields in [first, second] {
        table.fields = fields;
        tables.extend(rows_with_fields(&table));
    }

    // The recursion ends, because there are only five field types.
    if tables.iter().any(has_mixed_types) {
        tables
            .into_iter()
            .flat_map(|table| split_into_writable(table, losses))
            .collect()
    } else {
        tables
    }
}

fn has_mixed_types(table: &Table) -> bool {
    let mut names = HashSet::new();
    let mut fields = table.fields.iter();
    fields.any(|field| !names.insert(&field.name))
}

/// Marks non-finite numbers as absent. Returns their count.
fn drop_non_finite(field: &mut FieldColumn) -> u64 {
    let Values::Float(values) = &mut field.values else {
        return 0;
    };
    if values.iter().all(|value| value.is_finite()) {
        return 0;
    }
    let present = field
        .present
        .get_or_insert_with(|| vec![true; values.len()]);
    let mut dropped = 0;
    for (value, present) in values.iter_mut().zip(present) {
        if !value.is_finite() {
            dropped += u64::from(*present);
            *value = 0.0;
            *present = false;
        }
    }
    dropped
}

/// Splits a table into runs of consecutive rows that have at least one field value.
fn rows_with_fields(table: &Table) -> Vec<Table> {
    let has_field = |row: &usize| table.fields.iter().any(|field| field.is_present(*row));
    let rows: Vec<usize> = (0..table.rows()).filter(has_field).collect();
    let runs = rows.chunk_by(|a, b| a + 1 == *b);
    runs.map(|run| table.slice(run[0]..run[0] + run.len()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use points::TagSet;

    fn field(name: &str, values: Values, present: Option<Vec<bool>>) -> FieldColumn {
        FieldColumn {
            name: name.to_string(),
            values,
            present,
        }
    }

    fn table(fields: Vec<FieldColumn>) -> Table {
        Table {
            measurement: "m".to_string(),
            series: vec![TagSet::default()],
            series_indexes: vec![0; 4],
            times: vec![1, 2, 3, 4],
            fields,
        }
    }

    #[test]
    fn table_is_split_when_it_has_mixed_types_or_infinities() {
        let infinite = Values::Float(vec![1.0, f64::INFINITY, 3.0, 4.0]);
        let second = field(
            "f",
            Values::Integer(vec![0, 0, 7, 0]),
            Some(vec![false, false, true, false]),
        );
        let mut losses = LossSummary::default();
        let tables =
            split_into_writable(table(vec![field("f", infinite, None), second]), &mut losses);
        let rows: Vec<_> = tables.iter().map(|table| table.times.clone()).collect();
        assert_eq!(rows, [vec![1], vec![3, 4], vec![3]]);
        assert!(tables.iter().all(|table| table.fields.len() == 1));
        let counts: Vec<u64> = losses.0.values().map(|total| total.count).collect();
        assert_eq!(counts, [1]);
    }

    #[test]
    fn points_outside_window_are_not_copied() {
        let window = CopyWindow {
            first: 0,
            last: 3,
            retained_since: 2,
            source_retained_since: 2,
            expiry_reason: "",
            compared_since: 2,
        };
        let values = Values::Boolean(vec![true; 4]);
        let mut losses = LossSummary::default();
        let retained = filter_to_window(table(vec![field("b", values, None)]), window, &mut losses);
        assert_eq!(retained.unwrap().times, [2, 3]);
        assert_eq!(losses.0.values().next().unwrap().count, 1);
    }
}
