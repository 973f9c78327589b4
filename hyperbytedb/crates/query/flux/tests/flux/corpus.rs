//! The recorded answers of InfluxDB.

pub mod answer;
pub mod cases;

use flux::Options;

use crate::memory::MemoryStorage;

fn replay(optimize: bool) {
    let storage = MemoryStorage::with_corpus();
    let problems = cases::cases().into_iter().filter_map(|case| {
        let now_ns = flux_syntax::parse_time(&case.now).unwrap();
        let externs = Some(flux_syntax::parse_extern(&case.externs).unwrap());
        let options = Options {
            externs,
            optimize,
            ..Options::new(now_ns)
        };
        let before = case
            .before
            .as_ref()
            .map(|script| storage.answer(script, &options));
        case.problem(
            &before
                .transpose()
                .and_then(|_| storage.answer(&case.script, &options)),
        )
    });
    let problems: Vec<_> = problems.collect();
    assert!(
        problems.is_empty(),
        "{} cases fail:\n{}",
        problems.len(),
        problems.join("\n")
    );
}

#[test]
fn optimized_corpus_scripts_match_influxdb() {
    replay(true);
}

#[test]
fn unoptimized_corpus_scripts_match_influxdb() {
    replay(false);
}
