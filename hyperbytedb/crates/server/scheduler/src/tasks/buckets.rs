//! The buckets of a task, as the dependency order sees them. Only a run reveals the measurements that a script uses, so
//! a whole bucket counts as one.
//!
//! The state of alerts counts as a second measurement of its bucket, which no alert reads. Alerts normally share that
//! bucket, and one whose receiver hangs must not hold up the others.

use flux::BucketRef;
use influxql::ast::{Measurement, MeasurementName};
use task_script::ScriptBuckets;

use crate::order::TableUsage;

const POINTS: &str = "";
const ALERT_STATE: &str = "alert";

#[derive(Default)]
pub struct TaskBuckets {
    reads: Vec<Measurement>,
    writes: Vec<Measurement>,
}

impl TaskBuckets {
    pub fn new(buckets: &ScriptBuckets, is_alert: bool) -> Self {
        let mut reads = Vec::new();
        for bucket in &buckets.sources {
            reads.push(as_measurement(bucket, POINTS));
            if !is_alert {
                reads.push(as_measurement(bucket, ALERT_STATE));
            }
        }

        let mut writes = Vec::new();
        for bucket in &buckets.writes {
            if buckets.targets.contains(bucket) {
                writes.push(as_measurement(bucket, POINTS));
            } else {
                writes.push(as_measurement(bucket, ALERT_STATE));
            }
        }
        Self { reads, writes }
    }

    pub fn usage(&self) -> TableUsage<'_> {
        TableUsage {
            reads: self.reads.iter().collect(),
            writes: self.writes.iter().collect(),
            patterns: &[],
        }
    }
}

fn as_measurement(bucket: &BucketRef, name: &str) -> Measurement {
    Measurement {
        database: Some(bucket.to_string()),
        retention_policy: None,
        name: MeasurementName::Name(name.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use task_script::TaskFeatures;

    use super::*;
    use crate::order::DependencyOrder;

    fn alert(bucket: &str, state: &str) -> String {
        format!(
            r#"import "hyperbytedb/alert"
            alert.silent(bucket: "{bucket}", measurement: "m", field: "v", atLeast: 1m, state: "{state}")"#
        )
    }

    fn copy(source: &str, target: &str) -> String {
        format!(r#"from(bucket: "{source}") |> range(start: -1h) |> to(bucket: "{target}")"#)
    }

    fn waits_for(reader: &str, writer: &str) -> bool {
        let tasks = [reader, writer].map(|script| {
            let buckets = ScriptBuckets::find(script, 0).unwrap();
            TaskBuckets::new(&buckets, TaskFeatures::find(script).alerts)
        });

        let mut order = DependencyOrder::new(&[tasks[0].usage(), tasks[1].usage()]);
        order.keeps_cycles = true;
        order.min_over_writers(&[None, Some(())])[0].is_some()
    }

    #[test]
    fn alert_waits_for_a_roll_up_of_its_source_but_for_no_alert_wherever_the_state_is() {
        for state in ["alerts", "d"] {
            assert!(waits_for(&alert("d", state), &copy("raw", "d")));
            assert!(!waits_for(&alert("d", state), &alert("d", state)));
            assert!(waits_for(&copy(state, "other"), &alert("d", state)));
        }
        assert!(!waits_for(&alert("d", "alerts"), &copy("raw", "alerts")));
    }
}
