//! Accounts for the parts of a remote write that do not become points.

use crate::write::{PartialKind, WriteError};

/// Prometheus logs only the beginning of an error, so a long name must not displace the other reasons.
const MAX_QUOTED_NAME_BYTES: usize = 100;

/// The parts of a remote write that did not become points.
///
/// The stale marker of a native histogram ends a series that was never stored. It is therefore accepted, and counts as
/// written. Everything else here is rejected.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SkippedData {
    pub stale_histograms: usize,
    pub(super) out_of_range: RejectionCount,
    pub(super) invalid_labels: RejectionCount,
    pub(super) time_label: RejectionCount,
    pub(super) histograms: RejectionCount,
    pub(super) exemplars: usize,
}

/// The number of elements that were rejected for one reason, and the metric of the first.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct RejectionCount {
    count: usize,
    first_metric: String,
}

impl RejectionCount {
    pub fn add(&mut self, count: usize, metric: &str) {
        if self.count == 0 {
            let end = metric.floor_char_boundary(MAX_QUOTED_NAME_BYTES);
            self.first_metric = metric[..end].to_string();
        }
        self.count += count;
    }

    fn describe(&self, elements: &str, reason: &str) -> Option<String> {
        let count = self.count;
        let metric = &self.first_metric;
        (count > 0).then(|| format!("{count} {elements}, such as {metric:?}: {reason}"))
    }
}

impl SkippedData {
    /// Adds the samples with a label named `time` to the result of storing the others. They are the only skipped data
    /// that InfluxDB reports for version 1.0.
    ///
    /// # Errors
    /// When there are such samples, or `stored` is an error.
    pub fn v1_result(&self, stored: Result<(), WriteError>) -> Result<(), WriteError> {
        let count = self.time_label.count;
        let metric = &self.time_label.first_metric;
        let (dropped, rejected, causes) = match stored {
            Ok(()) if count > 0 => (0, 0, Vec::new()),
            Err(WriteError::Partial {
                dropped,
                rejected,
                causes,
                ..
            }) if count > 0 => (dropped, rejected, causes),
            other => return other,
        };
        Err(WriteError::Partial {
            kind: PartialKind::Dropped,
            reason: format!(
                "invalid tag key: input tag \"time\" on measurement \"{metric}\" is invalid"
            ),
            dropped: dropped + count,
            rejected: rejected + count,
            causes,
        })
    }

    /// Returns true if the sender is at fault for some of the data. Native histograms and exemplars cannot be
    /// stored, but come from healthy senders too.
    #[must_use]
    pub fn has_invalid_samples(&self) -> bool {
        self.out_of_range.count + self.invalid_labels.count + self.time_label.count > 0
    }

    /// One text for each reason for rejection, with the number of elements and the remedy.
    #[must_use]
    pub fn rejections(&self) -> Vec<String> {
        let exemplars = self.exemplars;
        let texts = [
            self.out_of_range
                .describe("sample(s)", "the time is outside the years 1677 to 2262"),
            self.invalid_labels.describe(
                "sample(s)",
                "the series has no labels, or a label name is empty or repeated",
            ),
            self.time_label.describe(
                "sample(s)",
                "a label cannot be named time (rename it with write_relabel_configs)",
            ),
            self.histograms.describe(
                "native histogram(s)",
                "not supported (scrape classic histograms instead)",
            ),
            (exemplars > 0).then(|| {
                format!("{exemplars} exemplar(s): not supported (set send_exemplars: false)")
            }),
        ];
        texts.into_iter().flatten().collect()
    }
}
