//! Where streams begin and end.

use super::{Call, Function, Literal, TABLES, maybe, optional, piped, required};
use crate::error::{Error, Result};
use crate::machine::{expected, table_of_records};
use crate::storage::{Bucket, BucketRef};
use crate::stream::{Input, KeyShape, Merger, Operation, PointUse, RowWise, Tables};
use crate::table::{Column, Table};
use crate::value::{Name, Value};
use crate::vector::{Type, Vector};

pub(super) const FUNCTIONS: &[Function] = &[
    Function::tables(
        "from",
        &[
            maybe("bucket"),
            maybe("bucketID"),
            maybe("org"),
            maybe("orgID"),
        ],
        "Reads a bucket, with a table for each series and field. `range` must follow.",
        |call| {
            call.combine(Vec::new(), FromBucket(bucket(call)?))
                .map(Value::Stream)
        },
    ),
    Function::tables(
        "buckets",
        &[maybe("org"), maybe("orgID")],
        "Lists the buckets that you may read.",
        |call| call.combine(Vec::new(), Buckets).map(Value::Stream),
    ),
    Function::tables(
        "array.from",
        &[piped("rows")],
        "Makes a table of an array of records. `experimental/array` has it too.",
        array_from,
    ),
    Function::tables(
        "union",
        &[required("tables")],
        "Combines streams, and merges tables with the same key.",
        union,
    ),
    Function::tables(
        "yield",
        &[TABLES, optional("name", Literal::String("_result"))],
        "Makes the stream a result, and passes it on.",
        |call| {
            let stream = call.behind(call.stream("tables")?, Yield(call.name("name")?))?;
            call.machine.effects.borrow_mut().push(stream.clone());
            Ok(Value::Stream(stream))
        },
    ),
];

/// The argument `bucket` or `bucketID`.
pub(super) fn bucket(call: &Call<'_>) -> Result<BucketRef> {
    match (
        call.optional("bucket", Call::string)?,
        call.optional("bucketID", Call::string)?,
    ) {
        (Some(name), None) => Ok(BucketRef::Name(name.to_string())),
        (None, Some(id)) => Ok(BucketRef::Id(id.to_string())),
        _ => Err(Error::script("give either the argument bucket or bucketID")),
    }
}

/// The planner replaces it, together with the `range` behind it.
pub(crate) struct FromBucket(pub BucketRef);

impl FromBucket {
    pub fn unbounded() -> Error {
        Error::script("cannot submit an unbounded read; put range() directly behind from()")
    }
}

impl Operation for FromBucket {
    fn open<'a>(&'a self, _: Input<'a>) -> Result<Tables<'a>> {
        Err(Self::unbounded())
    }
}

pub(crate) struct Yield(pub Name);

impl Operation for Yield {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        Ok(input.tables)
    }
}

struct Buckets;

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
        let columns = vec![
            texts("name", |bucket| &bucket.name)?,
            texts("id", |bucket| &bucket.id)?,
            Column {
                in_key: true,
                ..texts("organizationID", |bucket| &bucket.organization_id)?
            },
            texts("retentionPolicy", |bucket| &bucket.retention_policy)?,
            Column::new("retentionPeriod", Vector::new(Type::Int, periods, None)?),
        ];
        let mut merger = Merger::new(input.run);
        merger.add(Table::new(columns, buckets.len()))?;
        Ok(merger.finish())
    }
}

struct Given(Table);

impl Operation for Given {
    fn open<'a>(&'a self, _: Input<'a>) -> Result<Tables<'a>> {
        Ok(Box::new(std::iter::once(Ok(self.0.clone()))))
    }
}

fn array_from(call: &Call<'_>) -> Result<Value> {
    let rows = call.array("rows")?;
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
            call.work(members * members / 32)?;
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
    call.work(first.values().len())?;
    call.combine(Vec::new(), Given(table_of_records(rows)?))
        .map(Value::Stream)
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

fn union(call: &Call<'_>) -> Result<Value> {
    let elements = call.array("tables")?;
    if elements.len() < 2 {
        return Err(Error::script(
            "the argument tables must have at least two streams",
        ));
    }
    call.work(elements.len())?;
    let mut seen = foldhash::HashSet::default();
    let mut inputs = Vec::new();
    for element in elements {
        let Value::Stream(stream) = element else {
            return Err(expected("a stream of tables", element));
        };
        // As in InfluxDB, a stream that is named twice counts once.
        if seen.insert(stream.id()) {
            inputs.push(stream.clone());
        }
    }
    call.combine(inputs, Union).map(Value::Stream)
}
