//! Lists series, labels and their values from the series index.
//!
//! The index does not know the fields of a series, so a series is listed for each metric of its measurement.

use std::collections::BTreeSet;

use promql::{Labels, Matcher, NAME_LABEL};
use query::error::QueryError;
use query::memory_budget::Reservation;
use query::schema::{SeriesSelection, TagValuesRequest};
use query::window::ALL_TIMES;

use crate::PolicyReader;
use crate::metrics::{is_label, series_labels};
use crate::selection::{Matchers, Metric, Source, time_span};

/// Which series a list is about.
#[derive(Debug, Clone)]
pub struct ListRequest {
    /// A series counts if it satisfies all matchers of any of these.
    pub selectors: Vec<Vec<Matcher>>,
    /// Milliseconds since 1970, both included.
    pub start_ms: i64,
    pub end_ms: i64,
    /// A list has its first items up to this number.
    pub limit: usize,
}

/// A measurement that a selector accepts.
struct Listed<'a> {
    measurement: &'a str,
    sources: &'a [Source],
}

impl Listed<'_> {
    fn metrics(&self) -> impl Iterator<Item = &Metric> {
        self.sources.iter().flat_map(|source| &source.metrics)
    }
}

/// The first items in their order, each once.
struct FirstItems<T> {
    items: BTreeSet<T>,
    limit: usize,
    memory: Reservation,
    item_bytes: fn(&T) -> usize,
}

impl<T: Ord> FirstItems<T> {
    /// The nodes of a tree are half full at least.
    fn bytes(&self, item: &T) -> usize {
        size_of::<T>() + (self.item_bytes)(item)
    }

    fn add(&mut self, item: T) -> Result<(), QueryError> {
        let bytes = self.bytes(&item);
        if self.items.insert(item) {
            self.memory.grow(bytes)?;
        }
        if self.items.len() > self.limit
            && let Some(last) = self.items.pop_last()
        {
            self.memory.shrink(self.bytes(&last));
        }
        Ok(())
    }
}

const TEXT_BYTES: fn(&String) -> usize = |text| size_of::<String>() + text.capacity();

impl PolicyReader<'_> {
    /// Lets `add` look up the items of each measurement that a selector accepts.
    fn list<T: Ord>(
        &self,
        request: &ListRequest,
        item_bytes: fn(&T) -> usize,
        add: impl Fn(&Listed<'_>, SeriesSelection<'_>, &mut FirstItems<T>) -> Result<(), QueryError>,
    ) -> Result<BTreeSet<T>, QueryError> {
        self.schema.await_deletes();
        let time = time_span(request.start_ms, request.end_ms);
        let mut first = FirstItems {
            items: BTreeSet::new(),
            limit: request.limit,
            memory: Reservation::new(self.context),
            item_bytes,
        };

        for matchers in request.selectors.iter().filter(|_| !time.is_empty()) {
            let matchers = Matchers::compile(matchers)?;
            for candidate in self.candidates(&matchers, None) {
                let sources = self.sources(&candidate, &matchers)?;
                let Some(Source { table, .. }) = sources.first() else {
                    continue;
                };
                let listed = Listed {
                    measurement: &table.measurement,
                    sources: &sources,
                };

                let budget = self.context.index_budget();
                let selection = SeriesSelection {
                    filter: &matchers.tags,
                    time: (time != ALL_TIMES).then_some(time),
                    policy: Some(self.policy),
                    budget: &budget,
                };
                add(&listed, selection, &mut first)?;
                self.context.check_search(&budget)?;
            }
        }
        Ok(first.items)
    }

    fn has_series(
        &self,
        listed: &Listed<'_>,
        selection: SeriesSelection<'_>,
    ) -> Result<bool, QueryError> {
        let measurement = listed.measurement;
        let mut keys = self
            .schema
            .series(self.database, measurement, selection, 1)?;
        Ok(keys.next().is_some())
    }

    /// # Errors
    /// When points cannot be read, or the request exceeds a limit.
    pub fn series(&self, request: &ListRequest) -> Result<BTreeSet<Labels>, QueryError> {
        self.list(request, Labels::memory_bytes, |listed, selection, first| {
            let measurement = listed.measurement;
            for key in self
                .schema
                .series(self.database, measurement, selection, request.limit)?
            {
                self.context.check()?;
                for metric in listed.metrics() {
                    first.add(series_labels(&metric.name, &key))?;
                }
            }
            Ok(())
        })
    }

    /// # Errors
    /// As [`PolicyReader::series`].
    pub fn label_names(&self, request: &ListRequest) -> Result<BTreeSet<String>, QueryError> {
        self.list(request, TEXT_BYTES, |listed, selection, first| {
            let tags = self
                .schema
                .tag_keys(self.database, listed.measurement, selection)?;
            if !tags.is_empty() || self.has_series(listed, selection)? {
                first.add(NAME_LABEL.to_string())?;
            }

            let mut labels = tags.into_iter().filter(|tag| is_label(tag));
            labels.try_for_each(|label| first.add(label))
        })
    }

    /// # Errors
    /// As [`PolicyReader::series`].
    pub fn label_values(
        &self,
        request: &ListRequest,
        label: &str,
    ) -> Result<BTreeSet<String>, QueryError> {
        if label == NAME_LABEL {
            return self.metric_names(request);
        }

        self.list(request, TEXT_BYTES, |listed, selection, first| {
            let values = TagValuesRequest {
                selection,
                key_filter: &|tag| tag == label && is_label(tag),
                value_filter: &|value| !value.is_empty(),
                offset: 0,
                limit: request.limit,
            };

            let mut outcome = Ok(());
            let mut add = |_: &str, value: &str| {
                if outcome.is_ok() {
                    outcome = first.add(value.to_string());
                }
            };
            self.schema
                .tag_values(self.database, listed.measurement, &values, &mut add)?;
            outcome
        })
    }

    fn metric_names(&self, request: &ListRequest) -> Result<BTreeSet<String>, QueryError> {
        self.list(request, TEXT_BYTES, |listed, selection, first| {
            if !self.has_series(listed, selection)? {
                return Ok(());
            }
            let mut metrics = listed.metrics();
            metrics.try_for_each(|metric| first.add(metric.name.clone()))
        })
    }
}
