//! The reader of one `SELECT`.
//!
//! A statement may scan a table many times: for each function, for a subquery, or to find the groups of its `SLIMIT`. All
//! these scans read one snapshot, which is taken right after the plan has looked up the table's fields and tags.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Instant;

use influxql::ast::{Expr, SelectStatement};
use influxql::ensure_stack;
use storage::StorageError;

use crate::context::QueryContext;
use crate::error::QueryError;
use crate::plan::{PlanSource, SelectPlan, plan};
use crate::scan::{KeptTables, ScanReader, TableName, TimeSpan};
use crate::schema::SchemaView;

/// How often a statement is planned if the fields of its tables are altered meanwhile.
const MAX_ATTEMPTS: usize = 3;

/// Reads the tables of a plan as they were when it was created.
#[derive(Clone)]
pub struct StatementReader<'a> {
    reader: &'a dyn ScanReader,
    with_snapshot: Option<Arc<dyn ScanReader>>,
}

/// Plans a statement, and takes the snapshots of its tables.
///
/// # Errors
/// When the statement is invalid, a table cannot be read, or its fields are altered during every attempt.
pub fn plan_with_snapshot<'a>(
    statement: &SelectStatement,
    schema: &dyn SchemaView,
    reader: &'a dyn ScanReader,
    context: &QueryContext,
) -> Result<(SelectPlan, StatementReader<'a>), QueryError> {
    let mut attempts = 0;
    loop {
        attempts += 1;
        let planned_at = Instant::now();
        let select = plan(statement, schema, context)?;
        let mut tables = Vec::new();
        add_tables(&select, &mut tables);

        let with_snapshot =
            match reader.with_snapshot(&tables, reach(&select), planned_at, context)? {
                KeptTables::Reader(reader) => Some(reader),
                KeptTables::Unsupported => None,
                KeptTables::Altered(_) if attempts < MAX_ATTEMPTS => continue,
                KeptTables::Altered(name) => {
                    return Err(StorageError::ChangedDuringRead(name).into());
                }
            };
        return Ok((
            select,
            StatementReader {
                reader,
                with_snapshot,
            },
        ));
    }
}

impl<'a> Deref for StatementReader<'a> {
    type Target = dyn ScanReader + 'a;

    fn deref(&self) -> &Self::Target {
        match &self.with_snapshot {
            Some(reader) => reader.as_ref(),
            None => self.reader,
        }
    }
}

fn add_tables<'p>(select: &'p SelectPlan, tables: &mut Vec<&'p TableName>) {
    for source in &select.sources {
        match source {
            PlanSource::Table(table) => tables.push(&table.name),
            PlanSource::Subquery(inner) => ensure_stack(|| add_tables(inner, tables)),
        }
    }
}

/// Covers the times of all scans of a plan.
fn reach(select: &SelectPlan) -> TimeSpan {
    if may_leave_its_range(select, false) {
        TimeSpan::ALL
    } else {
        TimeSpan::new(select.time.min, select.time.max)
    }
}

/// `SLIMIT` reads whole shard groups, a transformation of buckets reads those next to the range, and the functions of
/// meters read earlier points.
fn may_leave_its_range(select: &SelectPlan, inherits_interval: bool) -> bool {
    let has_interval = inherits_interval || select.interval.is_some();
    let is_call = |expr: &Expr| matches!(expr, Expr::Call { .. });
    let looks_around = |expr: &Expr| match expr {
        Expr::Call { name, args } => {
            let is_nested = args.iter().any(|argument| argument.any(is_call));
            let may_transform_buckets = inherits_interval || has_interval && is_nested;
            may_transform_buckets || matches!(name.as_str(), "increase" | "time_held")
        }
        _ => false,
    };
    let subquery_may_leave = |source: &PlanSource| match source {
        PlanSource::Table(_) => false,
        PlanSource::Subquery(inner) => ensure_stack(|| may_leave_its_range(inner, has_interval)),
    };

    select.slimit > 0
        || select.soffset > 0
        || select.hold_limit_ns.is_some()
        || select.fields.iter().any(|item| item.expr.any(looks_around))
        || select.sources.iter().any(subquery_may_leave)
}
