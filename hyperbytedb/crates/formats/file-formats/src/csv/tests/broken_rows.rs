//! Tests that a broken row is rejected, and costs no other row.

use super::*;

const ROWS: usize = 4;

/// A file with an empty last column, in which `broken` replaces the values of one row.
fn file_with(broken: Option<(usize, &str)>, header_end: &str, row_end: &str) -> String {
    let rows = (0..ROWS).map(|row| {
        let values = broken
            .filter(|(index, _)| *index == row)
            .map_or("1,2", |(_, values)| values);
        format!("2026-01-31 12:0{row},{values},{row_end}\n")
    });
    format!("time,a,b,spare{header_end}\n{}", rows.collect::<String>())
}

/// Asserts that exactly one row is rejected, and that the others are stored as they are.
#[track_caller]
fn assert_one_row_is_lost(text: &str, row: usize, reason: &str) {
    let result = import(text, &options(""));
    let others = (0..ROWS).filter(|other| *other != row);
    let expected = others.map(|other| format!("m a=1,b=2 {}\n", NOON + other as i64 * 60 * SECOND));
    assert_eq!(result.lines, expected.collect::<String>(), "{text:?}");
    assert_eq!(result.rejected.len(), 1, "{text:?}: {result:?}");
    let start = format!("{}: {reason}", row + 2);
    assert!(
        result.rejected[0].starts_with(&start),
        "{text:?}: {result:?}"
    );
}

#[test]
fn row_with_a_cell_too_many_is_rejected_although_its_last_cell_is_empty() {
    for (header_end, row_end) in [("", ""), ("", ","), (",", ",")] {
        let intact = file_with(None, header_end, row_end);
        assert_eq!(import_lines(&intact, &options("")).lines().count(), ROWS);
        for row in 0..ROWS {
            for values in ["1,5,2", "1,text,2"] {
                let text = file_with(Some((row, values)), header_end, row_end);
                assert_one_row_is_lost(&text, row, "the row has");
            }
        }
    }
}

#[test]
fn concatenated_files_may_differ_in_their_trailing_delimiters() {
    let second = file_with(None, "", "").replace("12:", "13:");
    let text = file_with(None, "", ",") + &second;
    assert_eq!(import_lines(&text, &options("")).lines().count(), 2 * ROWS);
}

#[test]
fn zero_bytes_cost_only_their_own_row() {
    for row in 0..ROWS {
        for values in ["1\0\0\0,2", "1,2\0", "1,\"2\0\0\0"] {
            let text = file_with(Some((row, values)), "", "");
            assert_one_row_is_lost(&text, row, "the row has zero bytes");
        }
        let time = format!("2026-01-31 12:0{row}");
        let text = file_with(None, "", "").replace(&time, &format!("\0\0\0{time}"));
        assert_one_row_is_lost(&text, row, "the row has zero bytes");
    }
}

#[test]
fn header_after_zero_bytes_applies() {
    let text = "\0\0time,a\n2026-01-31 12:00,1\n\0\0\0b,time\n2,2026-01-31 13:00\n";
    let expected = format!("m a=1 {NOON}\nm b=2 {}\n", NOON + HOUR);
    assert_eq!(import_lines(text, &options("")), expected);
}
