//! Answers the reads of Flux scripts with the node's reader and series index.
//!
//! Flux sees a bucket as one list of series and fields, while the reader scans one measurement at a time. Each read is
//! therefore divided among the measurements (`selection`), and its predicate translated (`condition`). It then becomes
//! a scan of points (`points`), a scan of aggregates (`aggregates`), or a lookup in the index (`listing`).
//!
//! The caller must check the client's rights.

mod aggregates;
mod columns;
mod condition;
mod last_rows;
mod listing;
mod points;
mod selection;

use flux::{Read, Series};
use query::context::QueryContext;
use query::error::QueryError;
use query::read::{DirectReader, Snapshot};
use query::schema::SchemaView;

/// Series in the order of their measurement, then their tags, then their field. A measurement is scanned only when the
/// one before it has been consumed.
pub type SeriesStream<'a> = Box<dyn Iterator<Item = Result<Series, QueryError>> + 'a>;

/// Reads the retention policy of one bucket.
pub struct BucketReader<'a> {
    pub reader: DirectReader,
    pub schema: &'a dyn SchemaView,
    pub context: &'a QueryContext,
    pub database: String,
    pub policy: String,
}

impl BucketReader<'_> {
    /// Implements [`flux::Storage::snapshot`]. [`DirectReader::at`] reads it.
    ///
    /// # Errors
    /// As [`BucketReader::read`].
    pub fn snapshot(&self, read: &Read) -> Result<Snapshot, QueryError> {
        let time = selection::time_span(read);
        let shared = self.reader.snapshot().cloned();
        let snapshot = shared.unwrap_or_else(|| Snapshot::new(time));
        let keeper = self.at(Some(snapshot.clone()));
        let tables = keeper.select(&read.predicate, time)?;
        Ok(snapshot.closed(tables.into_iter().map(|table| table.name)))
    }

    /// A reader of the same bucket in a snapshot, or else as it is now.
    fn at(&self, snapshot: Option<Snapshot>) -> BucketReader<'_> {
        BucketReader {
            reader: self.reader.at(snapshot),
            schema: self.schema,
            context: self.context,
            database: self.database.clone(),
            policy: self.policy.clone(),
        }
    }
}

/// Chains the streams that `open` makes of `items`. A failure to open one becomes an item.
fn chain<'a, T: 'a>(
    items: impl IntoIterator<Item = T, IntoIter: 'a>,
    mut open: impl FnMut(T) -> Result<SeriesStream<'a>, QueryError> + 'a,
) -> SeriesStream<'a> {
    let failed = |error| -> SeriesStream<'a> { Box::new(std::iter::once(Err(error))) };
    Box::new(
        items
            .into_iter()
            .flat_map(move |item| open(item).unwrap_or_else(failed)),
    )
}

fn arrow_error(error: &arrow_schema::ArrowError) -> QueryError {
    QueryError::Internal(format!("arrow: {error}"))
}
