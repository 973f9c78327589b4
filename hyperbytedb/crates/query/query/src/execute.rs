//! Executes a statement.

mod explain;
mod into;

use std::sync::Arc;

use influxql::ast::{SelectStatement, Statement};

use self::explain::explain;
pub use self::into::{SelectIntoPart, execute_into};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::output::{SelectOutput, StatementOutput};
use crate::plan;
use crate::scan::ScanReader;
use crate::schema::SchemaView;
use crate::select::{self, StatementReader, plan_with_snapshot};
use crate::show;

/// Executes the read statements: `SELECT`, `EXPLAIN` and every `SHOW …` that needs only the schema. The rows of a
/// `SELECT … INTO` are returned like those of any other `SELECT`; the caller writes them.
///
/// # Errors
/// [`QueryError`], whose message is sent to the client. The chunks of the result may also return errors.
pub fn execute_statement<'a>(
    statement: &Statement,
    schema: &'a dyn SchemaView,
    reader: &'a dyn ScanReader,
    context: &'a QueryContext,
) -> Result<StatementOutput<'a>, QueryError> {
    context.check()?;
    match statement {
        Statement::Select(select) => {
            execute_select(select, schema, reader, context).map(StatementOutput::Select)
        }
        Statement::Explain { select, analyze } => {
            let lines = explain(select, *analyze, schema, reader, context)?;
            Ok(StatementOutput::Series(lines))
        }
        other => show::execute(other, schema, context),
    }
}

/// Executes a `SELECT`.
///
/// # Errors
/// As [`execute_statement`].
pub fn execute_select<'a>(
    statement: &SelectStatement,
    schema: &dyn SchemaView,
    reader: &'a dyn ScanReader,
    context: &'a QueryContext,
) -> Result<SelectOutput<'a>, QueryError> {
    let (select_plan, reader) = plan_with_snapshot(statement, schema, reader, context)?;
    run_plan(&select_plan, &reader, context)
}

fn run_plan<'a>(
    select_plan: &plan::SelectPlan,
    reader: &StatementReader<'a>,
    context: &'a QueryContext,
) -> Result<SelectOutput<'a>, QueryError> {
    let mut columns = vec![select_plan.time_column.clone()];
    columns.extend(select_plan.columns.iter().cloned());
    let columns = Arc::new(columns);
    let chunks = select::run_outermost(select_plan, &columns, reader.clone(), context)?;
    Ok(SelectOutput {
        columns,
        types: select_plan
            .fields
            .iter()
            .map(|item| item.data_type)
            .collect(),
        written_tags: select_plan.written_tags(),
        timezone: select_plan.timezone,
        chunks,
    })
}
