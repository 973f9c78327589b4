//! An export that runs while the node's clock is far ahead keeps all points, and follows the node again afterwards.

use process_tests::clock::FakeClock;
use process_tests::{Node, Sandbox, wait};
use serde_json::json;

use super::copy::{DAY_US, ExportedNode, now_us};
use super::iceberg::fixture::IcebergFixture;

const HOUR_US: i64 = DAY_US / 24;

/// Times on two days, of which the wrong clock hides the first, and half of the second.
struct Times {
    hidden_day: i64,
    morning: i64,
    evening: i64,
    /// The jump that puts the cutoff of a policy of 30 days between `morning` and `evening`.
    jump_seconds: i64,
}

impl Times {
    fn new() -> Self {
        let day = (now_us() / DAY_US - 3) * DAY_US;
        Self {
            hidden_day: day - DAY_US,
            morning: day + HOUR_US,
            evening: day + 23 * HOUR_US,
            jump_seconds: (day + 12 * HOUR_US + 30 * DAY_US - now_us()) / 1_000_000,
        }
    }

    /// `export` updates the export, and asserts that it has the values at these times.
    fn check(&self, node: &Node, clock: &FakeClock, export: impl Fn(&[i64])) {
        let all = [
            self.hidden_day,
            self.hidden_day + 1,
            self.morning,
            self.evening,
        ];
        let delete = |time: i64| {
            node.client()
                .query("db", &format!("DELETE FROM m WHERE time = {time}000"))
        };
        let set_clock = |seconds, visible_count| {
            clock.set(seconds);
            wait::eventually(|| {
                assert_eq!(
                    node.client().rows("db", "SELECT v FROM m").len(),
                    visible_count
                );
            });
        };

        node.client()
            .run("ALTER RETENTION POLICY autogen ON db DURATION 30d");
        for time in all {
            node.client().write("db", &format!("m v=1 {time}000"));
        }
        export(&all);

        // The run with the wrong clock is the first to see this delete, and must keep the point.
        delete(self.morning);
        set_clock(self.jump_seconds, 1);
        export(&all);

        set_clock(0, 3);
        delete(self.hidden_day);
        export(&[self.hidden_day + 1, self.evening]);
    }
}

/// Without compactions, nothing but the export looks at the clock or changes the files.
fn quiet_sandbox() -> Sandbox {
    Sandbox::new().with("compaction", "enabled", "false")
}

fn rows(times: &[i64]) -> serde_json::Value {
    times
        .iter()
        .map(|time| json!({"time": time, "v": 1}))
        .collect()
}

#[test]
fn deletes_reach_a_parquet_export_after_the_clock_was_far_ahead() {
    let mut sandbox = quiet_sandbox();
    let clock = FakeClock::install(&mut sandbox);
    let fixture = ExportedNode::start_in(sandbox);

    Times::new().check(&fixture.node, &clock, |times| {
        fixture.export(&[]);
        fixture.assert_rows(&rows(times));
    });
}

#[test]
fn deletes_reach_an_iceberg_table_after_the_clock_was_far_ahead() {
    let mut sandbox = quiet_sandbox();
    let clock = FakeClock::install(&mut sandbox);
    let fixture = IcebergFixture::start_in(sandbox);

    Times::new().check(&fixture.node, &clock, |times| {
        fixture.export(&[]);
        fixture.table("m").assert_rows(&rows(times));
    });
}
