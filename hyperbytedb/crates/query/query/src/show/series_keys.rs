//! `SHOW SERIES`, whose keys are copied from the index as the client reads them.

use arrow_array::builder::{ArrayBuilder, StringBuilder};
use influxql::ast::ShowClauses as ShowStatement;
use storage::tag_pairs;

use super::predicate::TagPredicate;
use super::{
    MeasurementFilter, ShowContext, page_end, result_chunk, source_measurements, time_bounds,
};
use crate::error::QueryError;
use crate::expression::column::Column;
use crate::output::{ChunkStream, SeriesChunk};
use crate::scan::TimeSpan;
use crate::schema::{SeriesKeys, SeriesSelection, TagPair};

/// The size of the keys in a chunk.
const CHUNK_BYTES: usize = 64 << 10;
/// The keys that an offset skips between two checks of the deadline.
const SKIPPED_KEYS_PER_CHECK: usize = 4_096;

/// The series that remain to be listed.
struct SeriesListing<'a> {
    show: ShowContext<'a>,
    database: String,
    /// `None` for all policies.
    policy: Option<String>,
    predicate: TagPredicate,
    time: Option<TimeSpan>,
    measurements: std::vec::IntoIter<String>,
    /// The measurement to which `keys` belong.
    measurement: String,
    keys: SeriesKeys,
    /// The number of keys until the limit, including those that the offset skips.
    remaining: usize,
}

/// Computes the first chunk at once, so that an early error fails the statement, and not only its result.
pub(super) fn list_series<'a>(
    show: ShowContext<'a>,
    statement: &ShowStatement,
) -> Result<ChunkStream<'a>, QueryError> {
    let mut listing = SeriesListing::new(show, statement)?;
    listing.skip(usize::try_from(statement.offset).unwrap_or(usize::MAX))?;

    let first = listing.next_chunk()?;
    let rest = std::iter::from_fn(move || listing.next_chunk().transpose());
    Ok(Box::new(first.map(Ok).into_iter().chain(rest)))
}

impl<'a> SeriesListing<'a> {
    fn new(show: ShowContext<'a>, statement: &ShowStatement) -> Result<Self, QueryError> {
        let (database, default_policy) =
            show.policy(statement.database.as_deref(), &statement.sources)?;
        let filter = MeasurementFilter::new(source_measurements(&statement.sources))?;
        let (condition, range) = show.split_time_range(statement.condition.as_ref())?;
        let predicate = TagPredicate::new(condition.as_ref())?;
        let time = time_bounds(range);

        // If no policy is named, all policies are listed. With a condition on time, only the default policy is.
        let policy = show
            .named_policy(&database, &statement.sources)?
            .or_else(|| time.map(|_| default_policy));
        let measurements = show.matching_measurements(&database, policy.as_deref(), &filter);

        Ok(SeriesListing {
            show,
            database,
            policy,
            predicate,
            time,
            measurements: measurements.into_iter(),
            measurement: String::new(),
            keys: Box::new(std::iter::empty()),
            remaining: page_end(statement.limit, statement.offset),
        })
    }

    fn skip(&mut self, count: usize) -> Result<(), QueryError> {
        for skipped in 0..count {
            if skipped.is_multiple_of(SKIPPED_KEYS_PER_CHECK) {
                self.show.check()?;
            }
            if self.next_key()?.is_none() {
                break;
            }
        }
        Ok(())
    }

    fn next_chunk(&mut self) -> Result<Option<SeriesChunk>, QueryError> {
        let mut texts = StringBuilder::with_capacity(0, 0);
        while texts.values_slice().len() < CHUNK_BYTES
            && let Some(key) = self.next_key()?
        {
            let tags: Vec<TagPair<'_>> = tag_pairs(&key).collect();
            texts.append_value(points::series_key(&self.measurement, &tags));
        }
        if texts.is_empty() {
            return Ok(None);
        }

        self.show.check()?;
        Ok(Some(result_chunk(
            "",
            &["key"],
            vec![Column::String(texts.finish())],
        )))
    }

    fn next_key(&mut self) -> Result<Option<Vec<u8>>, QueryError> {
        while self.remaining > 0 {
            if let Some(key) = self.keys.next() {
                self.remaining -= 1;
                return Ok(Some(key));
            }
            let Some(measurement) = self.measurements.next() else {
                break;
            };
            self.keys = self.select_keys(&measurement)?;
            self.measurement = measurement;
        }
        Ok(None)
    }

    fn select_keys(&self, measurement: &str) -> Result<SeriesKeys, QueryError> {
        let show = &self.show;
        let filter = show.listing_filter(&self.predicate, &self.database, measurement);
        let selection = SeriesSelection {
            filter: &filter,
            time: self.time,
            policy: self.policy.as_deref(),
            budget: &show.budget,
        };

        let keys = show
            .schema
            .series(&self.database, measurement, selection, self.remaining);
        // A search that has exhausted the budget is incomplete.
        show.check()?;
        keys
    }
}
