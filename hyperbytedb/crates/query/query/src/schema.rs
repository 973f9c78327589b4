//! The schema interface of the query engine.

mod engine;
mod table_series;
mod visible;

use std::borrow::Cow;

use influxql::ast::DataType;
use storage::{FieldSelection, IndexBudget, SeriesFilter};

use crate::context::QueryContext;
use crate::error::QueryError;
use crate::expression::column_type;
use crate::scan::{FieldType, TableName, TimeSpan};

pub use engine::EngineSchema;
pub use visible::{VisibleDatabases, VisiblePolicy};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PolicyInfo {
    pub name: String,
    /// The duration in nanoseconds; 0 means infinite.
    pub duration_ns: i64,
    pub shard_duration_ns: i64,
    /// How far in the future points are accepted, in nanoseconds; 0 means no limit.
    pub future_limit_ns: i64,
    /// How far in the past points are accepted, in nanoseconds; 0 means no limit.
    pub past_limit_ns: i64,
    pub replication: u64,
    pub default: bool,
}

/// The fields and tags of a measurement in one retention policy.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TableInfo {
    /// Those that were selected, sorted by name, with the type that InfluxDB resolves.
    pub fields: Vec<(String, FieldType)>,
    /// The additional types of all fields whose type differs between shard groups, selected or not.
    pub other_types: Vec<(String, FieldType)>,
    /// Sorted.
    pub tag_keys: Vec<String>,
}

impl TableInfo {
    /// The resolved type of a field.
    #[must_use]
    pub fn field_type(&self, name: &str) -> Option<FieldType> {
        let index = self
            .fields
            .binary_search_by(|(field, _)| field.as_str().cmp(name));
        Some(self.fields[index.ok()?].1)
    }

    #[must_use]
    pub fn has_tag(&self, key: &str) -> bool {
        self.tag_keys.iter().any(|other| other == key)
    }

    /// Returns true if a field also has this type, in addition to its resolved type.
    #[must_use]
    pub fn has_other_type(&self, name: &str, data_type: DataType) -> bool {
        let mut others = self.other_types.iter();
        others.any(|(field, field_type)| field == name && column_type(*field_type) == data_type)
    }
}

/// A tag's key and value. A series is a list of tags sorted by key.
pub type TagPair<'a> = (Cow<'a, str>, Cow<'a, str>);

/// Keys for [`storage::tag_pairs`], which are copied as they are needed. A series that is dropped meanwhile may be left out.
pub type SeriesKeys = Box<dyn Iterator<Item = Vec<u8>> + Send>;

/// Selects series of a measurement.
#[derive(Debug, Clone, Copy)]
pub struct SeriesSelection<'a> {
    pub filter: &'a SeriesFilter,
    /// Only series with a point in this time range.
    pub time: Option<TimeSpan>,
    /// Only series of this retention policy.
    pub policy: Option<&'a str>,
    /// Limits the search. The result is incomplete if this is exhausted afterwards.
    pub budget: &'a IndexBudget,
}

impl<'a> SeriesSelection<'a> {
    /// Selects series by their tags alone.
    #[must_use]
    pub fn new(filter: &'a SeriesFilter, budget: &'a IndexBudget) -> Self {
        Self {
            filter,
            time: None,
            policy: None,
            budget,
        }
    }
}

/// A consistent snapshot of the schema. Names are compared bytewise; lists are sorted.
pub trait SchemaView: Send + Sync {
    /// Waits until series whose points have all been deleted are removed from the index.
    fn await_deletes(&self) {}
    fn databases(&self) -> Vec<String>;
    /// `None` if the database does not exist.
    fn policies(&self, database: &str) -> Option<Vec<PolicyInfo>>;
    /// The measurements with at least one series in a policy, or in any policy for `None`.
    fn measurements(&self, database: &str, policy: Option<&str>) -> Vec<String>;
    /// As [`SchemaView::measurements`], but may leave out those in which no series matches `filter`.
    fn measurements_for(
        &self,
        database: &str,
        policy: Option<&str>,
        _filter: &SeriesFilter,
    ) -> Vec<String> {
        self.measurements(database, policy)
    }
    /// Returns true if [`SchemaView::measurements`] contains a measurement.
    fn has_measurement(&self, database: &str, policy: Option<&str>, name: &str) -> bool;
    fn table(&self, table: &TableName, fields: FieldSelection<'_>) -> Option<TableInfo>;
    /// # Errors
    /// When the table is known to lack points, so that even an empty result could be wrong.
    fn check_complete(&self, _table: &TableName) -> Result<(), QueryError> {
        Ok(())
    }
    /// The [listed](FieldSelection::Listed) fields with every type in which they still have values, sorted.
    fn field_types(&self, table: &TableName) -> Vec<(String, FieldType)> {
        self.table(table, FieldSelection::Listed)
            .map_or(Vec::new(), |info| info.fields)
    }
    /// The selected fields with values in a shard group that overlaps `time`. InfluxDB expands wildcards only to these.
    /// Each has the type in which the statement of `context` reads it.
    ///
    /// # Errors
    /// When only a file can tell a type, and cannot be read.
    fn fields_in(
        &self,
        table: &TableName,
        time: TimeSpan,
        fields: FieldSelection<'_>,
        context: &QueryContext,
    ) -> Result<Vec<(String, FieldType)>, QueryError>;
    /// The periods around `time` that may have points, in ascending order. Within each, [`SchemaView::fields_in`] gives
    /// the same types.
    fn type_periods(&self, _table: &TableName, _time: TimeSpan) -> Vec<TimeSpan> {
        Vec::new()
    }
    /// The keys of the first `limit` selected series, in order. A series that several policies share is listed once.
    ///
    /// # Errors
    /// When points cannot be read.
    fn series(
        &self,
        database: &str,
        measurement: &str,
        selection: SeriesSelection<'_>,
        limit: usize,
    ) -> Result<SeriesKeys, QueryError>;
    /// The number of selected series. A series that several policies share counts once.
    ///
    /// # Errors
    /// When points cannot be read.
    fn series_count(
        &self,
        database: &str,
        measurement: &str,
        selection: SeriesSelection<'_>,
    ) -> Result<usize, QueryError>;
    /// The tag keys that occur in the selected series.
    ///
    /// # Errors
    /// When points cannot be read.
    fn tag_keys(
        &self,
        database: &str,
        measurement: &str,
        selection: SeriesSelection<'_>,
    ) -> Result<Vec<String>, QueryError>;
    /// Calls `visit` for each pair of a matching tag key and a matching value in the selected series, in order.
    ///
    /// # Errors
    /// When points cannot be read.
    fn tag_values(
        &self,
        database: &str,
        measurement: &str,
        request: &TagValuesRequest<'_>,
        visit: &mut dyn FnMut(&str, &str),
    ) -> Result<(), QueryError>;
    /// The number of distinct values that the matching tag keys have in the selected series.
    ///
    /// # Errors
    /// When points cannot be read.
    fn tag_value_count(
        &self,
        database: &str,
        measurement: &str,
        selection: SeriesSelection<'_>,
        key_filter: &dyn Fn(&str) -> bool,
    ) -> Result<usize, QueryError>;
}

/// Selects tag values.
pub struct TagValuesRequest<'a> {
    pub selection: SeriesSelection<'a>,
    pub key_filter: &'a dyn Fn(&str) -> bool,
    pub value_filter: &'a dyn Fn(&str) -> bool,
    /// The number of values to skip.
    pub offset: usize,
    pub limit: usize,
}

impl TagValuesRequest<'_> {
    /// The number of values to find, including those that are skipped.
    fn end(&self) -> usize {
        self.limit.saturating_add(self.offset)
    }
}
