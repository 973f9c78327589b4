use super::*;
use arrow_array::{ArrayRef, Int64Array};
use std::sync::Arc;

fn rows() -> Rows {
    let values = Int64Array::from(vec![None, None, Some(3), Some(4), None]);
    Rows {
        series: vec![1, 1, 1, 2, 2],
        times: vec![10, 20, 30, 10, 20],
        versions: Versions::PerRow((1..=5).map(Version).collect()),
        columns: vec![Column {
            id: 7,
            values: (Arc::new(values) as ArrayRef).into(),
            value_versions: Some(vec![Version::ZERO; 5]),
        }],
    }
}

/// `take_ranges` returns the same as `take` for the same rows.
#[test]
fn taking_rows_by_range_equals_taking_them_by_index() {
    let rows = rows();
    for bounds in [&[][..], &[(1, 4)], &[(0, 2)], &[(0, 1), (2, 5)]] {
        let ranges: Vec<Range<usize>> = bounds.iter().map(|(from, to)| *from..*to).collect();
        let indices: Vec<u32> = ranges
            .iter()
            .cloned()
            .flatten()
            .map(|row| row as u32)
            .collect();
        let (by_ranges, by_indices) = (
            rows.take_ranges(&ranges, Some(&[7])).unwrap(),
            rows.take(&indices, Some(&[7])).unwrap(),
        );
        assert_eq!(
            (&by_ranges.series, &by_ranges.times),
            (&by_indices.series, &by_indices.times)
        );
        assert_eq!(by_ranges.versions, by_indices.versions);
        let values = |rows: &Rows| rows.column(7).map(|column| column.values.to_array());
        if !indices.is_empty() {
            assert_eq!(values(&by_ranges), values(&by_indices), "{ranges:?}");
        }
    }
}

#[test]
fn by_series_yields_one_range_per_series() {
    for lengths in [vec![], vec![1], vec![1, 2, 1], vec![7, 64, 1, 100]] {
        let series = lengths.iter().enumerate();
        let series: Vec<SeriesId> = series
            .flat_map(|(id, length)| std::iter::repeat_n(9 - id as SeriesId, *length))
            .collect();
        let rows = Rows {
            times: vec![0; series.len()],
            series: series.clone(),
            versions: Versions::Uniform(Version(1)),
            columns: Vec::new(),
        };
        let expected = series
            .chunk_by(|a, b| a == b)
            .map(|part| (part[0], part.len()));
        let actual = rows.by_series().map(|(id, rows)| (id, rows.len()));
        assert!(actual.eq(expected), "{lengths:?}");
    }
}

#[test]
fn push_range_joins_adjacent_ranges() {
    let mut ranges = Vec::new();
    for range in [0..2, 2..2, 2..3, 5..6] {
        push_range(&mut ranges, range);
    }
    assert_eq!(ranges, [0..3, 5..6]);
}
