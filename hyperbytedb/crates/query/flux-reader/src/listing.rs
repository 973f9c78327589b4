//! Lists measurements, fields, tag keys and tag values for the package `schema`.
//!
//! As in InfluxDB, a listing covers every shard group that the range touches. It comes from the series index, which
//! does not know the fields of a series, so the interpreter asks nothing here that depends on them.

use std::borrow::Cow;

use flux::{FIELD, MEASUREMENT, Read};
use query::error::QueryError;
use query::memory_budget::Reservation;

use query::scan::TimeSpan;
use query::schema::{SeriesSelection, TagValuesRequest};
use query::shard::{WEEK_NS, shard_range};
use query::window::ALL_TIMES;
use storage::{FieldSelection, SeriesFilter};

use crate::BucketReader;
use crate::condition::scan_filter;
use crate::selection::{TableSelection, time_span};

/// What to list.
#[derive(Clone, Copy)]
enum Listing<'a> {
    Measurements,
    Fields,
    TagKeys,
    TagValues(&'a str),
}

impl BucketReader<'_> {
    /// Implements [`flux::Storage::tag_keys`].
    ///
    /// # Errors
    /// When points cannot be read, or the script exceeds a limit.
    pub fn tag_keys(&self, read: &Read) -> Result<Vec<String>, QueryError> {
        self.list(read, Listing::TagKeys)
    }

    /// Implements [`flux::Storage::tag_values`].
    ///
    /// # Errors
    /// As [`BucketReader::tag_keys`].
    pub fn tag_values(&self, read: &Read, key: &str) -> Result<Vec<String>, QueryError> {
        let listing = match key {
            MEASUREMENT => Listing::Measurements,
            FIELD => Listing::Fields,
            key => Listing::TagValues(key),
        };
        self.list(read, listing)
    }

    fn list(&self, read: &Read, listing: Listing<'_>) -> Result<Vec<String>, QueryError> {
        self.schema.await_deletes();
        let mut memory = Reservation::new(self.context);
        let mut all = Vec::new();
        // The index is always read as it is now.
        let present = self.at(None);
        for table in present.select(&read.predicate, self.shard_groups(time_span(read)))? {
            let names = self.list_table(&table, listing)?;
            memory.grow(
                names
                    .iter()
                    .map(|name| size_of::<String>() + name.len())
                    .sum(),
            )?;
            all.extend(names);
        }
        Ok(all)
    }

    /// Widens a range to the shard groups that it touches.
    fn shard_groups(&self, time: TimeSpan) -> TimeSpan {
        let policies = self.schema.policies(&self.database).unwrap_or_default();
        let policy = policies.iter().find(|policy| policy.name == self.policy);
        let duration = policy.map_or(WEEK_NS, |policy| policy.shard_duration_ns);
        shard_range(time, duration).intersect(ALL_TIMES)
    }

    fn list_table(
        &self,
        table: &TableSelection,
        listing: Listing<'_>,
    ) -> Result<Vec<String>, QueryError> {
        let filter = scan_filter(table);
        let filter = filter
            .as_ref()
            .and_then(|filter| filter.condition.series_filter());
        let filter = filter.unwrap_or(Cow::Owned(SeriesFilter::Const(true)));
        let budget = self.context.index_budget();
        let selection = SeriesSelection {
            filter: &filter,
            time: (table.time != ALL_TIMES).then_some(table.time),
            policy: Some(&self.policy),
            budget: &budget,
        };

        let database = &self.database;
        let measurement = &table.name.measurement;
        let mut names = Vec::new();
        match listing {
            Listing::TagKeys => names = self.schema.tag_keys(database, measurement, selection)?,
            Listing::Fields => {
                let fields = self.schema.fields_in(
                    &table.name,
                    table.time,
                    FieldSelection::Listed,
                    self.context,
                )?;
                names.extend(fields.into_iter().map(|(name, _)| name));
            }
            Listing::TagValues(key) if !table.tag_keys.iter().any(|tag| tag == key) => {}
            Listing::TagValues(key) => {
                let request = TagValuesRequest {
                    selection,
                    key_filter: &|tag| tag == key,
                    value_filter: &|_| true,
                    offset: 0,
                    limit: usize::MAX,
                };
                let mut add = |_: &str, value: &str| names.push(value.to_owned());
                self.schema
                    .tag_values(database, measurement, &request, &mut add)?;
            }
            Listing::Measurements => {
                if self.schema.series_count(database, measurement, selection)? > 0 {
                    names.push(measurement.clone());
                }
            }
        }

        self.context.check_search(&budget)?;
        Ok(names)
    }
}
