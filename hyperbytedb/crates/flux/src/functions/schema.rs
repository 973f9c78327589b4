//! The functions that explore a bucket. Each stands for a pipeline, which the planner answers from the index.

use std::sync::Arc;

use flux_syntax::BinaryOperator;

use super::columns::Keep;
use super::group::{Group, Grouping};
use super::listings::{Distinct, ListColumns};
use super::pivot::Pivot;
use super::rows::{Filter, Range, bounds};
use super::sources::{FromBucket, bucket};
use super::{Call, Function, Literal, Parameter, TABLES, maybe, optional, required};
use crate::error::Result;
use crate::program::{Expr, Kind, Lambda, Passing};
use crate::storage::{FIELD, MEASUREMENT};
use crate::stream::Stream;
use crate::table::VALUE;
use crate::time::DAY_NS;
use crate::value::{Closure, Name, Value};

const BUCKET: Parameter = required("bucket");
const OF_MEASUREMENT: Parameter = required("measurement");
const PREDICATE: Parameter = maybe("predicate");
const START: Parameter = optional("start", Literal::Duration(-30 * DAY_NS));
const STOP: Parameter = maybe("stop");

/// The package `v1` has the same functions.
macro_rules! package {
    ($name:literal) => {
        &[
            Function::tables(
                concat!($name, ".measurements"),
                &[BUCKET, START, STOP],
                "Lists the measurements, whatever the range.",
                |call| values(call, MEASUREMENT.into()),
            ),
            Function::tables(
                concat!($name, ".tagValues"),
                &[BUCKET, required("tag"), PREDICATE, START, STOP],
                "Lists the values of a tag.",
                |call| values(call, call.name("tag")?),
            ),
            Function::tables(
                concat!($name, ".measurementTagValues"),
                &[BUCKET, OF_MEASUREMENT, required("tag"), START, STOP],
                "Lists the values of a tag in one measurement.",
                |call| values(call, call.name("tag")?),
            ),
            Function::tables(
                concat!($name, ".tagKeys"),
                &[BUCKET, PREDICATE, START, STOP],
                "Lists the tag keys.",
                keys,
            ),
            Function::tables(
                concat!($name, ".measurementTagKeys"),
                &[BUCKET, OF_MEASUREMENT, START, STOP],
                "Lists the tag keys of one measurement.",
                keys,
            ),
            Function::tables(
                concat!($name, ".fieldKeys"),
                &[BUCKET, PREDICATE, START, STOP],
                "Lists the fields.",
                |call| values(call, FIELD.into()),
            ),
            Function::tables(
                concat!($name, ".measurementFieldKeys"),
                &[BUCKET, OF_MEASUREMENT, START, STOP],
                "Lists the fields of one measurement.",
                |call| values(call, FIELD.into()),
            ),
            Function::tables(
                concat!($name, ".fieldsAsCols"),
                &[TABLES],
                "Pivots the fields into columns.",
                |call| call.then(Pivot::of_fields()),
            ),
        ]
    };
}

pub(super) const SCHEMA: &[Function] = package!("schema");
pub(super) const V1: &[Function] = package!("v1");

/// `(r) => r._measurement == measurement`.
fn is_measurement(call: &Call<'_>, measurement: Name) -> Arc<Closure> {
    let expr = |kind| Expr {
        span: call.span,
        kind,
    };
    let member = expr(Kind::Member {
        object: Box::new(expr(Kind::Local(0))),
        name: MEASUREMENT.into(),
    });
    let rest = vec![(
        BinaryOperator::Equal,
        expr(Kind::Constant(Value::String(measurement))),
    )];
    let result = expr(Kind::Binary {
        first: Box::new(member),
        rest,
    });
    let lambda = Lambda {
        parameters: vec![("r".into(), Passing::Required)],
        captures: Vec::new(),
        statements: Vec::new(),
        result,
    };
    Arc::new(Closure {
        lambda: Arc::new(lambda),
        captured: Vec::new(),
        depth: 1,
    })
}

/// `from |> range |> filter`.
fn series(call: &Call<'_>) -> Result<Stream> {
    let all = call.behind(
        call.combine(Vec::new(), FromBucket(bucket(call)?))?,
        Range(bounds(call)?),
    )?;
    let measurement = call
        .optional("measurement", Call::name)?
        .map(|name| is_measurement(call, name));
    match call
        .optional("predicate", |call, name| call.closure(name, &["r"]))?
        .or(measurement)
    {
        Some(condition) => call.behind(
            all,
            Filter {
                condition,
                keeps_empty: false,
            },
        ),
        None => Ok(all),
    }
}

fn values(call: &Call<'_>, tag: Name) -> Result<Value> {
    let kept = call.behind(series(call)?, Keep(vec![tag.clone()]))?;
    call.behind(
        call.behind(kept, Group(Grouping::By(Vec::new())))?,
        Distinct(tag),
    )
    .map(Value::Stream)
}

fn keys(call: &Call<'_>) -> Result<Value> {
    let listed = call.behind(
        series(call)?,
        ListColumns {
            column: VALUE.into(),
            only_key: true,
        },
    )?;
    call.behind(
        call.behind(listed, Keep(vec![VALUE.into()]))?,
        Distinct(VALUE.into()),
    )
    .map(Value::Stream)
}
