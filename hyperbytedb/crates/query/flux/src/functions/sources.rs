//! The functions that create streams, such as `from` and `array.from`, and `union` and `yield`, which combine and name
//! them.

use super::arguments::{Any, Bound, Count, List, Text};
use super::declare::declare;
use super::{Call, Function};
use crate::error::{Error, Result};
use crate::machine::{expected, table_from_records};
use crate::memory::Reservation;
use crate::storage::{Bucket, BucketRef};
use crate::stream::concat_with_nulls;
use crate::stream::{
    Bounds, Input, KeyShape, Merger, Operation, PointUse, RowWise, Stream, Tables,
};
use crate::table::{Column, GroupKey, TIME, Table, VALUE};
use crate::value::{Array, Name, Value};
use crate::vector::{Type, Vector};

pub(super) const FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// Reads a bucket, with a table for each series and field. `range` must follow.
    "from"(bucket: Option<Text>, bucketID: Option<Text>, org: Option<Any>, orgID: Option<Any>) =>
        call.source(FromBucket(bucket_ref(bucket, bucketID)?));
    /// Lists the buckets that you may read.
    "buckets"(org: Option<Any>, orgID: Option<Any>) => call.source(Buckets { as_databases: false });
    /// Lists the database and the retention policy of each bucket that you may read.
    "influxdata/influxdb/v1.databases"(org: Option<Any>, orgID: Option<Any>) => call.source(Buckets { as_databases: true });
    /// Makes a table of an array of records.
    rows: Array |> "array.from"() => array_from(call, rows);
    /// Makes `count` rows at even steps, with the values of `fn: (n) => …`.
    "generate.from"(start: Bound, stop: Bound, count: Count, r#fn: Any) => generate(call, Bounds { start, stop }, count, r#fn);
    /// Combines streams, and merges tables with the same key.
    "union"(tables: List<Stream>) => union(call, tables);
    /// Makes the stream a result, and passes it on.
    tables: Stream |> "yield"(name: Name = "_result") => {
        let stream = call.append(tables, Yield(name))?;
        call.machine.effects.borrow_mut().push(stream.clone());
        Ok(Value::Stream(stream))
    };
};

pub(super) fn bucket_ref(name: Option<&str>, id: Option<&str>) -> Result<BucketRef> {
    match (name, id) {
        (Some(name), None) => Ok(BucketRef::Name(name.to_string())),
        (None, Some(id)) => Ok(BucketRef::Id(id.to_string())),
        _ => Err(Error::script("give either the argument bucket or bucketID")),
    }
}

/// A placeholder for `from`. The planner replaces it and the `range` after it by a scan; one that remains is an error.
pub(crate) struct FromBucket(pub BucketRef);

impl FromBucket {
    /// The error for a `from` that no `range` follows.
    pub fn unbounded() -> Error {
        Error::script("cannot submit an unbounded read; put range() directly behind from()")
    }
}

impl Operation for FromBucket {
    fn open<'a>(&'a self, _: Input<'a>) -> Result<Tables<'a>> {
        Err(Self::unbounded())
    }
}

/// Marks a stream as the result with this name. The planner removes it.
pub(crate) struct Yield(pub Name);

impl Operation for Yield {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        Ok(input.tables)
    }
}

/// `buckets`, or with `as_databases`, `v1.databases`.
struct Buckets {
    as_databases: bool,
}

impl Operation for Buckets {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let buckets = input.run.storage.buckets()?;
        let texts = |name: &str, text: fn(&Bucket) -> &str| {
            Vector::from_strings(buckets.iter().map(text)).map(|values| Column::new(name, values))
        };
        let periods = buckets
            .iter()
            .map(|bucket| bucket.retention_period_ns)
            .collect();
        let organization = Column {
            in_key: true,
            ..texts("organizationID", |bucket| &bucket.organization_id)?
        };
        let periods = Column::new("retentionPeriod", Vector::new(Type::Int, periods, None)?);
        let columns = if self.as_databases {
            let defaults =
                Vector::from_bools(buckets.iter().map(|bucket| Some(bucket.is_default)))?;
            vec![
                organization,
                texts("databaseName", |bucket| &bucket.database)?,
                texts("retentionPolicy", |bucket| &bucket.policy)?,
                periods,
                Column::new("default", defaults),
                texts("bucketId", |bucket| &bucket.id)?,
            ]
        } else {
            vec![
                texts("name", |bucket| &bucket.name)?,
                texts("id", |bucket| &bucket.id)?,
                organization,
                texts("retentionPolicy", |bucket| &bucket.retention_policy)?,
                periods,
            ]
        };
        let mut merger = Merger::new(input.run);
        merger.add(Table::new(columns, buckets.len()))?;
        Ok(merger.finish())
    }
}

/// Tables that the evaluation has built or found. No two have the same key.
pub(super) struct ConstantTables(pub Vec<Table>);

impl Operation for ConstantTables {
    fn open<'a>(&'a self, _: Input<'a>) -> Result<Tables<'a>> {
        Ok(Box::new(self.0.iter().cloned().map(Ok)))
    }
}

/// Tables from the text of a script. Rows may disagree with the key of their table, and keys may repeat.
pub(super) struct ParsedTables(pub Vec<Table>);

impl Operation for ParsedTables {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        // Unlike `Merger`, this keeps the order of the text.
        // Only the cache of a pattern is mutable, and no comparison reads it.
        #[allow(clippy::mutable_key_type)]
        let mut indexes = foldhash::HashMap::default();
        let mut groups = Vec::<Vec<Table>>::new();
        let mut reservation = Reservation::new();
        for table in &self.0 {
            table.clone().split(input.run.budget, |part| {
                reservation.add(part.overhead_bytes())?;
                let index = *indexes
                    .entry(GroupKey::from_table(&part))
                    .or_insert(groups.len());
                groups.resize_with(groups.len().max(index + 1), Vec::new);
                groups[index].push(part);
                Ok(())
            })?;
        }
        Ok(Box::new(groups.into_iter().map(move |parts| {
            reservation.release(parts.iter().map(Table::overhead_bytes).sum());
            concat_with_nulls(parts, input.run)
        })))
    }
}

fn generate(
    call: &Call<'_>,
    Bounds { start, stop }: Bounds,
    count: usize,
    function: &Value,
) -> Result<Value> {
    let step = stop
        .saturating_sub(start)
        .checked_div(count as i64)
        .unwrap_or(0);
    let mut times = Vec::new();
    let mut values = Vec::new();
    for number in 0..count as i64 {
        call.reserve(16)?;
        times.push(start.saturating_add(number.saturating_mul(step)));
        match call.invoke(function, &mut [("n", Value::Int(number))], None)? {
            Value::Int(value) => values.push(value),
            other => return Err(expected("fn to return an int", &other)),
        }
    }
    let columns = vec![
        Column::new(TIME, Vector::new(Type::Time, times, None)?),
        Column::new(VALUE, Vector::new(Type::Int, values, None)?),
    ];
    call.source(ConstantTables(vec![Table::new(columns, count)]))
}

fn array_from(call: &Call<'_>, rows: &[Value]) -> Result<Value> {
    let Some(Value::Record(first)) = rows.first() else {
        return Err(Error::script(
            "the argument rows must be an array of at least one record",
        ));
    };
    for row in rows {
        let Value::Record(row) = row else {
            return Err(expected("a record", row));
        };
        let members = row.values().len();
        if row.names() != first.names() {
            call.charge_steps(members * members / 32)?;
            if members != first.values().len()
                || row.names().iter().any(|name| first.get(name).is_none())
            {
                return Err(Error::script("all rows must have the same members"));
            }
        }
        call.reserve(
            row.values()
                .iter()
                .map(|value| {
                    8 + if let Value::String(text) = value {
                        text.len()
                    } else {
                        0
                    }
                })
                .sum(),
        )?;
    }
    call.charge_steps(first.values().len())?;
    call.source(ConstantTables(vec![table_from_records(rows)?]))
}

pub(crate) struct Union;

impl Operation for Union {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let mut merger = Merger::new(input.run);
        for table in input.tables.chain(input.others.into_iter().flatten()) {
            merger.push(table?)?;
        }
        Ok(merger.finish())
    }

    fn row_wise(&self, _: KeyShape) -> Option<RowWise> {
        Some(RowWise {
            merges: true,
            points: PointUse::Ignores { keeps_time: true },
        })
    }

    fn key(&self, _: KeyShape) -> KeyShape {
        KeyShape::Any
    }
}

fn union(call: &Call<'_>, mut streams: Vec<Stream>) -> Result<Value> {
    if streams.len() < 2 {
        return Err(Error::script(
            "the argument tables must have at least two streams",
        ));
    }
    // As in InfluxDB, a stream that is named twice counts once.
    let mut seen = foldhash::HashSet::default();
    streams.retain(|stream| seen.insert(stream.id()));
    call.combine(streams, Union).map(Value::Stream)
}
