//! Cached values are returned only for the column and the rows that they were read from.

use crate::common::{Point, Value, batch, open, visible_values, visible_values_between, write};

#[test]
fn cache_distinguishes_single_rows_of_different_columns() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |config| config.flush_rows = 1_000);
    let names: Vec<String> = (0..16).map(|field| format!("f{field:02}")).collect();
    for (hosts, times) in [(1, 8), (2, 3), (2, 4), (2, 7), (2, 16), (3, 8)] {
        let measurement = format!("m{hosts}_{times}");
        for (host, time) in (0..hosts).flat_map(|host| (0..times).map(move |time| (host, time))) {
            let values = (0..).map(|field| Value::Int(field * 1_000 + host * 100 + time));
            let fields: Vec<(&str, Value)> = names.iter().map(String::as_str).zip(values).collect();
            let point: Point<'_> = (&host.to_string(), time, &fields);
            write(&engine, batch(&measurement, &[point]));
        }
        let written = visible_values(&engine, &measurement);
        engine.flush().unwrap();
        let read =
            (0..times).flat_map(|time| visible_values_between(&engine, &measurement, time, time));
        assert_eq!(written, read.collect(), "{measurement}");
    }
}
