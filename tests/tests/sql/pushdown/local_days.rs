//! The dates of a time zone get partial aggregates only if its days begin on the hour and the cells have several points.
//! They are then the same as from rows.

use process_tests::Sandbox;

use super::shortcuts::{pushdown, result};
use crate::random::{DAY, HOUR, MINUTE, SECOND};
use crate::request::start_with_database;

/// Midnights in UTC, in seconds, near which the rules of the zones below are irregular.
const IRREGULAR_DAYS: [i64; 8] = [
    // The start of the range in which times are rounded regularly, and its end.
    0,
    4_291_747_200,
    // Samoa skips 2011-12-30.
    1_325_203_200,
    // São Paulo skips midnight on 2017-10-15, and repeats the hour before it on 2018-02-18.
    1_508_025_600,
    1_518_912_000,
    // Europe changes its clocks on 2021-03-28 and 2021-10-31.
    1_616_889_600,
    1_635_638_400,
    // Havana repeats the hour after midnight on 2021-11-07.
    1_636_243_200,
];

/// Each with whether all its days begin on the hour.
const ZONES: [(&str, bool); 7] = [
    ("Europe/Oslo", true),
    ("America/Sao_Paulo", true),
    ("America/Havana", true),
    ("Pacific/Apia", true),
    ("Asia/Kolkata", false),
    ("Australia/Lord_Howe", false),
    // Its offset was 44.5 minutes until 1972.
    ("Africa/Monrovia", false),
];

#[test]
fn sums_of_local_days_are_the_same_without_pushdown_across_clock_changes() {
    // In one file for all these years, the points would seem too sparse for cells.
    let sandbox = Sandbox::new().with("compaction", "enabled", "false");
    let (node, sql) = start_with_database(&sandbox);
    for midnight in IRREGULAR_DAYS.map(|seconds| seconds * SECOND) {
        let mut lines = String::new();
        for time in (midnight - 2 * DAY..midnight + 2 * DAY).step_by(15 * MINUTE as usize) {
            lines += &format!("m v={} {}\nm v=1 {time}\n", time % 997, time - 1);
        }
        sql.write(&lines);
        node.client().flush();
    }

    for (zone, is_hourly) in ZONES {
        for (bucket, is_pushed) in [
            ("toStartOfDay(time, $Z)", is_hourly),
            ("toDate(time, $Z)", is_hourly),
            ("date_trunc('month', time, $Z)", is_hourly),
            ("toStartOfInterval(time, INTERVAL 1 DAY, $Z)", is_hourly),
            ("toStartOfDay(toStartOfFifteenMinutes(time), $Z)", true),
            ("toStartOfInterval(time, INTERVAL 6 HOUR, $Z)", false),
        ] {
            let bucket = bucket.replace("$Z", &format!("'{zone}'"));
            let statement = format!("SELECT {bucket} AS t, sum(v), count() FROM m GROUP BY t");
            let pushed = sql.send(&statement);
            let plain = sql.with("pushdown", "false").send(&statement);
            assert_eq!(pushed.status, 200, "{statement}: {}", pushed.text());
            assert_eq!(result(&pushed), result(&plain), "{statement}");
            assert_eq!(pushdown(&pushed), is_pushed, "{statement}");
        }
    }
}

#[test]
fn local_days_get_rows_if_each_group_has_few_points_in_an_hour() {
    let sandbox = Sandbox::new();
    let (node, sql) = start_with_database(&sandbox);
    let mut lines = String::new();
    for (name, step) in [("sparse", HOUR), ("dense", 6 * MINUTE)] {
        for time in (0..DAY).step_by(step as usize) {
            for host in 0..100 {
                lines += &format!(
                    "{name},host=h{host},region=r{0},city=c{0},site=s{1} v={host} {time}\n",
                    host % 2,
                    host % 10
                );
            }
        }
    }
    sql.write(&lines);

    for is_flushed in [false, true] {
        if is_flushed {
            node.client().flush();
        }

        for (source, key, is_pushed) in [
            ("sparse", "host", false),
            ("sparse", "'all'", false),
            ("sparse", "region", true),
            ("sparse", "(region, city, site)", true),
            ("sparse WHERE host = 'h1'", "host", true),
            ("dense", "host", true),
            ("dense", "'all'", true),
        ] {
            let statement = format!(
                "SELECT toStartOfDay(time, 'Europe/Oslo') AS t, {key} AS k, avg(v) FROM {source} GROUP BY t, k"
            );
            let pushed = sql.send(&statement);
            let plain = sql.with("pushdown", "false").send(&statement);
            assert_eq!(pushed.status, 200, "{statement}: {}", pushed.text());
            assert_eq!(result(&pushed), result(&plain), "{statement}");
            assert_eq!(pushdown(&pushed), is_pushed, "{statement}");
        }
    }
}
