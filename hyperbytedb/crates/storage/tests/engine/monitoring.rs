//! What the engine tells operators through its metrics and its log.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};
use storage::metrics::WRITES_REJECTED;
use storage::{StorageError, WriteOrigin};

use crate::common::{batch, block_on, float, open, write_from};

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
