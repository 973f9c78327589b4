//! The files and runs of a table that a replication stream may have to read.

use points::TimeSpan;

use super::Table;
use crate::clock::Version;

/// A file or a run.
pub(crate) struct SourceExtent {
    pub times: TimeSpan,
    pub bytes: u64,
    pub rows: u64,
}

impl Table {
    /// The files and runs that have a version from `cursor` on.
    pub(crate) fn sources_from(&self, cursor: Version) -> Vec<SourceExtent> {
        let inner = self.read();
        let files = inner.files.iter().filter(|file| file.max_version >= cursor);
        let files = files.map(|file| SourceExtent {
            times: file.time_span(),
            bytes: file.bytes,
            rows: file.rows,
        });

        let runs = inner
            .unflushed_runs()
            .filter(|run| run.max_version >= cursor)
            .map(|run| SourceExtent {
                times: run.time_span(),
                bytes: run.bytes as u64,
                rows: run.rows.len() as u64,
            });

        files.chain(runs).collect()
    }
}
