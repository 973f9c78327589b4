//! A file keeps its digests across deletes, but only across those that leave its points alone.

use std::collections::BTreeSet;

use proptest::prelude::*;
use storage::{DigestQuery, Engine, HOUR_NS, TimeSpan};

use crate::anti_entropy::open_node;
use crate::common::{batch, delete, float, host_predicate, proptest_cases, table, write};

/// Enough for a file's digests to be stored.
const POINTS_PER_HOUR: i64 = 16;

/// The number of values that the digest of `m` covers.
pub fn digested_values(engine: &Engine) -> storage::Result<u64> {
    let query = DigestQuery {
        hours: (i64::MIN, i64::MAX),
        cell_hours: 0,
        excluded_hours: Vec::new(),
        below: None,
    };
    let cells = engine.digests(&table("m"), &query)?;
    Ok(cells.iter().map(|cell| cell.digest.values).sum())
}

#[derive(Debug, Clone)]
enum Step {
    /// Writes a file with an hour of each of these hosts.
    Write(Vec<(String, i64)>),
    /// Deletes a host up to an hour.
    Delete(String, i64),
    Compare,
    Compact,
    Restart,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        3 => prop::collection::vec(("[abc]", 0..4_i64), 1..4).prop_map(Step::Write),
        4 => ("[abcd]", 0..5_i64).prop_map(|(host, hour)| Step::Delete(host, hour)),
        4 => Just(Step::Compare),
        1 => Just(Step::Compact),
        1 => Just(Step::Restart),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(proptest_cases(24)))]

    #[test]
    fn digests_match_a_model_across_deletes_and_restarts(steps in prop::collection::vec(step(), 10..30)) {
        let directory = tempfile::tempdir().unwrap();
        let mut engine = open_node(directory.path(), 1);
        let mut model = BTreeSet::new();
        let fields = [("v", float(1.0))];

        for step in steps.into_iter().chain([Step::Compare]) {
            match step {
                Step::Write(hours) => {
                    for (host, hour) in &hours {
                        let points: Vec<_> = (0..POINTS_PER_HOUR)
                            .map(|row| (host.as_str(), hour * HOUR_NS + row, &fields[..]))
                            .collect();
                        write(&engine, batch("m", &points));
                    }
                    engine.flush().unwrap();
                    model.extend(hours);
                }
                Step::Delete(host, end_hour) => {
                    let time = TimeSpan::new(i64::MIN, end_hour * HOUR_NS - 1);
                    delete(&engine, "m", &host_predicate(&host), time).unwrap();
                    model.retain(|(other, hour)| *other != host || *hour >= end_hour);
                }
                Step::Compare => {
                    let expected = model.len() as u64 * POINTS_PER_HOUR as u64;
                    prop_assert_eq!(digested_values(&engine).unwrap(), expected);
                }
                Step::Compact => engine.compact(None).unwrap(),
                Step::Restart => {
                    drop(engine);
                    engine = open_node(directory.path(), 1);
                }
            }
        }
    }
}
