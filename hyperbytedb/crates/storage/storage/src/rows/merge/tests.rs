use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arrow_array::{Int64Array, StringArray};
use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::rows::values::ColumnValues;

/// A row's series, time and version, and each value with its version.
type Point = (SeriesId, i64, Version, Vec<(ColumnId, String, Version)>);

fn points(rows: &Rows) -> Vec<Point> {
    let point = |row: usize| {
        let present = rows.columns.iter().filter(|it| it.values.is_valid(row));
        let values = present.map(|column| {
            let value = column.values.slice(row..row + 1).to_array();
            let text = match value.as_string_opt::<i32>() {
                Some(texts) => texts.value(0).to_owned(),
                None => format!("{:03}", value.as_primitive::<Int64Type>().value(0)),
            };
            (column.id, text, rows.value_version(column, row))
        });
        let version = rows.version(row);
        (rows.series[row], rows.times[row], version, values.collect())
    };
    (0..rows.len()).map(point).collect()
}

/// Each value with its version, by series, time and column.
fn values(
    rows: &Rows,
) -> impl Iterator<Item = ((SeriesId, i64, ColumnId), (Version, String))> + use<> {
    points(rows)
        .into_iter()
        .flat_map(|(series, time, _, values)| {
            values
                .into_iter()
                .map(move |(id, text, version)| ((series, time, id), (version, text)))
        })
}

fn column_ids(rows: &Rows) -> BTreeSet<ColumnId> {
    rows.columns.iter().map(|column| column.id).collect()
}

fn to_sparse(column: &Column) -> Column {
    let rows = column.values.present_rows().into_owned();
    let versions =
        |versions: &Vec<Version>| rows.iter().map(|row| versions[*row as usize]).collect();

    Column {
        id: column.id,
        value_versions: column.value_versions.as_ref().map(versions),
        values: ColumnValues::sparse(column.values.present_values(), rows, column.values.len()),
    }
}

/// Stretches of regular rows, which may repeat or interleave, also within one source.
fn source() -> impl Strategy<Value = Rows> {
    let length = prop_oneof![1..4_i64, 60..400_i64, 200..400_i64];
    let stretch = (0..3_u32, 0..1_500_i64, 1..3_i64, length);
    let traits = (
        0..4_u64,
        any::<bool>(),
        prop_oneof![1..4_usize, 9..90_usize],
        0..6_u8,
    );
    let parts = (vec(stretch, 1..5), traits, 0..50_i64, any::<bool>());
    parts.prop_map(|(stretches, traits, offset, is_sparse)| {
        let (version, has_row_versions, number_step, kind) = traits;
        let keys = stretches.iter().flat_map(|(series, start, step, length)| {
            (0..*length).map(move |index| (*series, start + index * step))
        });
        let (series, times): (Vec<_>, Vec<_>) = keys.unzip();
        let rows = 0..times.len();

        let numbers = rows
            .clone()
            .map(|row| (row % number_step == 0).then_some(offset + row as i64 % 7));
        let texts = rows
            .clone()
            .map(|row| (kind == 0 || row % (5 * number_step) == 0).then(|| format!("t{offset}")));
        let old_versions = rows.clone().map(|row| Version(u64::from(row % 3 == 0)));
        let mut columns = vec![Column {
            id: 0,
            values: (Arc::new(numbers.collect::<Int64Array>()) as ArrayRef).into(),
            value_versions: (kind == 1 && version > 1).then(|| old_versions.collect()),
        }];
        if kind < 4 {
            columns.push(Column {
                id: 1,
                values: (Arc::new(texts.collect::<StringArray>()) as ArrayRef).into(),
                value_versions: None,
            });
        }

        if is_sparse {
            columns = columns.iter().map(to_sparse).collect();
        }

        let versions = if has_row_versions {
            Versions::PerRow(rows.map(|row| Version(version + row as u64 % 2)).collect())
        } else {
            Versions::Uniform(Version(version))
        };
        Rows {
            series,
            times,
            versions,
            columns,
        }
    })
}

/// Hides the old rows of series 1 in a time range.
struct Delete(TimeSpan);

impl TombstoneFilter for Delete {
    fn find_hidden(&self, rows: &Rows) -> Hidden {
        Hidden::test_each(rows, |_, series, time, version| {
            series == 1 && self.0.contains(time) && version < Version(3)
        })
    }

    fn may_hide(&self) -> bool {
        true
    }
}

proptest! {
    #[test]
    fn copying_stretches_gives_the_rows_and_versions_of_merging_each_row(
        sources in vec(source(), 1..4),
        deleted in (0..3_000_i64, 0..500_i64),
        time in prop_oneof![Just((i64::MIN, i64::MAX)), (0..500_i64, 1_000..2_000_i64)],
        columns in prop::sample::select(vec![None, Some(&[0][..]), Some(&[1][..])]),
        ranks in prop::option::of(Just([2, 0, 1])),
        keep_empty_rows in any::<bool>(),
    ) {
        let sources: Vec<&Rows> = sources.iter().collect();
        let options = MergeOptions {
            ranks: ranks.as_ref().map(|ranks| &ranks[..]),
            columns,
            time: time.into(),
            tombstones: &Delete(TimeSpan::new(deleted.0, deleted.0 + deleted.1)),
            keep_empty_rows,
        };
        let hidden: Vec<Hidden> = sources.iter().map(|rows| options.tombstones.find_hidden(rows)).collect();
        let all = visible_rows(&sources, &hidden);
        let expected = merge_rows(&sources, &hidden, &all, &options).unwrap();

        let merged = merge(&sources, &options).unwrap();
        prop_assert_eq!(points(&merged), points(&expected));
        prop_assert_eq!(column_ids(&merged), column_ids(&expected));
    }

    #[test]
    fn merge_of_dense_and_sparse_columns_gives_the_values_of_a_model(
        mut sources in vec(source(), 1..4),
        deleted in (0..3_000_i64, 0..500_i64),
    ) {
        // The parts of one write have no version yet, and are never merged with rows that have one.
        let is_one_write = sources[0].versions == Versions::Uniform(Version::ZERO);
        sources.retain(|rows| {
            let (low, high) = rows.version_bounds();
            if is_one_write { high == Version::ZERO } else { low > Version::ZERO }
        });

        let deleted = TimeSpan::new(deleted.0, deleted.0 + deleted.1);
        let mut expected = BTreeMap::new();
        for (key, (version, text)) in sources.iter().flat_map(values) {
            let is_deleted = key.0 == 1 && deleted.contains(key.1) && version < Version(3);
            let value = (version, text);
            let wins = |best: &(Version, String)| *best < value || (best.0, version) == (Version::ZERO, Version::ZERO);
            if !is_deleted && expected.get(&key).is_none_or(wins) {
                expected.insert(key, value);
            }
        }

        let sources: Vec<&Rows> = sources.iter().collect();
        let options = MergeOptions { tombstones: &Delete(deleted), ..MergeOptions::default() };
        let merged = merge(&sources, &options).unwrap();
        prop_assert!(merged.is_sorted());
        prop_assert_eq!(values(&merged).collect::<BTreeMap<_, _>>(), expected);
    }

    #[test]
    fn rows_taken_from_dense_and_sparse_columns_are_those_of_the_source(
        rows in source(),
        bounds in vec(0.0..1.0_f64, 0..8),
        is_reversed in any::<bool>(),
    ) {
        let mut bounds: Vec<usize> = bounds.iter().map(|at| (at * rows.len() as f64) as usize).collect();
        bounds.sort_unstable();
        let mut ranges: Vec<_> = bounds.as_chunks().0.iter().map(|[start, end]| *start..*end).collect();
        ranges.retain(|range| !range.is_empty());
        if is_reversed {
            ranges.reverse();
        }

        let all = points(&rows);
        let expected: Vec<Point> = ranges.iter().flat_map(|range| all[range.clone()].to_vec()).collect();
        prop_assert_eq!(points(&rows.take_unsorted_ranges(&ranges).unwrap()), expected);
    }
}

#[test]
fn one_repeated_point_leaves_nearly_all_rows_to_be_copied() {
    let rows = |times: Vec<i64>| Rows {
        series: vec![0; times.len()],
        versions: Versions::Uniform(Version(1)),
        columns: vec![Column {
            id: 0,
            values: (Arc::new(Int64Array::from(times.clone())) as ArrayRef).into(),
            value_versions: None,
        }],
        times,
    };
    let month = rows((0..10_000).collect());
    let correction = rows(vec![300, 20_000]);
    let sources = [&month, &correction];
    let hidden = [Hidden::default(), Hidden::default()];

    let stretches = Stretches::find(&sources, &hidden, &MergeOptions::default()).unwrap();
    let contested: usize = stretches.contested.iter().map(|it| it.rows.len()).sum();
    assert!((2..=100).contains(&contested), "{contested}");
}

/// Columns of different types make Arrow fail as too much text does, without the memory.
#[test]
fn merge_that_arrow_cannot_do_fails_instead_of_dropping_the_column() {
    let rows = |first_time: i64, values: ArrayRef| Rows {
        series: vec![0; values.len()],
        times: (first_time..).take(values.len()).collect(),
        versions: Versions::Uniform(Version(1 + first_time as u64)),
        columns: vec![Column {
            id: 0,
            values: values.into(),
            value_versions: None,
        }],
    };

    // The rows are copied in stretches, gathered one by one, and picked among duplicates.
    for (count, second_start) in [(100, 100), (2, 2), (2, 1)] {
        let numbers = rows(0, Arc::new(Int64Array::from(vec![1; count])));
        let texts = rows(second_start, Arc::new(StringArray::from(vec!["x"; count])));
        assert!(merge(&[&numbers, &texts], &MergeOptions::default()).is_err());
    }
}
