//! Implements the schema interface of the query engine on the storage engine.

use std::collections::BTreeSet;
use std::sync::Arc;

use points::FieldType;
use storage::{Engine, SeriesFilter, SeriesId, SeriesSet, Table, TimeSpan, tag_pairs};

use crate::error::QueryError;
use crate::scan::{TableName, TimeBounds};
use crate::schema::{
    PolicyInfo, SchemaView, SeriesSelection, TableInfo, TagPair, TagValuesRequest,
};
use crate::shard::{WEEK_NS, shard_range};

/// A [`SchemaView`] over the storage engine.
pub struct EngineSchema {
    engine: Arc<Engine>,
}

impl EngineSchema {
    #[must_use]
    pub fn new(engine: Arc<Engine>) -> Self {
        Self { engine }
    }

    fn tables(&self, database: &str, policy: Option<&str>) -> Vec<Arc<Table>> {
        let mut tables = self
            .engine
            .with_schema(|schema| schema.tables(Some(database)));
        tables.retain(|table| policy.is_none_or(|policy| table.policy() == policy));
        tables
    }

    fn measurement_tables(&self, database: &str, measurement: &str) -> Vec<Arc<Table>> {
        self.engine
            .with_schema(|schema| schema.measurement_tables(database, measurement))
    }

    /// The selected series of each table that has any.
    fn select_series(
        &self,
        database: &str,
        measurement: &str,
        selection: SeriesSelection<'_>,
    ) -> Result<Vec<TableSeries>, QueryError> {
        let mut selected = Vec::new();
        for table in self.measurement_tables(database, measurement) {
            if selection
                .policy
                .is_some_and(|policy| table.policy() != policy)
            {
                continue;
            }
            let series = match (selection.filter, selection.time) {
                (SeriesFilter::Const(true), None) => None,
                (filter, None) => Some(table.select(filter)),
                (filter, Some(time)) => {
                    let view = self.engine.read_view(&table.name(), time.into())?;
                    let Some(view) = view else {
                        continue;
                    };
                    let series = view.table.select(filter);
                    Some(view.series_with_points(&series)?)
                }
            };
            let is_empty = match &series {
                Some(series) => series.is_empty(),
                None => table.series_count() == 0,
            };
            if !is_empty {
                selected.push(TableSeries { table, series });
            }
        }
        Ok(selected)
    }

    fn find_table(&self, name: &TableName) -> Option<Arc<Table>> {
        self.engine
            .with_schema(|schema| schema.table(name).cloned())
    }

    fn shard_duration(&self, name: &TableName) -> i64 {
        self.engine.with_schema(|schema| {
            let database = schema.databases.get(&name.database);
            let policy = database.and_then(|database| database.policy(Some(&name.policy)).ok());
            policy.map_or(WEEK_NS, |policy| policy.shard_duration_ns)
        })
    }
}

impl SchemaView for EngineSchema {
    fn await_deletes(&self) {
        self.engine.await_deletes();
    }

    fn databases(&self) -> Vec<String> {
        self.engine
            .with_schema(|schema| schema.databases.keys().cloned().collect())
    }

    fn total_series(&self) -> u64 {
        // Releases the schema lock first, because a table may stay locked for a long time.
        let tables = self.engine.with_schema(|schema| schema.tables(None));
        let series = tables.iter().map(|table| table.series_count() as u64);
        series.sum()
    }

    fn policies(&self, database: &str) -> Option<Vec<PolicyInfo>> {
        self.engine.with_schema(|schema| {
            let database = schema.databases.get(database)?;
            let policies = database.policies.iter().map(|policy| PolicyInfo {
                name: policy.name.clone(),
                duration_ns: policy.duration_ns,
                shard_duration_ns: policy.shard_duration_ns,
                future_limit_ns: policy.future_limit_ns,
                past_limit_ns: policy.past_limit_ns,
                replication: policy.replication,
                default: policy.name == database.default_policy,
            });
            Some(policies.collect())
        })
    }

    fn measurements(&self, database: &str, policy: Option<&str>) -> Vec<String> {
        let names: BTreeSet<String> = self
            .tables(database, policy)
            .into_iter()
            .filter(|table| table.series_count() > 0)
            .map(|table| table.name().measurement.clone())
            .collect();
        names.into_iter().collect()
    }

    fn has_measurement(&self, database: &str, policy: Option<&str>, name: &str) -> bool {
        let tables = self.measurement_tables(database, name);
        let in_policy = |table: &&Arc<Table>| policy.is_none_or(|policy| table.policy() == policy);
        let mut matching = tables.iter().filter(in_policy);
        matching.any(|table| table.series_count() > 0)
    }

    fn table(&self, name: &TableName) -> Option<TableInfo> {
        let table = self.find_table(name)?;
        let fields = table.fields();
        if table.series_count() == 0 && fields.is_empty() {
            return None;
        }
        // InfluxDB's index holds the tags of a measurement across all its policies.
        let mut tag_keys = BTreeSet::new();
        for table in self.measurement_tables(&name.database, &name.measurement) {
            tag_keys.extend(table.tag_keys());
        }
        Some(TableInfo {
            fields,
            other_types: table.other_types(),
            tag_keys: tag_keys.into_iter().collect(),
        })
    }

    fn field_types(&self, name: &TableName) -> Vec<(String, FieldType)> {
        let Some(table) = self.find_table(name) else {
            return Vec::new();
        };
        table.field_types()
    }

    fn fields_in(&self, name: &TableName, time: TimeBounds) -> Vec<(String, FieldType)> {
        let Some(table) = self.find_table(name) else {
            return Vec::new();
        };
        let duration = self.shard_duration(name);
        let TimeBounds { min: from, max: to } = shard_range(time, duration);
        table.fields_in(TimeSpan::new(from, to))
    }

    fn shard_groups(&self, name: &TableName) -> Vec<i64> {
        let duration = self.shard_duration(name);
        let tables = self.find_table(name).into_iter();
        tables
            .flat_map(|table| table.shard_groups(duration))
            .collect()
    }

    fn series(
        &self,
        database: &str,
        measurement: &str,
        selection: SeriesSelection<'_>,
        limit: usize,
        visit: &mut dyn FnMut(&[TagPair<'_>]) -> bool,
    ) -> Result<(), QueryError> {
        let mut selected = self.select_series(database, measurement, selection)?;
        if selected.len() == 1
            && let Some(only) = selected.pop()
        {
            only.visit(limit, visit);
            return Ok(());
        }
        // The first `limit` keys overall must be among the first `limit` keys of their own tables.
        let mut keys: BTreeSet<Vec<u8>> = BTreeSet::new();
        for table_series in selected {
            let ids = table_series.first_ids(limit);
            table_series.table.with_series(|series| {
                keys.extend(ids.into_iter().map(|id| series.key(id).to_vec()));
            });
        }
        for key in keys.into_iter().take(limit) {
            if !visit(&tag_pairs(&key).collect::<Vec<_>>()) {
                break;
            }
        }
        Ok(())
    }

    fn series_count(
        &self,
        database: &str,
        measurement: &str,
        selection: SeriesSelection<'_>,
    ) -> Result<usize, QueryError> {
        let mut selected = self.select_series(database, measurement, selection)?;
        // To count shared keys once, a key is counted only if no later table has it. The largest table is sorted last,
        // so its keys never need to be read.
        selected.sort_by_key(TableSeries::len);
        let mut count = 0;
        for (index, table_series) in selected.iter().enumerate() {
            let others = &selected[index + 1..];
            if others.is_empty() {
                count += table_series.len();
                continue;
            }
            for id in table_series.ids() {
                let key = table_series.table.series_key(id);
                count += usize::from(!others.iter().any(|other| other.contains_key(&key)));
            }
        }
        Ok(count)
    }

    fn tag_keys(
        &self,
        database: &str,
        measurement: &str,
        selection: SeriesSelection<'_>,
    ) -> Result<Vec<String>, QueryError> {
        let selected = self.select_series(database, measurement, selection)?;
        Ok(matching_tag_keys(&selected, &|_| true)
            .into_iter()
            .collect())
    }

    fn tag_values(
        &self,
        database: &str,
        measurement: &str,
        request: &TagValuesRequest<'_>,
        visit: &mut dyn FnMut(&str, &str),
    ) -> Result<(), QueryError> {
        let selected = self.select_series(database, measurement, request.selection)?;
        let (mut visited, mut skipped) = (0, 0);
        for key in matching_tag_keys(&selected, request.key_filter) {
            if visited == request.limit {
                break;
            }
            visit_values(&selected, &key, request, &mut |value| {
                if skipped < request.offset {
                    skipped += 1;
                } else {
                    visited += 1;
                    visit(&key, value);
                }
                visited < request.limit
            });
        }
        Ok(())
    }

    fn tag_value_count(
        &self,
        database: &str,
        measurement: &str,
        selection: SeriesSelection<'_>,
        key_filter: &dyn Fn(&str) -> bool,
    ) -> Result<usize, QueryError> {
        let selected = self.select_series(database, measurement, selection)?;
        let keys = matching_tag_keys(&selected, key_filter);
        let mut count = 0;
        if let ([only], Some(key)) = (selected.as_slice(), keys.first())
            && keys.len() == 1
        {
            let Some(series) = &only.series else {
                return Ok(only.table.tag_value_count(key));
            };
            only.table.visit_tag_values(key, Some(series), &mut |_| {
                count += 1;
                true
            });
            return Ok(count);
        }
        let mut values = BTreeSet::new();
        for (key, table_series) in keys
            .iter()
            .flat_map(|key| selected.iter().map(move |table_series| (key, table_series)))
        {
            let series = table_series.series.as_ref();
            table_series
                .table
                .visit_tag_values(key, series, &mut |value| {
                    if !values.contains(value) {
                        values.insert(value.to_owned());
                    }
                    true
                });
        }
        Ok(values.len())
    }
}

/// The matching tag keys of all selected series.
fn matching_tag_keys(
    selected: &[TableSeries],
    key_filter: &dyn Fn(&str) -> bool,
) -> BTreeSet<String> {
    let mut keys = BTreeSet::new();
    for table_series in selected {
        table_series.table.with_series(|series| {
            let table_keys = series.tag_keys(table_series.series.as_ref(), key_filter);
            keys.extend(table_keys.map(str::to_owned));
        });
    }
    keys
}

/// Calls `visit` for each matching value of a tag, in order, until it returns false.
fn visit_values(
    selected: &[TableSeries],
    key: &str,
    request: &TagValuesRequest<'_>,
    visit: &mut dyn FnMut(&str) -> bool,
) {
    let mut visit_matching = |value: &str| !(request.value_filter)(value) || visit(value);
    if let [only] = selected {
        let series = only.series.as_ref();
        only.table
            .visit_tag_values(key, series, &mut visit_matching);
        return;
    }
    // The first `max_values` values overall must be among the first `max_values` values of their own tables.
    let max_values = request.limit.saturating_add(request.offset);
    let mut values: BTreeSet<String> = BTreeSet::new();
    for table_series in selected {
        let mut match_count = 0;
        let series = table_series.series.as_ref();
        table_series
            .table
            .visit_tag_values(key, series, &mut |value| {
                if (request.value_filter)(value) {
                    match_count += 1;
                    if !values.contains(value) {
                        values.insert(value.to_owned());
                    }
                }
                match_count < max_values
            });
    }
    values.iter().all(|value| visit(value));
}

/// A subset of a table's series, or all of them if `series` is `None`.
struct TableSeries {
    table: Arc<Table>,
    series: Option<SeriesSet>,
}

/// The number of series whose tags are read each time the lock is taken.
const SERIES_PER_LOCK: usize = 1024;

impl TableSeries {
    fn len(&self) -> usize {
        match &self.series {
            Some(series) => series.len() as usize,
            None => self.table.series_count(),
        }
    }

    fn ids(&self) -> SeriesSet {
        match &self.series {
            Some(series) => series.clone(),
            None => self.table.series(),
        }
    }

    fn contains_key(&self, key: &[u8]) -> bool {
        let id = self.table.find_series(key);
        id.is_some_and(|id| self.series.as_ref().is_none_or(|set| set.contains(id)))
    }

    /// The first `limit` series in key order.
    fn first_ids(&self, limit: usize) -> Vec<SeriesId> {
        self.table.first_series(self.series.as_ref(), limit)
    }

    /// Calls `visit` for the first `limit` series, until it returns false.
    fn visit(&self, limit: usize, visit: &mut dyn FnMut(&[TagPair<'_>]) -> bool) {
        for chunk in self.first_ids(limit).chunks(SERIES_PER_LOCK) {
            // Copies the keys into one buffer, so that the lock is not held during the visits.
            let (mut keys, mut ends) = (Vec::new(), Vec::with_capacity(chunk.len()));
            self.table.with_series(|series| {
                for id in chunk {
                    keys.extend_from_slice(series.key(*id));
                    ends.push(keys.len());
                }
            });
            let mut start = 0;
            for end in ends {
                let tags: Vec<TagPair<'_>> = tag_pairs(&keys[start..end]).collect();
                if !visit(&tags) {
                    return;
                }
                start = end;
            }
        }
    }
}
