//! What the engine tells operators through its metrics and its log.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};
use points::{DecodeOptions, decode};
use storage::metrics::WRITES_REJECTED;
use storage::{StorageError, WriteOrigin};
use tracing::{Event, Level, Subscriber, span};

use crate::common::{batch, block_on, float, open, write, write_from};

/// Records only the number of rejected writes.
#[derive(Default)]
struct RejectedWrites(Arc<AtomicU64>);

impl Recorder for RejectedWrites {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        if key.name() == WRITES_REJECTED {
            Counter::from_arc(self.0.clone())
        } else {
            Counter::noop()
        }
    }

    fn register_gauge(&self, _: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::noop()
    }

    fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::noop()
    }
}

#[test]
fn rejected_repair_does_not_count_as_a_rejected_write() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |config| {
        config.cache_bytes_max = 0;
        config.write_timeout = Duration::ZERO;
    });
    let rejected = RejectedWrites::default();
    metrics::with_local_recorder(&rejected, || {
        let error = block_on(engine.write_repair_rows(Vec::new())).unwrap_err();
        assert!(
            matches!(error, StorageError::WriteBufferFull { .. }),
            "{error}"
        );
        assert_eq!(rejected.0.load(Ordering::Relaxed), 0);

        let points = batch("cpu", &[("a", 1, &[("v", float(1.0))])]);
        write_from(&engine, points, WriteOrigin::Local).unwrap_err();
        assert_eq!(rejected.0.load(Ordering::Relaxed), 1);
    });
}

/// Counts the warnings about summaries that cannot be written.
struct SummaryWarnings(Arc<AtomicU64>);

impl Subscriber for SummaryWarnings {
    fn enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
        metadata.target() == "storage::summarize" && *metadata.level() == Level::WARN
    }

    fn event(&self, event: &Event<'_>) {
        if self.enabled(event.metadata()) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}

#[test]
fn unwritable_summaries_cause_one_warning_per_pass() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |config| {
        config.flush_rows = 100_000;
        config.summary_percent_max = 100;
    });
    for measurement in ["a", "b", "c"] {
        // Values that do not compress make the file large enough for a summary.
        let line = |time: i32| format!("{measurement} v={} {time}\n", f64::from(time).sin());
        let text: String = (0..4000).map(line).collect();
        write(
            &engine,
            decode(text.as_bytes(), &DecodeOptions::default()).batch,
        );
    }
    engine.flush().unwrap();
    // Unlike missing permissions, a dangling link also stops root.
    let summaries = directory.path().join("data/.summaries");
    std::os::unix::fs::symlink("nowhere", &summaries).unwrap();

    let warnings = Arc::new(AtomicU64::new(0));
    tracing::subscriber::with_default(SummaryWarnings(warnings.clone()), || {
        engine.compact(None).unwrap_err();
        assert_eq!(warnings.load(Ordering::Relaxed), 1);

        std::fs::remove_file(&summaries).unwrap();
        engine.compact(None).unwrap();
        assert_eq!(warnings.load(Ordering::Relaxed), 1);
    });
    assert_eq!(std::fs::read_dir(&summaries).unwrap().count(), 3);
}
