//! Computes `$__interval`: a round duration that gives about one point per pixel.

use influxql::parse_duration;

/// Pairs of an exclusive upper bound and the interval to round to, in milliseconds.
const ROUNDING_STEPS: [(i64, i64); 27] = [
    (10, 1),
    (15, 10),
    (35, 20),
    (75, 50),
    (150, 100),
    (350, 200),
    (750, 500),
    (1_500, 1_000),
    (3_500, 2_000),
    (7_500, 5_000),
    (12_500, 10_000),
    (17_500, 15_000),
    (25_000, 20_000),
    (45_000, 30_000),
    (90_000, 60_000),
    (210_000, 120_000),
    (450_000, 300_000),
    (750_000, 600_000),
    (1_050_000, 900_000),
    (1_500_000, 1_200_000),
    (2_700_000, 1_800_000),
    (5_400_000, 3_600_000),
    (9_000_000, 7_200_000),
    (16_200_000, 10_800_000),
    (32_400_000, 21_600_000),
    (86_400_000, 43_200_000),
    (604_800_000, 86_400_000),
];

/// The interval that divides a range in milliseconds into about `points` steps, as text and in milliseconds.
#[must_use]
pub fn auto_interval(range_ms: i64, points: i64, min_interval: &str) -> (String, i64) {
    let exact = range_ms / points.max(1);
    let rounded = ROUNDING_STEPS.iter().find(|(limit, _)| exact < *limit);
    let rounded = rounded.map_or(604_800_000, |(_, rounded)| *rounded);
    let min_interval =
        parse_duration(min_interval.trim_start_matches(['>', '='])).unwrap_or(0) / 1_000_000;
    let interval = rounded.max(min_interval).max(1);
    let units = [
        (86_400_000, "d"),
        (3_600_000, "h"),
        (60_000, "m"),
        (1_000, "s"),
        (1, "ms"),
    ];
    let text = units
        .iter()
        .find(|(length, _)| interval % length == 0)
        .map_or_else(String::new, |(length, unit)| {
            format!("{}{unit}", interval / length)
        });
    (text, interval)
}
