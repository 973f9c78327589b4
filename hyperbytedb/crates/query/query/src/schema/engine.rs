//! Implements the schema interface of the query engine on the storage engine.

use std::collections::BTreeSet;
use std::sync::Arc;

use points::FieldType;
use storage::{
    Engine, FieldSelection, Policy, PolicyName, Schema, SeriesFilter, Table, TagListing, TimeSpan,
};

use crate::context::QueryContext;
use crate::error::QueryError;
use crate::scan::TableName;
use crate::schema::table_series::{ROW_STEPS, TableSeries};
use crate::schema::{
    PolicyInfo, SchemaView, SeriesKeys, SeriesSelection, TableInfo, TagValuesRequest,
    VisibleDatabases,
};

/// A [`SchemaView`] over the storage engine.
pub struct EngineSchema {
    engine: Arc<Engine>,
    /// If set, only these policies exist, and only under these names.
    visible: Option<VisibleDatabases>,
}

impl EngineSchema {
    #[must_use]
    pub fn new(engine: Arc<Engine>) -> Self {
        Self {
            engine,
            visible: None,
        }
    }

    /// A view of only some policies.
    #[must_use]
    pub fn restricted(engine: Arc<Engine>, visible: VisibleDatabases) -> Self {
        Self {
            engine,
            visible: Some(visible),
        }
    }

    /// The tables of one policy or of all. `find` gives the candidates in a real database.
    fn find_tables(
        &self,
        database: &str,
        policy: Option<&str>,
        find: impl Fn(&Schema, &str) -> Vec<Arc<Table>>,
    ) -> Vec<Arc<Table>> {
        let in_policy = |database: &str, policy: Option<&str>| {
            let mut tables = self.engine.with_schema(|schema| find(schema, database));
            tables.retain(|table| policy.is_none_or(|policy| table.policy() == policy));
            tables
        };
        let Some(visible) = &self.visible else {
            return in_policy(database, policy);
        };
        let policies = visible.get(database).into_iter().flatten();
        let policies = policies.filter(|visible| policy.is_none_or(|name| visible.name == name));
        // Several names may lead to one policy.
        let targets: BTreeSet<_> = policies.map(|visible| &visible.target).collect();
        let tables = targets.into_iter();
        tables
            .flat_map(|(database, policy)| in_policy(database, Some(policy)))
            .collect()
    }

    fn tables(&self, database: &str, policy: Option<&str>) -> Vec<Arc<Table>> {
        self.find_tables(database, policy, |schema, database| {
            schema.tables(Some(database))
        })
    }

    fn measurement_tables(
        &self,
        database: &str,
        policy: Option<&str>,
        measurement: &str,
    ) -> Vec<Arc<Table>> {
        self.find_tables(database, policy, |schema, database| {
            schema.measurement_tables(database, measurement)
        })
    }

    /// The real names of a table's database and policy.
    fn target<'a>(&'a self, name: &'a TableName) -> Option<PolicyName<'a>> {
        let Some(visible) = &self.visible else {
            return Some(PolicyName {
                database: &name.database,
                policy: &name.policy,
            });
        };
        let mut policies = visible.get(&name.database)?.iter();
        let (database, policy) = &policies.find(|policy| policy.name == name.policy)?.target;
        Some(PolicyName { database, policy })
    }

    /// The selected series of each table that has any. For a `listing`, they may be only enough to produce it.
    fn select_series<'a>(
        &self,
        database: &str,
        measurement: &str,
        selection: SeriesSelection<'a>,
        listing: Option<TagListing<'_>>,
    ) -> Result<Vec<TableSeries<'a>>, QueryError> {
        let mut selected = Vec::new();
        for table in self.measurement_tables(database, selection.policy, measurement) {
            selected.extend(TableSeries::select(
                &self.engine,
                table,
                selection,
                listing,
            )?);
        }
        Ok(selected)
    }

    fn find_table(&self, name: &TableName) -> Option<Arc<Table>> {
        let target = self.target(name)?;
        self.engine
            .with_schema(|schema| schema.find_table(target, &name.measurement).cloned())
    }
}

impl SchemaView for EngineSchema {
    fn await_deletes(&self) {
        self.engine.await_deletes();
    }

    fn databases(&self) -> Vec<String> {
        if let Some(visible) = &self.visible {
            return visible.keys().cloned().collect();
        }
        self.engine
            .with_schema(|schema| schema.databases.keys().cloned().collect())
    }

    fn policies(&self, database: &str) -> Option<Vec<PolicyInfo>> {
        self.engine.with_schema(|schema| {
            if let Some(visible) = &self.visible {
                let policies = visible.get(database)?.iter().filter_map(|visible| {
                    let (database, policy) = &visible.target;
                    let policy = find_policy(schema, PolicyName { database, policy })?;
                    Some(policy_info(&visible.name, policy, visible.is_default))
                });
                return Some(policies.collect());
            }
            let database = schema.databases.get(database)?;
            let policies = database.policies.iter().map(|policy| {
                policy_info(&policy.name, policy, policy.name == database.default_policy)
            });
            Some(policies.collect())
        })
    }

    fn measurements(&self, database: &str, policy: Option<&str>) -> Vec<String> {
        self.measurements_for(database, policy, &SeriesFilter::Const(true))
    }

    fn measurements_for(
        &self,
        database: &str,
        policy: Option<&str>,
        filter: &SeriesFilter,
    ) -> Vec<String> {
        let names: BTreeSet<String> = self
            .tables(database, policy)
            .into_iter()
            .filter(|table| self.engine.may_have_series(table, filter))
            .filter(|table| self.engine.has_series(table))
            .map(|table| table.name().measurement.clone())
            .collect();
        names.into_iter().collect()
    }

    fn has_measurement(&self, database: &str, policy: Option<&str>, name: &str) -> bool {
        let tables = self.measurement_tables(database, policy, name);
        tables.iter().any(|table| self.engine.has_series(table))
    }

    fn table(&self, name: &TableName, fields: FieldSelection<'_>) -> Option<TableInfo> {
        let table = self.find_table(name)?;
        if table.series_count() == 0 && !table.has_fields() {
            return None;
        }
        // InfluxDB's index holds the tags of a measurement across all its policies.
        let mut tag_keys = BTreeSet::new();
        for table in self.measurement_tables(&name.database, None, &name.measurement) {
            tag_keys.extend(self.engine.tag_keys(&table));
        }
        Some(TableInfo {
            fields: table.selected_fields(fields),
            other_types: table.other_types(),
            tag_keys: tag_keys.into_iter().collect(),
        })
    }

    fn check_complete(&self, name: &TableName) -> Result<(), QueryError> {
        let table = self.find_table(name);
        Ok(table.map_or(Ok(()), |table| self.engine.check_complete(&table))?)
    }

    fn field_types(&self, name: &TableName) -> Vec<(String, FieldType)> {
        let Some(table) = self.find_table(name) else {
            return Vec::new();
        };
        let mut fields = table.field_types(TimeSpan::ALL);
        fields.retain(|(field, _)| FieldSelection::Listed.contains(field));
        fields
    }

    fn fields_in(
        &self,
        name: &TableName,
        time: TimeSpan,
        fields: FieldSelection<'_>,
        context: &QueryContext,
    ) -> Result<Vec<(String, FieldType)>, QueryError> {
        let Some(table) = self.find_table(name) else {
            return Ok(Vec::new());
        };
        if context.scan_budget.reads_expired() {
            return Ok(self.engine.fields_with_expired(&table, time, fields)?);
        }
        Ok(self.engine.fields_in(&table, time, fields)?)
    }

    fn type_periods(&self, name: &TableName, time: TimeSpan) -> Vec<TimeSpan> {
        let Some(table) = self.find_table(name) else {
            return Vec::new();
        };
        self.engine
            .type_period_starts(&table, time)
            .into_iter()
            .map(|start| self.engine.type_period(&table, start))
            .collect()
    }

    fn series(
        &self,
        database: &str,
        measurement: &str,
        selection: SeriesSelection<'_>,
        limit: usize,
    ) -> Result<SeriesKeys, QueryError> {
        // The first `limit` keys overall must be among the first `limit` keys of their own tables.
        let keys = self
            .select_series(database, measurement, selection, None)?
            .into_iter()
            .map(|table_series| table_series.into_keys(limit))
            .reduce(merge_keys);
        Ok(Box::new(keys.into_iter().flatten().take(limit)))
    }

    fn series_count(
        &self,
        database: &str,
        measurement: &str,
        selection: SeriesSelection<'_>,
    ) -> Result<usize, QueryError> {
        let mut selected = self.select_series(database, measurement, selection, None)?;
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
            if !selection
                .budget
                .spend(table_series.len() as u64 * ROW_STEPS)
            {
                break;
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
        let listing = Some(TagListing::Keys);
        let selected = self.select_series(database, measurement, selection, listing)?;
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
        let listing = Some(TagListing::Values {
            key_filter: request.key_filter,
            value_filter: request.value_filter,
            count: request.end(),
        });
        let selected = self.select_series(database, measurement, request.selection, listing)?;
        let budget = request.selection.budget;
        let mut visited = 0;
        let mut skipped = 0;
        for key in matching_tag_keys(&selected, request.key_filter) {
            if visited == request.limit {
                break;
            }
            let max_values = request.end() - skipped - visited;
            visit_values(&selected, &key, request, max_values, &mut |value| {
                if skipped < request.offset {
                    skipped += 1;
                    return true;
                }
                visited += 1;
                visit(&key, value);
                budget.spend(ROW_STEPS) && visited < request.limit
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
        let listing = Some(TagListing::Values {
            key_filter,
            value_filter: &|_| true,
            count: usize::MAX,
        });
        let selected = self.select_series(database, measurement, selection, listing)?;
        let keys = matching_tag_keys(&selected, key_filter);
        if let ([only], Some(key)) = (selected.as_slice(), keys.first())
            && keys.len() == 1
        {
            return Ok(only.value_count(key));
        }
        let mut values = BTreeSet::new();
        for key in &keys {
            for table_series in &selected {
                table_series.visit_values(key, usize::MAX, &mut |value| {
                    if !values.contains(value) {
                        values.insert(value.to_owned());
                    }
                    selection.budget.spend(ROW_STEPS)
                });
            }
        }
        Ok(values.len())
    }
}

fn find_policy<'a>(schema: &'a Schema, name: PolicyName<'_>) -> Option<&'a Policy> {
    schema
        .databases
        .get(name.database)?
        .policy(Some(name.policy))
        .ok()
}

fn policy_info(name: &str, policy: &Policy, default: bool) -> PolicyInfo {
    PolicyInfo {
        name: name.to_string(),
        duration_ns: policy.duration_ns,
        shard_duration_ns: policy.shard_duration_ns,
        future_limit_ns: policy.future_limit_ns,
        past_limit_ns: policy.past_limit_ns,
        replication: policy.replication,
        default,
    }
}

/// Merges sorted keys, and lists those of both sides once.
fn merge_keys(left: SeriesKeys, right: SeriesKeys) -> SeriesKeys {
    let mut left = left.peekable();
    let mut right = right.peekable();
    Box::new(std::iter::from_fn(move || {
        let Some(left_key) = left.peek() else {
            return right.next();
        };
        match right.next_if(|right_key| right_key <= left_key) {
            Some(key) => left.next_if_eq(&key).or(Some(key)),
            None => left.next(),
        }
    }))
}

/// The matching tag keys of all selected series.
fn matching_tag_keys(
    selected: &[TableSeries<'_>],
    key_filter: &dyn Fn(&str) -> bool,
) -> BTreeSet<String> {
    let keys = selected
        .iter()
        .flat_map(|series| series.tag_keys(key_filter));
    keys.collect()
}

/// Calls `visit` for each matching value of a tag, in order, until it returns false, as it must after `max_values`.
fn visit_values(
    selected: &[TableSeries<'_>],
    key: &str,
    request: &TagValuesRequest<'_>,
    max_values: usize,
    visit: &mut dyn FnMut(&str) -> bool,
) {
    if let [only] = selected {
        let mut visit_matching = |value: &str| !(request.value_filter)(value) || visit(value);
        return only.visit_values(key, max_values, &mut visit_matching);
    }
    // The first `max_values` values overall must be among the first `max_values` values of their own tables.
    let mut values: BTreeSet<String> = BTreeSet::new();
    for table_series in selected {
        let mut match_count = 0;
        table_series.visit_values(key, max_values, &mut |value| {
            if !(request.value_filter)(value) {
                return true;
            }
            match_count += 1;
            if !values.contains(value) {
                values.insert(value.to_owned());
            }
            request.selection.budget.spend(ROW_STEPS) && match_count < max_values
        });
    }
    values.iter().all(|value| visit(value));
}
