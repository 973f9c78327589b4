//! Agents write late, in batches and across restarts. The model is the query over the raw points, and knows nothing of runs.

use process_tests::random::{SeededRng, seeds};

use super::{Site, TASK_SUMS};

const MINUTES: i64 = 60;
const MAX_DELAY_MINUTES: u64 = 30;

/// For each continuous query its target, its source, what it selects, and its intervals.
const QUERIES: [(&str, &str, &str, &str); 6] = [
    ("sums", "m", "sum(v)", "10m"),
    ("hours", "sums", "sum(v)", "1h"),
    ("changes", "m", "difference(sum(v))", "10m"),
    ("used", "m", "increase(v)", "10m"),
    ("peaks", "m", "top(v, 2)", "30m"),
    ("after_task", "by_task", "sum(v)", "30m"),
];

/// A reading of each of two meters in each minute, as the minute at which it arrives, its line, and its own minute.
fn readings(rng: &mut SeededRng) -> Vec<(i64, String, i64)> {
    let mut readings = Vec::new();
    for meter in ["a", "b"] {
        let mut value = 100;
        let mut flush_minute = 0;
        for minute in 0..MINUTES {
            if flush_minute <= minute {
                flush_minute = minute + rng.between(1, 15).cast_signed();
            }
            let delay = if rng.below(6) == 0 {
                rng.below_u64(MAX_DELAY_MINUTES)
            } else {
                0
            };

            value += rng.between(1, 9);
            let line = format!("m,meter={meter} v={value}");
            readings.push((flush_minute + delay.cast_signed(), line, minute));
        }
    }
    readings
}

fn play(seed: u64) {
    let mut rng = SeededRng::new(seed);
    let mut site = Site::start();
    for (target, source, select, interval) in QUERIES {
        site.create_query(
            target,
            &format!(
                "SELECT {select} AS v INTO {target} FROM {source} GROUP BY time({interval}), meter"
            ),
        );
    }
    site.create_task("m", "-10m", TASK_SUMS, "by_task");

    let mut unsent = readings(&mut rng);
    while !unsent.is_empty() {
        let minute = site.minute + rng.between(1, 12).cast_signed();
        site.pass(minute);

        let batch: Vec<_> = unsent
            .extract_if(.., |(arrival, ..)| *arrival <= minute)
            .collect();
        let points: Vec<_> = batch
            .iter()
            .map(|(_, line, minute)| (line.as_str(), *minute))
            .collect();
        if !points.is_empty() {
            site.write(&points);
        }
        if rng.below(5) == 0 {
            site.client().flush();
        }
        if rng.below(8) == 0 {
            site = site.restart_at(minute + rng.between(0, 20).cast_signed());
        }
    }

    let range = format!(
        "time >= {} AND time < {}",
        site.time_ns(0),
        site.time_ns(MINUTES)
    );
    for (target, _, select, interval) in QUERIES
        .into_iter()
        .chain([("by_task", "m", "sum(v)", "10m")])
    {
        for meter in ["a", "b"] {
            let condition = format!("WHERE meter = '{meter}' AND {range}");
            let truth = site.rows(&format!(
                "SELECT {select} FROM m {condition} GROUP BY time({interval})"
            ));
            site.await_rows(&format!("SELECT v FROM {target} {condition}"), &truth);
        }
    }
}

#[test]
fn every_stored_interval_equals_the_query_over_the_raw_points_once_the_agents_are_quiet() {
    for seed in seeds(1) {
        println!("seed {seed}");
        play(seed);
    }
}
