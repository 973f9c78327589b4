//! Queries that read far more samples than fit into their memory, on several threads.

use process_tests::Sandbox;
use process_tests::random::{self, SeededRng};

use super::Pair;
use super::samples::{END, START};
use crate::promql::{STALE, Series, assert_error};

const PODS: usize = 300;

/// A counter whose times are odd milliseconds, so that none lies at the start of a window. It has a few resets and markers.
fn counter(
    rng: &mut SeededRng,
    seconds: std::ops::Range<u64>,
    interval_ms: usize,
) -> Vec<(u64, f64)> {
    let mut total = 1e9;
    let times = (seconds.start * 1000 + 1..seconds.end * 1000).step_by(interval_ms);
    let mut sample = |time| {
        total += rng.between(0, 100) as f64;
        match rng.below(5000) {
            0 => total -= 1000.0,
            1 => return (time, STALE),
            _ => {}
        }
        (time, total)
    };
    times.map(&mut sample).collect()
}

/// Pods of two metrics that live for a while, and among them one series with as many samples as all of these.
fn skewed_series(rng: &mut SeededRng) -> Vec<Series> {
    let mut all: Vec<Series> = (0..PODS)
        .map(|pod| {
            let first = rng.between(START, END - 1000);
            let mut samples = counter(rng, first..first + 1000, 1000);
            samples.last_mut().unwrap().1 = STALE;
            let labels = [
                ("pod", &*pod.to_string()),
                ("team", &*(pod % 7).to_string()),
            ];
            Series::new(["used_total", "sent_total"][pod % 2], &labels, samples)
        })
        .collect();

    let labels = [("pod", "150-long"), ("team", "3")];
    all.push(Series::new(
        "used_total",
        &labels,
        counter(rng, START..END, 8),
    ));
    all
}

/// The same series with a part of their samples, which is given in tenths.
fn part(all: &[Series], tenths: std::ops::Range<usize>) -> Vec<Series> {
    let cut = |series: &Series| {
        let count = series.samples.len();
        Series {
            labels: series.labels.clone(),
            samples: series.samples[count * tenths.start / 10..count * tenths.end / 10].to_vec(),
        }
    };
    all.iter().map(cut).collect()
}

#[test]
fn skewed_series_in_overlapping_files_give_the_answers_of_prometheus_in_little_memory() {
    let all = skewed_series(&mut SeededRng::new(random::seed()));
    let sandbox = Sandbox::new()
        .with("query", "memory_max_mb", "8")
        .with("chdb", "max_threads", "3")
        .with("compaction", "enabled", "false");
    let pair = Pair::start_in(sandbox);
    pair.theirs.write(&all);
    // The second file repeats samples of the first for some series.
    pair.ours.write(&part(&all, 0..6));
    pair.node.client().flush();
    pair.ours.write(&part(&all[..PODS / 3], 4..6));
    pair.ours.write(&part(&all, 6..9));
    pair.node.client().flush();
    pair.ours.write(&part(&all, 9..10));

    for expression in [
        "sum by (team) (rate(used_total[20s]))",
        "sum by (team) (used_total)",
        "max_over_time(used_total{team='3'}[1m])",
        "sum by (team) (resets({__name__=~'.+_total'}[45s]))",
        "count by (__name__) ({team!=''})",
    ] {
        assert!(
            pair.compare_range(expression, START, END, 30),
            "{expression}"
        );
    }

    // The threads must end although their series are no longer wanted.
    let [start, end] = [START, END].map(|seconds| seconds.to_string());
    let reply = pair.ours.post(
        "query_range",
        &[
            ("query", "{team!=''}"),
            ("start", &start),
            ("end", &end),
            ("step", "0.25"),
        ],
    );
    assert_error(&reply, 422, "execution", "query.memory_max_mb");
}
