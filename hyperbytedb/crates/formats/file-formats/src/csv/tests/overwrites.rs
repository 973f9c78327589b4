//! Tests for rows that overwrite each other.

use std::collections::{HashMap, HashSet};

use proptest::prelude::*;

use super::*;

#[test]
fn conflict_message_mentions_the_likely_cause() {
    for (rows, cause) in [
        (
            "2026-01-31 12:00,1\n2026-01-31T13:00:00+01:00,2\n",
            "--tags",
        ),
        ("2026-01-31,1\n2026-01-31,2\n", "add it to --time"),
        ("2025-10-26 02:00,1\n2025-10-26 02:00,2\n", "--timezone"),
    ] {
        let result = import(&format!("time,v\n{rows}"), &options(""));
        let message = result.overwrites.conflicts.unwrap().to_string();
        assert!(
            message.contains("line 3 replaces line 2") && message.contains(cause),
            "{message}"
        );
    }
}

#[test]
fn finds_conflict_beyond_tracked_series_limit() {
    const ROWS: usize = 140_000;
    let rows: String = (0..2 * ROWS)
        .map(|row| {
            format!(
                "1769860800,{},{}\n",
                row % ROWS,
                u8::from(row == 2 * ROWS - 1)
            )
        })
        .collect();
    let overwrites = import(&format!("time,id,v\n{rows}"), &options("tags id")).overwrites;
    assert_eq!(overwrites.replacing_rows, ROWS as u64);
    assert_eq!(overwrites.conflicts.unwrap().rows, 1);
}

proptest! {
    #[test]
    fn overwrites_are_counted_as_in_the_reference_model(
        rows in prop::collection::vec((0..3_u8, 0..8_i64, any::<bool>(), [prop::option::of(0..2_u8), prop::option::of(0..2_u8)]), 0..30),
    ) {
        let mut text = "time,host,a,b\n2026-01-01,other,1,1\n".to_string();
        let (mut points, mut values) = (HashSet::new(), HashMap::new());
        let (mut replacing_rows, mut conflicting_rows) = (0, 0);
        for (host, hour, has_offset, cells) in rows {
            let time = if has_offset { format!("T{:02}:00:00+01:00", hour + 1) } else { format!(" {hour}:00") };
            let [a, b] = cells.map(|cell| cell.map(|value| value.to_string()).unwrap_or_default());
            text.push_str(&format!("2026-01-31{time},h{host},{a},{b}\n"));
            let (mut replaces, mut conflicts) = (false, false);
            for (field, value) in cells.iter().enumerate().filter_map(|(field, cell)| Some((field, (*cell)?))) {
                points.insert((host, hour));
                let previous = values.insert((host, hour, field), value);
                replaces |= previous.is_some();
                conflicts |= previous.is_some_and(|previous| previous != value);
            }
            replacing_rows += u64::from(replaces);
            conflicting_rows += u64::from(conflicts);
        }
        let ImportResult { counts, overwrites, .. } = import(&text, &options("tags host"));
        prop_assert_eq!(counts.converted_rows - overwrites.merged_rows, points.len() as u64 + 1);
        prop_assert_eq!(counts.values - overwrites.replaced_values, values.len() as u64 + 2);
        prop_assert_eq!(overwrites.replacing_rows, replacing_rows);
        prop_assert_eq!(overwrites.conflicts.map_or(0, |conflicts| conflicts.rows), conflicting_rows);
    }
}

#[test]
fn clock_change_is_blamed_only_if_the_hour_starts_again() {
    for (minutes, is_clock_change) in [
        ([0, 1, 0, 1], true),
        ([1, 0, 1, 0], true),
        ([0, 0, 1, 1], false),
        ([0, 0, 0, 1], false),
    ] {
        let rows = minutes.iter().enumerate();
        let rows: String = rows
            .map(|(value, minute)| format!("2026-11-01 01:0{minute},{value}\n"))
            .collect();
        let conflicts = import(&format!("time,v\n{rows}"), &options(""))
            .overwrites
            .conflicts;
        let message = conflicts.unwrap().to_string();
        assert_eq!(
            message.contains("--timezone"),
            is_clock_change,
            "{rows}{message}"
        );
    }
}
