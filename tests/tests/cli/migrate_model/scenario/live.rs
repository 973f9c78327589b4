//! The `live` database, which the random changes do not touch. Clients of both servers write events to it, stamped with
//! the current time. On the old server, the database has a continuous query and a subscriber.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{SystemTime, UNIX_EPOCH};

use process_tests::wait;

use super::{Scenario, create_database};
use crate::migrate_model::change::{
    AUTOGEN, Change, Point, Policy, PolicyChange, Series, WriteRequest,
};
use crate::migrate_model::ledger::Ledger;
use crate::migrate_model::session::{Session, text};
use crate::migrate_model::state::Values;

const DATABASE: &str = "live";
const ROLLUP_POLICY: &str = "rollup";
const SECOND: i64 = 1_000_000_000;

fn now() -> i64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    since_epoch.as_nanos() as i64
}

pub fn current_second() -> i64 {
    now() / SECOND
}

pub fn wait_for_next_second() {
    let second = current_second();
    wait::until("the next second", || {
        (current_second() > second).then_some(())
    });
}

/// Removes the results of the continuous query, which no client wrote, and returns them.
pub fn take_rollups(values: &mut Values) -> Values {
    let all = std::mem::take(values).into_iter();
    let rollups;
    (rollups, *values) = all.partition(|(key, _)| key.policy == ROLLUP_POLICY);
    rollups
}

impl Scenario {
    pub fn create_live_database(&mut self) {
        self.apply_old(create_database(DATABASE));
        self.apply_old(Change::Policy {
            database: DATABASE.to_string(),
            name: ROLLUP_POLICY.to_string(),
            change: PolicyChange::Create(Policy::AUTOGEN),
        });
        let statements = [
            format!(
                "CREATE CONTINUOUS QUERY sums ON {DATABASE} BEGIN SELECT sum(i) \
                 INTO {DATABASE}.{ROLLUP_POLICY}.sums FROM events GROUP BY time(1s) END"
            ),
            format!(
                "CREATE SUBSCRIPTION audit ON {DATABASE}.{AUTOGEN} DESTINATIONS ALL '{}'",
                self.subscriber.url()
            ),
        ];
        for statement in statements {
            self.old().query("", &statement);
        }
        let event = self.event();
        self.apply_old(Change::Write(event));
    }

    fn event(&mut self) -> WriteRequest {
        let point = Point {
            series: Series {
                measurement: "events".to_string(),
                host: "a".to_string(),
                rack: String::new(),
            },
            fields: vec![("i".to_string(), self.generator.value("i"))],
            time: now(),
        };
        WriteRequest {
            database: DATABASE.to_string(),
            policy: AUTOGEN.to_string(),
            points: vec![point],
        }
    }

    pub fn write_old_event(&mut self) {
        let event = self.event();
        if !self.overlap_times.is_empty() {
            self.overlap_times.push(event.points[0].time);
        }
        self.apply_old(Change::Write(event));
    }

    /// Writes an event to a node and waits until the subscriber receives it. The wait is needed because a node keeps
    /// undelivered points only in memory, and the next step may kill it.
    pub fn write_new_event(&mut self) {
        self.any_node();
        self.target.schema();
        let event = self.event();
        let line = event.points[0].to_string();
        self.overlap_times.push(event.points[0].time);
        self.apply_new(Change::Write(event));
        wait::until(&format!("the delivery of {line}"), || {
            (self.subscriber.lines_from_nodes().contains(&line)).then_some(())
        });
    }

    /// Checks that the nodes delivered exactly what clients wrote to them: no migrated points and no shadow copies.
    pub fn check_subscriber(&self) {
        let written = self.new_changes.iter().flat_map(|change| match change {
            Change::Write(write) if write.database == DATABASE => write.lines(),
            _ => Vec::new(),
        });
        let delivered: BTreeSet<String> = self.subscriber.lines_from_nodes().into_iter().collect();
        assert_eq!(delivered, written.collect(), "delivered, and written");
    }

    /// Checks the continuous query's sum for each second in which an event was written since clients moved. Returns
    /// one line for each wrong sum.
    pub fn rollup_differences(&self, ledger: &Ledger, rollups: &Values) -> Vec<String> {
        let by_second = |values: &Values| {
            let mut sums = BTreeMap::<i64, i64>::new();
            for (key, value) in values.iter().filter(|(key, _)| key.database == DATABASE) {
                *sums.entry(key.time / SECOND).or_default() += value.as_i64().unwrap();
            }
            sums
        };
        let (expected, actual) = (by_second(&ledger.values), by_second(rollups));
        let seconds: BTreeSet<i64> = self
            .overlap_times
            .iter()
            .map(|time| time / SECOND)
            .collect();
        let sums = (seconds.iter()).map(|second| (second, expected[second], actual.get(second)));
        sums.filter(|(_, expected, actual)| Some(expected) != *actual)
            .map(|(second, expected, actual)| {
                format!("sum of second {second}: expected {expected}, found {actual:?}")
            })
            .collect()
    }
}

/// Checks that the node has the old server's continuous query and subscription, but no shadow subscriptions. Returns
/// one line for each difference.
pub fn service_differences(session: Session) -> Vec<String> {
    let services = [
        ("SHOW CONTINUOUS QUERIES", 0, "sums"),
        ("SHOW SUBSCRIPTIONS", 1, "audit"),
    ];
    let mut differences = Vec::new();
    for (statement, column, expected) in services {
        let rows = session.rows(statement);
        let names: Vec<String> = rows.iter().map(|row| text(&row[column])).collect();
        if names != [expected] {
            differences.push(format!("{statement}: expected {expected}, found {names:?}"));
        }
    }
    differences
}
