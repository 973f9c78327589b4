//! The order in which the windows of several series are merged, and the memory that it takes.

use std::collections::BTreeMap;

use super::cells_in;
use crate::memory::MemoryStorage;
use crate::random::Random;

const READ: &str = r#"from(bucket: "corpus") |> range(start: 0, stop: 1000)"#;

/// Random values by their second and host, and a storage with those. The hosts have gaps, and many equal values.
fn random_points(hosts: usize, seconds: usize) -> (BTreeMap<(usize, usize), usize>, MemoryStorage) {
    let mut random = Random::new();
    let mut points = BTreeMap::new();
    for _ in 0..hosts * seconds {
        points.insert(
            (random.below(seconds), random.below(hosts)),
            random.below(50),
        );
    }

    let lines: String = points
        .iter()
        .map(|((second, host), value)| format!("m,host={host:04} f={value}i {second}000000001\n"))
        .collect();
    (points, MemoryStorage::with_points(&lines))
}

fn joined_cells<'a>(points: impl IntoIterator<Item = (&'a (usize, usize), &'a usize)>) -> String {
    let rows: Vec<_> = points
        .into_iter()
        .map(|((_, host), value)| format!("{host:04},{value}"))
        .collect();
    rows.join(" ")
}

#[test]
fn windows_that_storage_does_not_compute_are_merged_by_time_in_little_memory() {
    let (points, mut storage) = random_points(20, 1000);
    storage.max_bytes = Some(300 * points.len());

    let script = format!("{READ} |> toInt() |> window(every: 1s) |> max() |> group()");
    assert_eq!(
        cells_in(&storage, &script, "host,_value"),
        joined_cells(&points)
    );
}

#[test]
fn windows_that_storage_computes_are_merged_by_series() {
    let (points, storage) = random_points(5, 20);
    let mut by_host: Vec<_> = points.iter().collect();
    by_host.sort_by_key(|((second, host), _)| (host, second));

    let script = format!("{READ} |> window(every: 1s) |> max() |> group()");
    assert_eq!(
        cells_in(&storage, &script, "host,_value"),
        joined_cells(by_host)
    );
}

#[test]
fn selector_of_merged_windows_follows_their_order_without_holding_them() {
    let (points, mut storage) = random_points(40, 1000);
    storage.max_bytes = Some(1 << 20);
    let first_lowest = points.iter().min_by_key(|(_, value)| **value);

    for (selector, wanted) in [
        ("limit(n: 70)", joined_cells(points.iter().take(70))),
        (
            "tail(n: 70)",
            joined_cells(points.iter().skip(points.len() - 70)),
        ),
        ("last()", joined_cells(points.last_key_value())),
        ("min()", joined_cells(first_lowest)),
    ] {
        let script = format!("{READ} |> window(every: 1s) |> group() |> {selector}");
        assert_eq!(
            cells_in(&storage, &script, "host,_value"),
            wanted,
            "{selector}"
        );
    }
}
