//! Random series with gaps, resets, stale markers, NaN and infinity.

use process_tests::random::SeededRng;

use crate::promql::{STALE, Series};

/// Seconds since 1970. The samples span the midnight that begins March 2024, after a leap day.
pub const START: u64 = 1_709_250_000;
/// Prometheus refuses a sample that is an hour older than its latest.
pub const END: u64 = START + 2400;

const HOSTS: [&str; 3] = ["a-1:80", "Łódź 2", "x=\"1\",\\y"];
const BOUNDS: [&str; 5] = ["0.01", "0.25", "1", "5", "+Inf"];
const STATES: [f64; 8] = [
    0.0,
    1.0,
    1.0,
    2.0,
    -1.5,
    f64::NAN,
    f64::INFINITY,
    f64::NEG_INFINITY,
];

/// Prometheus 2 includes the start of a window. No time is a multiple of half a second, as all those starts are.
fn scrape_times(rng: &mut SeededRng) -> Vec<u64> {
    let interval = [10, 30, 60][rng.below(3)];
    let last = END - rng.between(0, 1) * rng.between(0, 600);
    let mut second = START + rng.between(0, 1) * rng.between(0, 600);

    let mut times = Vec::new();
    while second < last {
        times.push(second * 1000 + rng.between(1, 499));
        let is_gap = rng.below(30) == 0;
        second += if is_gap {
            rng.between(90, 400)
        } else {
            interval
        };
    }
    times
}

/// Some samples are stale markers, and so is the last one of every second series.
fn scrape(rng: &mut SeededRng, mut next: impl FnMut(&mut SeededRng) -> f64) -> Vec<(u64, f64)> {
    let mut samples: Vec<(u64, f64)> = scrape_times(rng)
        .into_iter()
        .map(|time| (time, if rng.below(40) == 0 { STALE } else { next(rng) }))
        .collect();

    if rng.below(2) == 0 {
        samples.last_mut().unwrap().1 = STALE;
    }
    samples
}

/// A reset only halves the counter, because Prometheus 2 extrapolates differently near 0.
fn counter(rng: &mut SeededRng) -> Vec<(u64, f64)> {
    let mut total = 1e6;
    let mut resets_left = 3;
    scrape(rng, |rng| {
        if resets_left > 0 && rng.below(25) == 0 {
            resets_left -= 1;
            total /= 2.0;
        }
        total += rng.between(0, 999) as f64 / 10.0;
        total
    })
}

fn histogram(rng: &mut SeededRng, job: &str, host: &str) -> Vec<Series> {
    let mut buckets = BOUNDS.map(|bound| {
        let labels = [("job", job), ("host", host), ("le", bound)];
        Series::new("wait_bucket", &labels, Vec::new())
    });

    let mut counts = [1e4; BOUNDS.len()];
    for time in scrape_times(rng) {
        let mut total = 0.0;
        for (bucket, count) in buckets.iter_mut().zip(&mut counts) {
            *count += rng.between(1, 30) as f64;
            total += *count;
            bucket.samples.push((time, total));
        }
    }
    buckets.into()
}

/// One release follows the other, and only a marker keeps them from overlapping.
fn releases(rng: &mut SeededRng, job: &str, host: &str) -> [Series; 2] {
    let change = START + 60 * rng.between(5, 35);
    [("old", START, change), ("new", change, END)].map(|(release, first, last)| {
        let samples = (first..=last)
            .step_by(60)
            .map(|second| (second * 1000 + 3, if second < last { 1.0 } else { STALE }))
            .collect();
        let labels = [("job", job), ("host", host), ("release", release)];
        Series::new("release_info", &labels, samples)
    })
}

/// No two values of `heat` are equal, so that their order is certain. Only `state` has NaN and infinity.
pub fn random_series(rng: &mut SeededRng) -> Vec<Series> {
    let heat = |rng: &mut SeededRng| rng.below_u64(1 << 50) as f64 / 2_f64.powi(44) - 24.0;

    let mut all = Vec::new();
    for job in ["web", "db"] {
        for host in HOSTS {
            for disk in ["", "sda"] {
                let labels = [("job", job), ("host", host), ("disk", disk)];
                let states = [&STATES[..5], &STATES[..], &STATES[5..6]][all.len() / 3 % 3];
                let state = |rng: &mut SeededRng| states[rng.below(states.len())];
                all.push(Series::new("heat", &labels, scrape(rng, heat)));
                all.push(Series::new("state", &labels, scrape(rng, state)));
                all.push(Series::new("sent_total", &labels, counter(rng)));
            }
            all.extend(histogram(rng, job, host));
            all.extend(releases(rng, job, host));
        }
    }
    all
}
