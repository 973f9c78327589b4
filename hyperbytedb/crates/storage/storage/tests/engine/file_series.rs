//! A cached footer finds its series without their keys. If it missed one, a delete would remove that from the index.

use std::collections::BTreeSet;

use storage::{Engine, SeriesPredicate, TimeSpan};
use test_support::random::{SeededRng, seeds};

use crate::common::{batch, delete, float, host_predicate, open, visible_values, write};

/// Enough for one series to be searched by its hash.
const HOSTS: usize = 100;

/// The host and the time of each point.
type Points = BTreeSet<(String, i64)>;

fn host(number: usize) -> String {
    format!("{}{number}", "x".repeat(number * 37 % 400))
}

fn write_file(engine: &Engine, points: &Points) {
    let fields = [("v", float(1.0))];
    let points: Vec<_> = points
        .iter()
        .map(|(host, time)| (host.as_str(), *time, &fields[..]))
        .collect();
    write(engine, batch("m", &points));
    engine.flush().unwrap();
}

fn assert_matches(engine: &Engine, model: &Points) {
    let points: Points = visible_values(engine, "m")
        .into_keys()
        .map(|(host, time, _)| (host, time))
        .collect();
    assert_eq!(&points, model);

    let hosts: BTreeSet<&String> = model.iter().map(|(host, _)| host).collect();
    assert_eq!(
        engine.status().content_stats.unwrap().series as usize,
        hosts.len()
    );
}

#[test]
fn index_keeps_exactly_the_series_with_points_across_deletes_returns_and_merges() {
    for seed in seeds(2) {
        eprintln!("TEST_SEED={seed}");
        let mut rng = SeededRng::new(seed);
        let directory = tempfile::tempdir().unwrap();
        let start = || open(directory.path(), |config| config.flush_rows = 1_000);
        let mut engine = start();
        let mut model: Points = (0..HOSTS)
            .flat_map(|number| [0, 1, 2].map(|time| (host(number), time)))
            .collect();
        write_file(&engine, &model);

        for _ in 0..50 {
            let host = host(rng.below(10));
            let time = rng.below(3) as i64;
            match rng.below(10) {
                0 => engine.compact(None).unwrap(),
                1 => {
                    drop(engine);
                    engine = start();
                }
                2 => {
                    delete(&engine, "m", &SeriesPredicate::All, TimeSpan::new(0, 0)).unwrap();
                    model.retain(|point| point.1 != 0);
                }
                3..=5 => {
                    let points = Points::from([(host, time)]);
                    write_file(&engine, &points);
                    model.extend(points);
                }
                _ => {
                    delete(&engine, "m", &host_predicate(&host), TimeSpan::new(0, time)).unwrap();
                    model.retain(|point| point.0 != host || point.1 > time);
                }
            }
            assert_matches(&engine, &model);
        }
    }
}
