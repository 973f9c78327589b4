//! An in-memory database: the simplest possible reader and schema.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arrow_array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use arrow_schema::{Field, Schema};
use influxql::ast::DataType;
use storage::FieldSelection;

use crate::context::QueryContext;
use crate::error::QueryError;
use crate::expression::column::{Column, ColumnBuilder};
use crate::expression::compare_with_number;
use crate::expression::value::Value;
use crate::scan::{
    AggregateCall, AggregateFunction, BatchStream, Condition, FieldRef, FieldType, GroupVisitor,
    Scan, ScanOutput, ScanPlan, ScanReader, ScanWindow, TableName, TestInput, TimeSpan,
};
use crate::schema::{
    PolicyInfo, SchemaView, SeriesKeys, SeriesSelection, TableInfo, TagValuesRequest,
};

type Tags = Vec<(String, String)>;

#[derive(Debug, Clone)]
pub struct Row {
    pub tags: Tags,
    pub time: i64,
    pub fields: BTreeMap<String, Value>,
}

/// The points of a measurement in a policy.
#[derive(Debug, Clone, Default)]
pub struct Table {
    pub types: BTreeMap<String, FieldType>,
    pub rows: Vec<Row>,
}

#[derive(Debug, Clone, Default)]
pub struct Database {
    pub policies: Vec<PolicyInfo>,
    /// Keyed by policy and measurement.
    pub tables: BTreeMap<(String, String), Table>,
}

#[derive(Debug, Clone, Default)]
pub struct MemoryDatabase {
    pub databases: BTreeMap<String, Database>,
    /// The number of rows per batch.
    pub batch_rows: usize,
}

fn value_type(value: &Value) -> Option<FieldType> {
    Some(match value {
        Value::Float(_) => FieldType::Float,
        Value::Integer(_) => FieldType::Integer,
        Value::Unsigned(_) => FieldType::Unsigned,
        Value::String(_) => FieldType::String,
        Value::Boolean(_) => FieldType::Boolean,
        Value::StringList(_) | Value::Null => return None,
    })
}

fn column_type(field_type: FieldType) -> DataType {
    match field_type {
        FieldType::Float => DataType::Float,
        FieldType::Integer => DataType::Integer,
        FieldType::Unsigned => DataType::Unsigned,
        FieldType::String => DataType::String,
        FieldType::Boolean => DataType::Boolean,
    }
}

impl MemoryDatabase {
    /// Creates a database with the policy `autogen`.
    pub fn with_database(name: &str) -> MemoryDatabase {
        let mut db = MemoryDatabase {
            batch_rows: 7,
            ..MemoryDatabase::default()
        };
        db.create_database(name);
        db
    }

    pub fn create_database(&mut self, name: &str) {
        let policy = PolicyInfo {
            name: "autogen".to_owned(),
            duration_ns: 0,
            shard_duration_ns: 7 * 24 * 3_600_000_000_000,
            future_limit_ns: 0,
            past_limit_ns: 0,
            replication: 1,
            default: true,
        };
        self.databases
            .entry(name.to_owned())
            .or_insert_with(|| Database {
                policies: vec![policy],
                tables: BTreeMap::new(),
            });
    }

    /// Writes a point. Fields whose type conflicts with the existing one are left out.
    pub fn write(
        &mut self,
        database: &str,
        policy: &str,
        measurement: &str,
        tags: &Tags,
        fields: &[(String, Value)],
        time: i64,
    ) {
        let Some(database) = self.databases.get_mut(database) else {
            return;
        };
        let table = database
            .tables
            .entry((policy.to_owned(), measurement.to_owned()))
            .or_default();
        let mut accepted = BTreeMap::new();
        for (name, value) in fields {
            let Some(field_type) = value_type(value) else {
                continue;
            };
            if *table.types.entry(name.clone()).or_insert(field_type) == field_type {
                accepted.insert(name.clone(), value.clone());
            }
        }
        if accepted.is_empty() {
            return;
        }
        let mut sorted = tags.clone();
        sorted.sort();
        let is_same_point = |row: &&mut Row| row.time == time && row.tags == sorted;
        match table.rows.iter_mut().find(is_same_point) {
            Some(row) => row.fields.extend(accepted),
            None => table.rows.push(Row {
                tags: sorted,
                time,
                fields: accepted,
            }),
        }
    }

    fn table(&self, name: &TableName) -> Option<&Table> {
        self.databases
            .get(&name.database)?
            .tables
            .get(&(name.policy.clone(), name.measurement.clone()))
    }
}

/// The start of the shard that contains a time. Weeks begin on Monday.
fn shard_start(time: i64, duration: i64) -> i64 {
    let year_one = 62_135_596_800_i128 * 1_000_000_000;
    let offset = (i128::from(time) + year_one).rem_euclid(i128::from(duration));
    i64::try_from(i128::from(time) - offset).unwrap_or(i64::MIN)
}

impl SchemaView for MemoryDatabase {
    fn databases(&self) -> Vec<String> {
        self.databases.keys().cloned().collect()
    }

    fn policies(&self, database: &str) -> Option<Vec<PolicyInfo>> {
        Some(self.databases.get(database)?.policies.clone())
    }

    fn measurements(&self, database: &str, policy: Option<&str>) -> Vec<String> {
        let Some(database) = self.databases.get(database) else {
            return Vec::new();
        };
        let mut names: Vec<String> = database
            .tables
            .iter()
            .filter(|((table_policy, _), table)| {
                policy.is_none_or(|policy| policy == table_policy) && !table.rows.is_empty()
            })
            .map(|((_, name), _)| name.clone())
            .collect();
        names.sort();
        names.dedup();
        names
    }

    fn has_measurement(&self, database: &str, policy: Option<&str>, name: &str) -> bool {
        self.measurements(database, policy)
            .iter()
            .any(|measurement| measurement == name)
    }

    fn table(&self, table: &TableName, fields: FieldSelection<'_>) -> Option<TableInfo> {
        let data = MemoryDatabase::table(self, table)?;
        let mut tag_keys: Vec<String> = data
            .rows
            .iter()
            .flat_map(|row| row.tags.iter().map(|(key, _)| key.clone()))
            .collect();
        tag_keys.sort();
        tag_keys.dedup();
        Some(TableInfo {
            fields: data
                .types
                .iter()
                .filter(|(name, _)| fields.contains(name))
                .map(|(n, t)| (n.clone(), *t))
                .collect(),
            other_types: Vec::new(),
            tag_keys,
        })
    }

    fn fields_in(
        &self,
        table: &TableName,
        time: TimeSpan,
        fields: FieldSelection<'_>,
        _context: &QueryContext,
    ) -> Result<Vec<(String, FieldType)>, QueryError> {
        let duration = self
            .policies(&table.database)
            .and_then(|policies| policies.into_iter().find(|p| p.name == table.policy))
            .map_or(604_800_000_000_000, |policy| policy.shard_duration_ns);
        let Some(data) = MemoryDatabase::table(self, table) else {
            return Ok(Vec::new());
        };
        let has_field = |name: &str| {
            data.rows.iter().any(|row| {
                let start = shard_start(row.time, duration);
                row.fields.contains_key(name)
                    && start <= time.last
                    && start.saturating_add(duration) > time.first
            })
        };
        Ok(data
            .types
            .iter()
            .filter(|(name, _)| fields.contains(name) && has_field(name))
            .map(|(name, field_type)| (name.clone(), *field_type))
            .collect())
    }

    fn series(
        &self,
        database: &str,
        measurement: &str,
        selection: SeriesSelection<'_>,
        limit: usize,
    ) -> Result<SeriesKeys, QueryError> {
        let keys = self
            .select_series(database, measurement, selection)
            .into_iter()
            .map(|tags| storage::encode_key(&points::TagSet(tags)));
        Ok(Box::new(keys.take(limit)))
    }

    fn series_count(
        &self,
        database: &str,
        measurement: &str,
        selection: SeriesSelection<'_>,
    ) -> Result<usize, QueryError> {
        Ok(self.select_series(database, measurement, selection).len())
    }

    fn tag_keys(
        &self,
        database: &str,
        measurement: &str,
        selection: SeriesSelection<'_>,
    ) -> Result<Vec<String>, QueryError> {
        let series = self.select_series(database, measurement, selection);
        let keys: BTreeSet<String> = series.into_iter().flatten().map(|(key, _)| key).collect();
        Ok(keys.into_iter().collect())
    }

    fn tag_values(
        &self,
        database: &str,
        measurement: &str,
        request: &TagValuesRequest<'_>,
        visit: &mut dyn FnMut(&str, &str),
    ) -> Result<(), QueryError> {
        let series = self.select_series(database, measurement, request.selection);
        let pairs: BTreeSet<(String, String)> = series.into_iter().flatten().collect();
        let is_match = |(key, value): &(String, String)| {
            (request.key_filter)(key) && (request.value_filter)(value)
        };
        let matching = pairs.into_iter().filter(is_match);
        for (key, value) in matching.skip(request.offset).take(request.limit) {
            visit(&key, &value);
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
        let series = self.select_series(database, measurement, selection);
        let pairs = series
            .into_iter()
            .flatten()
            .filter(|(key, _)| key_filter(key));
        let values: BTreeSet<String> = pairs.map(|(_, value)| value).collect();
        Ok(values.len())
    }
}

impl MemoryDatabase {
    fn select_series(
        &self,
        database: &str,
        measurement: &str,
        selection: SeriesSelection<'_>,
    ) -> Vec<Tags> {
        let Some(database) = self.databases.get(database) else {
            return Vec::new();
        };
        let is_selected = |row: &&Row| {
            selection.time.is_none_or(|time| time.contains(row.time))
                && selection.filter.matches(&|key| {
                    let tag = row.tags.iter().find(|(tag_key, _)| tag_key == key);
                    tag.map_or("", |(_, value)| value.as_str())
                })
        };
        let mut series: Vec<Tags> = database
            .tables
            .iter()
            .filter(|((table_policy, name), _)| {
                name == measurement && selection.policy.is_none_or(|policy| policy == table_policy)
            })
            .flat_map(|(_, table)| table.rows.iter().filter(is_selected))
            .map(|row| row.tags.clone())
            .collect();
        let key = |tags: &Tags| {
            let parts: Vec<String> = tags.iter().map(|(k, v)| format!(",{k}={v}")).collect();
            parts.concat()
        };
        series.sort_by_key(key);
        series.dedup();
        series
    }
}

impl Row {
    fn tag(&self, key: &str) -> String {
        let tag = self.tags.iter().find(|(tag_key, _)| tag_key == key);
        tag.map(|(_, value)| value.clone()).unwrap_or_default()
    }
}

impl Row {
    fn meets(&self, condition: &Condition) -> bool {
        let values = |field: &FieldRef| {
            let value = self.fields.get(&field.name).unwrap_or(&Value::Null);
            let column = Column::repeated(value, 1).cast(column_type(field.field_type));
            column.to_array()
        };
        match condition {
            Condition::Tags(filter) => filter.matches(&|key| {
                let tag = self.tags.iter().find(|(tag, _)| tag == key);
                tag.map_or("", |(_, value)| value.as_str())
            }),
            Condition::Field(comparison) => {
                compare_with_number(&values(&comparison.field), comparison).value(0)
            }
            Condition::Computed(test) => {
                let inputs = test.inputs().iter().map(|input| match input {
                    TestInput::Tag(key) => {
                        Column::repeated(&Value::String(self.tag(key)), 1).to_array()
                    }
                    TestInput::Field(field) => values(field),
                    TestInput::Time => Column::repeated(&Value::Integer(self.time), 1).to_array(),
                });
                test.evaluate(&inputs.collect::<Vec<_>>(), 1).value(0)
            }
            Condition::All(parts) => parts.iter().all(|part| self.meets(part)),
            Condition::Any(parts) => parts.iter().any(|part| self.meets(part)),
        }
    }
}

impl ScanReader for MemoryDatabase {
    fn scan(&self, scan: &Scan, _context: &QueryContext) -> Result<BatchStream, QueryError> {
        let empty = Table::default();
        let table = MemoryDatabase::table(self, &scan.table).unwrap_or(&empty);
        let in_time_range = |row: &&Row| scan.time.contains(row.time);
        let mut rows: Vec<&Row> = table.rows.iter().filter(in_time_range).collect();
        if let Some(filter) = &scan.filter {
            rows.retain(|row| row.meets(&filter.condition));
        }
        let mut groups: BTreeMap<Vec<String>, Vec<&Row>> = BTreeMap::new();
        for row in rows {
            let key = scan.dimensions.iter().map(|key| row.tag(key)).collect();
            groups.entry(key).or_default().push(row);
        }
        for group in groups.values_mut() {
            group.sort_by(|a, b| a.time.cmp(&b.time).then_with(|| a.tags.cmp(&b.tags)));
            if scan.descending {
                group.reverse();
            }
        }
        let mut builder = ResultBuilder::new(scan);
        for (key, group) in &groups {
            match &scan.output {
                ScanOutput::Rows { .. } => builder.push_rows(key, group, &scan.output),
                ScanOutput::Aggregates { window, calls } => {
                    builder.push_aggregates(key, group, *window, calls, scan)?;
                }
            }
        }
        let batch = builder.finish()?;
        let step = self.batch_rows.max(1);
        let batches: Vec<_> = (0..batch.num_rows())
            .step_by(step)
            .map(|from| Ok(batch.slice(from, step.min(batch.num_rows() - from))))
            .collect();
        Ok(Box::new(batches.into_iter()))
    }

    fn visit_groups(
        &self,
        scan: &Scan,
        _context: &QueryContext,
        visit: &mut GroupVisitor<'_>,
    ) -> Result<(), QueryError> {
        let rows = MemoryDatabase::table(self, &scan.table)
            .into_iter()
            .flat_map(|table| &table.rows)
            .filter(|row| scan.time.contains(row.time))
            .filter(|row| {
                scan.filter
                    .iter()
                    .all(|filter| row.meets(&filter.condition))
            });
        for row in rows {
            let values: Vec<_> = scan
                .dimensions
                .iter()
                .map(|key| row.tag(key).into())
                .collect();
            visit(&values);
        }
        Ok(())
    }

    fn explain(
        &self,
        scan: &Scan,
        _context: &QueryContext,
    ) -> Result<Option<ScanPlan>, QueryError> {
        Ok(MemoryDatabase::table(self, &scan.table).map(|_| ScanPlan {
            executor: "memory",
            ..ScanPlan::default()
        }))
    }
}

/// The result, column by column.
struct ResultBuilder {
    dimensions: Vec<Vec<String>>,
    times: Vec<i64>,
    columns: Vec<ColumnBuilder>,
}

impl ResultBuilder {
    fn new(scan: &Scan) -> ResultBuilder {
        let types: Vec<DataType> = match &scan.output {
            ScanOutput::Rows { fields, tags, .. } => fields
                .iter()
                .map(|field| column_type(field.field_type))
                .chain(tags.iter().map(|_| DataType::String))
                .collect(),
            ScanOutput::Aggregates { calls, .. } => calls
                .iter()
                .flat_map(|call| {
                    let value = match call.function {
                        AggregateFunction::Count | AggregateFunction::CountDistinct => {
                            DataType::Integer
                        }
                        AggregateFunction::Mean
                        | AggregateFunction::Stddev
                        | AggregateFunction::Median => DataType::Float,
                        _ => column_type(call.field.field_type),
                    };
                    let time = call.with_time.then_some(DataType::Integer);
                    std::iter::once(value).chain(time)
                })
                .collect(),
        };
        ResultBuilder {
            dimensions: vec![Vec::new(); scan.dimensions.len()],
            times: Vec::new(),
            columns: types
                .into_iter()
                .map(|t| ColumnBuilder::new(Some(t)))
                .collect(),
        }
    }

    fn begin_row(&mut self, key: &[String], time: i64) {
        for (column, value) in self.dimensions.iter_mut().zip(key) {
            column.push(value.clone());
        }
        self.times.push(time);
    }

    fn push_rows(&mut self, key: &[String], group: &[&Row], output: &ScanOutput) {
        let ScanOutput::Rows {
            fields,
            tags,
            limit,
            ..
        } = output
        else {
            return;
        };
        let mut remaining = limit.unwrap_or(u64::MAX);
        for row in group {
            if remaining == 0 || !fields.iter().any(|f| row.fields.contains_key(&f.name)) {
                continue;
            }
            remaining -= 1;
            self.begin_row(key, row.time);
            let values = fields
                .iter()
                .map(|field| {
                    let value = row.fields.get(&field.name).unwrap_or(&Value::Null);
                    value.cast(column_type(field.field_type))
                })
                .chain(tags.iter().map(|tag| Value::String(row.tag(tag))));
            for (column, value) in self.columns.iter_mut().zip(values) {
                column.push(&value);
            }
        }
    }

    fn push_aggregates(
        &mut self,
        key: &[String],
        group: &[&Row],
        window: Option<ScanWindow>,
        calls: &[AggregateCall],
        scan: &Scan,
    ) -> Result<(), QueryError> {
        let start = |time: i64| match window {
            Some(ScanWindow::Fixed(w)) => time - (time - w.offset).rem_euclid(w.every),
            Some(ScanWindow::Calendar(buckets)) => buckets.window(time).0,
            None => scan.time.first,
        };
        let mut buckets: BTreeMap<i64, Vec<&Row>> = BTreeMap::new();
        for row in group {
            buckets.entry(start(row.time)).or_default().push(row);
        }
        let mut buckets: Vec<_> = buckets.into_iter().collect();
        if scan.descending {
            buckets.reverse();
        }
        for (start, rows) in buckets {
            let results: Vec<Option<(i64, Value)>> = calls
                .iter()
                .map(|call| aggregate(call, &rows, scan.descending))
                .collect();
            let overflows = |(call, result): (&AggregateCall, &Option<(i64, Value)>)| {
                call.function == AggregateFunction::CheckedSum
                    && matches!(result, Some((_, Value::Null)))
            };
            if calls.iter().zip(&results).any(overflows) {
                return Err(QueryError::SumOverflow { field: None });
            }
            if results.iter().all(Option::is_none) {
                continue;
            }
            self.begin_row(key, start);
            let mut index = 0;
            for (call, result) in calls.iter().zip(results) {
                let (time, value) = match result {
                    Some((time, value)) => (Value::Integer(time), value),
                    None => (Value::Null, Value::Null),
                };
                self.columns[index].push(&value);
                index += 1;
                if call.with_time {
                    self.columns[index].push(&time);
                    index += 1;
                }
            }
        }
        Ok(())
    }

    fn finish(self) -> Result<RecordBatch, QueryError> {
        let mut arrays: Vec<ArrayRef> = Vec::new();
        for values in self.dimensions {
            arrays.push(Arc::new(StringArray::from(values)));
        }
        arrays.push(Arc::new(Int64Array::from(self.times)));
        arrays.extend(self.columns.into_iter().map(|c| c.finish().to_array()));
        let fields: Vec<Field> = arrays
            .iter()
            .enumerate()
            .map(|(index, array)| Field::new(format!("c{index}"), array.data_type().clone(), true))
            .collect();
        RecordBatch::try_new(Arc::new(Schema::new(fields)), arrays)
            .map_err(|error| QueryError::Internal(error.to_string()))
    }
}

fn is_less(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Float(a), Value::Float(b)) => a < b,
        (Value::Integer(a), Value::Integer(b)) => a < b,
        (Value::Unsigned(a), Value::Unsigned(b)) => a < b,
        (Value::String(a), Value::String(b)) => a < b,
        (Value::Boolean(a), Value::Boolean(b)) => !a & b,
        _ => false,
    }
}

/// The value of an aggregate and the time of its point.
fn aggregate(call: &AggregateCall, rows: &[&Row], descending: bool) -> Option<(i64, Value)> {
    let data_type = column_type(call.field.field_type);
    let mut points: Vec<(i64, Value)> = rows
        .iter()
        .filter_map(|row| Some((row.time, row.fields.get(&call.field.name)?.cast(data_type))))
        .filter(|(_, value)| *value != Value::Null)
        .collect();
    points.sort_by_key(|(time, _)| *time);
    let first = points.first()?.clone();
    let floats = points
        .iter()
        .map(|(_, value)| match value.cast(DataType::Float) {
            Value::Float(v) => v,
            _ => 0.0,
        });
    let count = points.len();
    Some(match call.function {
        AggregateFunction::Count => (first.0, Value::Integer(count as i64)),
        AggregateFunction::CheckedSum if data_type != DataType::Float => {
            let sum = match data_type {
                DataType::Integer => exact_sum(&points).try_into().map(Value::Integer),
                _ => exact_sum(&points).try_into().map(Value::Unsigned),
            };
            (first.0, sum.unwrap_or(Value::Null))
        }
        AggregateFunction::Sum | AggregateFunction::CheckedSum => {
            let sum = match data_type {
                DataType::Float => Value::Float(floats.sum()),
                DataType::Integer => Value::Integer(exact_sum(&points) as i64),
                _ => Value::Unsigned(exact_sum(&points) as u64),
            };
            (first.0, sum)
        }
        AggregateFunction::Mean => {
            let sum = match data_type {
                DataType::Integer | DataType::Unsigned => exact_sum(&points) as f64,
                _ => floats.sum(),
            };
            (first.0, Value::Float(sum / count as f64))
        }
        AggregateFunction::Min => points
            .into_iter()
            .reduce(|a, b| if is_less(&b.1, &a.1) { b } else { a })?,
        AggregateFunction::Max => points
            .into_iter()
            .reduce(|a, b| if is_less(&a.1, &b.1) { b } else { a })?,
        AggregateFunction::First | AggregateFunction::Last => {
            let time = match call.function {
                AggregateFunction::First => first.0,
                _ => points.last()?.0,
            };
            let boolean_first =
                data_type == DataType::Boolean && call.function == AggregateFunction::First;
            points
                .into_iter()
                .filter(|(point_time, _)| *point_time == time)
                .reduce(|a, b| {
                    if is_less(&a.1, &b.1) != boolean_first {
                        b
                    } else {
                        a
                    }
                })?
        }
        other => {
            let (time, value) = distribution_aggregate(other, &points, descending)?;
            (time.unwrap_or(first.0), value)
        }
    })
}

/// Computes an aggregate over the distribution of the values. Also returns a time if the result is an actual point.
fn distribution_aggregate(
    function: AggregateFunction,
    points: &[(i64, Value)],
    descending: bool,
) -> Option<(Option<i64>, Value)> {
    let count = points.len();
    let float = |value: &Value| match value.cast(DataType::Float) {
        Value::Float(v) => v,
        _ => 0.0,
    };
    let by_value = || {
        let mut sorted = points.to_vec();
        if descending {
            sorted.reverse();
        }
        sorted.sort_by(|(_, a), (_, b)| is_less(b, a).cmp(&is_less(a, b)));
        sorted
    };
    Some(match function {
        AggregateFunction::CountDistinct => {
            let mut sorted = by_value();
            sorted.dedup_by(|(_, a), (_, b)| a == b);
            (None, Value::Integer(sorted.len() as i64))
        }
        AggregateFunction::Mode => {
            let sorted = by_value();
            let runs = sorted.chunk_by(|(_, a), (_, b)| a == b);
            let max_count = runs.clone().map(<[_]>::len).max()?;
            let mut runs = runs.filter(|run| run.len() == max_count);
            let value = runs.next()?[0].1.clone();
            runs.next().is_none().then_some((None, value))?
        }
        AggregateFunction::Percentile(percent) => {
            let (time, value) = by_value().swap_remove(percent.rank(count)?);
            (Some(time), value)
        }
        AggregateFunction::Median => {
            let sorted = by_value();
            let (lower, upper) = (&sorted[(count - 1) / 2].1, &sorted[count / 2].1);
            let distance = match (lower, upper) {
                (Value::Integer(a), Value::Integer(b)) => b.abs_diff(*a) as f64,
                (a, b) => float(b) - float(a),
            };
            (None, Value::Float(float(lower) + distance / 2.0))
        }
        AggregateFunction::Stddev => {
            let values: Vec<f64> = points.iter().map(|(_, value)| float(value)).collect();
            let mean = values.iter().sum::<f64>() / count as f64;
            let squares: f64 = values.iter().map(|value| (value - mean).powi(2)).sum();
            (None, Value::Float((squares / (count as f64 - 1.0)).sqrt()))
        }
        _ => return None,
    })
}

fn exact_sum(points: &[(i64, Value)]) -> i128 {
    let widen = |(_, value): &(i64, Value)| match value {
        Value::Integer(v) => i128::from(*v),
        Value::Unsigned(v) => i128::from(*v),
        _ => 0,
    };
    points.iter().map(widen).sum()
}
