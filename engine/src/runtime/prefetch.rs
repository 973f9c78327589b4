//! Scans that are read before the statement runs, and then handed to it with all their rows.

use arrow_array::{ArrayRef, RecordBatch};
use sql_protocol::OpenScan;

use super::scans::{Batches, RowSource};

/// No scan is read further once the kept batches of all have this size.
const KEPT_BYTES_MAX: usize = 32 << 20;

#[derive(Default)]
pub struct PrefetchedScans {
    scans: Vec<PrefetchedScan>,
    kept_bytes: usize,
}

struct PrefetchedScan {
    request: OpenScan,
    /// None of them is empty.
    batches: Vec<RecordBatch>,
    /// `None` once the scan has ended.
    rest: Option<Batches>,
}

impl PrefetchedScans {
    /// All non-empty batches of a scan, or `None` if it fails or is too large. A scan that has failed is forgotten, so the
    /// statement opens it again and reports the failure.
    pub fn fetch(
        &mut self,
        source: &dyn RowSource,
        request: OpenScan,
        rows_max: u64,
    ) -> Option<Vec<RecordBatch>> {
        let mut scan = match self.remove(&request) {
            Some(scan) => scan,
            None => PrefetchedScan {
                rest: Some(source.open(request.clone()).ok()?),
                request,
                batches: Vec::new(),
            },
        };

        let mut rows: usize = scan.batches.iter().map(RecordBatch::num_rows).sum();
        while rows as u64 <= rows_max
            && self.kept_bytes <= KEPT_BYTES_MAX
            && let Some(rest) = &mut scan.rest
        {
            match rest.next().transpose().ok()? {
                Some(batch) if batch.num_rows() == 0 => {}
                Some(batch) => {
                    rows += batch.num_rows();
                    self.kept_bytes += count_bytes(&batch);
                    scan.batches.push(batch);
                }
                None => scan.rest = None,
            }
        }

        let is_whole = scan.rest.is_none() && rows as u64 <= rows_max;
        let batches = is_whole.then(|| scan.batches.clone());
        self.scans.push(scan);
        batches
    }

    /// Hands over the scan that has this request, from its first row.
    pub fn take(&mut self, request: &OpenScan) -> Option<Batches> {
        let PrefetchedScan { batches, rest, .. } = self.remove(request)?;
        Some(Box::new(
            batches
                .into_iter()
                .map(Ok)
                .chain(rest.into_iter().flatten()),
        ))
    }

    fn remove(&mut self, request: &OpenScan) -> Option<PrefetchedScan> {
        let position = self
            .scans
            .iter()
            .position(|scan| scan.request == *request)?;
        Some(self.scans.swap_remove(position))
    }
}

/// The columns of a batch share one buffer, which each of them would otherwise count as its own.
fn count_bytes(batch: &RecordBatch) -> usize {
    let count = |column: &ArrayRef| {
        let data = column.to_data();
        data.get_slice_memory_size()
            .unwrap_or_else(|_| data.get_array_memory_size())
    };
    batch.columns().iter().map(count).sum()
}
