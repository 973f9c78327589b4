//! `option location` changes the functions that it changes in Flux, and no others.

use super::cells_in;
use crate::memory::MemoryStorage;

const EAST: &str = "Asia/Tokyo";
const WEST: &str = "America/New_York";

/// Now is Monday, 28 October 2024, at 02:00 in UTC: 11:00 in Tokyo, and 22:00 on Sunday in New York.
const PRELUDE: &str = r#"
option now = () => 2024-10-28T02:00:00Z
hours = from(bucket: "corpus") |> range(start: 2024-10-26T00:00:00Z)
time = (t) => array.from(rows: [{v: t}])
start = (range) => time(t: range.start)
first_time = (tables=<-) => tables |> limit(n: 1) |> duplicate(column: "_time", as: "v")
"#;

/// A stream, and its column `v` in UTC, in the east and in the west. Times lack the year, and zero minutes.
const CASES: &str = r#"
time(t: tasks.lastSuccess(orTime: -1d)) ; 10-27T02 ; 10-27T02 ; 10-27T02
time(t: tasks.lastSuccess(orTime: 2024-03-01T05:00:00Z)) ; 03-01T05 ; 03-01T05 ; 03-01T05
time(t: today()) ; 10-28T00 ; 10-27T15 ; 10-27T04
time(t: date.time(t: 0s)) ; 10-28T02 ; 10-28T11 ; 10-27T22
time(t: experimental.addDuration(d: 7d, to: now())) ; 11-04T02 ; 11-04T02 ; 11-04T03
time(t: experimental.subDuration(d: 1mo, from: 2024-03-30T20:00:00Z)) ; 02-29T20 ; 02-28T20 ; 02-29T21
start(range: boundaries.yesterday()) ; 10-27T00 ; 10-26T15 ; 10-26T04
start(range: boundaries.sunday()) ; 10-27T00 ; 10-26T15 ; 10-20T04
start(range: boundaries.monday()) ; 10-21T00 ; 10-20T15 ; 10-21T04
start(range: boundaries.tuesday()) ; 10-22T00 ; 10-21T15 ; 10-22T04
start(range: boundaries.wednesday()) ; 10-23T00 ; 10-22T15 ; 10-23T04
start(range: boundaries.thursday()) ; 10-24T00 ; 10-23T15 ; 10-24T04
start(range: boundaries.friday()) ; 10-25T00 ; 10-24T15 ; 10-25T04
start(range: boundaries.saturday()) ; 10-26T00 ; 10-25T15 ; 10-26T04
start(range: boundaries.week()) ; 10-28T00 ; 10-27T15 ; 10-21T04
start(range: boundaries.month(month_offset: 2)) ; 12-01T00 ; 11-30T15 ; 12-01T05
hours |> timedMovingAverage(every: 1d, period: 1d) |> first_time() ; 10-27T00 ; 10-26T15 ; 10-26T04
hours |> aggregate.rate(every: 1d) |> first_time() ; 10-27T00 ; 10-26T15 ; 10-26T04
hours |> tickscript.selectWindow(fn: sum, as: "s", every: 1d, defaultValue: 0.0) |> first_time() ; 10-27T00 ; 10-26T15 ; 10-26T04
hours |> experimental.window(every: 1d) |> count() |> group() |> sort(columns: ["_stop"]) |> rename(columns: {_stop: "_time"}) |> first_time() ; 10-27T00 ; 10-26T15 ; 10-26T04
hours |> truncateTimeColumn(unit: 1d) |> first_time() ; 10-26T00 ; 10-25T15 ; 10-25T04
hours |> hourSelection(start: 12, stop: 12) |> first_time() ; 10-26T12 ; 10-26T03 ; 10-26T16
hours |> sample.alignToNow() |> last() |> first_time() ; 10-28T02 ; 10-28T02 ; 10-28T02
hours |> experimental.alignTime(alignTo: now()) |> first_time() ; 10-28T02 ; 10-28T02 ; 10-28T02
query.fromRange(bucket: "corpus", start: -1d) |> first_time() ; 10-27T02 ; 10-27T02 ; 10-27T02
query.inBucket(bucket: "corpus", measurement: "m", start: -1d) |> last() |> first_time() ; 10-28T01 ; 10-28T01 ; 10-28T01
influxdb.cardinality(bucket: "corpus", start: -1h) |> rename(columns: {_value: "v"}) ; 1 ; 1 ; 1
schema.fieldKeys(bucket: "corpus", start: -1h) |> rename(columns: {_value: "v"}) ; f ; f ; f
hours |> monitor.deadman(t: tasks.lastSuccess(orTime: -2h)) |> rename(columns: {dead: "v"}) ; false ; false ; false
option monitor.write = (tables=<-) => tables hours |> tickscript.deadman(check: tickscript.defineCheck(id: "i", name: "n"), measurement: "m") |> first_time() ; 10-28T02 ; 10-28T02 ; 10-28T02
option monitor.log = (tables=<-) => tables hours |> monitor.notify(data: {k: "r"}, endpoint: (tables=<-) => tables |> set(key: "_sent", value: "true")) |> first_time() ; 10-28T02 ; 10-28T02 ; 10-28T02
sampledata.int() |> group() |> max(column: "_time") |> first_time() ; 2021-01-01T00:00:50Z ; 2021-01-01T00:00:50Z ; 2021-01-01T00:00:50Z
"#;

fn cells_in_zone(storage: &MemoryStorage, zone: &str, script: &str, names: &str) -> String {
    let script = format!("option location = timezone.location(name: {zone:?}) {script}");
    let cells = cells_in(storage, &script, names);
    cells.replace("2024-", "").replace(":00:00Z", "")
}

#[test]
fn location_shifts_calendars_and_windows_but_no_instant() {
    // A point each hour from 26 October, until after now.
    let points: Vec<_> = (0..60_i64)
        .map(|hour| format!("m f={hour} {}000000000", 1_729_900_800 + hour * 3600))
        .collect();
    let storage = MemoryStorage::with_points(&points.join("\n"));

    let mut failures = Vec::new();
    for case in CASES.trim().lines() {
        let (stream, expected) = case.split_once(" ; ").unwrap();
        let script = format!("{PRELUDE}{stream}");
        let actual = ["UTC", EAST, WEST].map(|zone| cells_in_zone(&storage, zone, &script, "v"));
        if actual.join(" ; ") != expected {
            failures.push(format!("{case}\n  gives {actual:?}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn skipped_midnight_moves_no_other_boundary() {
    // Beirut's clocks went from 00:00 to 01:00 on 31 March 2024, and Asunción's on 1 October 2023.
    #[rustfmt::skip]
    let cases = [
        ("Asia/Beirut", "2024-03-31", "yesterday()", "03-29T22,03-30T22"),
        ("Asia/Beirut", "2024-03-31", "week()", "03-24T22,03-31T21"),
        ("Asia/Beirut", "2024-04-02", "sunday()", "03-30T22,03-31T21"),
        ("America/Asuncion", "2023-10-10", "month()", "2023-10-01T04,2023-11-01T03"),
    ];
    for (zone, day, call, expected) in cases {
        let script =
            format!("option now = () => {day}T12:00:00Z array.from(rows: [boundaries.{call}])");
        let actual = cells_in_zone(&MemoryStorage::default(), zone, &script, "start,stop");
        assert_eq!(actual, expected, "{call} on {day}");
    }
}
