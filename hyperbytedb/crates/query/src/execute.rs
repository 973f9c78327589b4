//! Executes a statement.

mod explain;
mod into;

use std::sync::Arc;

use influxql::ast::{SelectStatement, Statement};

use self::explain::explain;
pub use self::into::{IntoPart, execute_into};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::output::{SelectOutput, StatementOutput};
use crate::plan;
use crate::scan::Reader;
use crate::schema::SchemaView;
use crate::select;
use crate::show;

/// Executes the read statements: `SELECT`, `EXPLAIN` and every `SHOW …` that the schema answers. The rows of a
/// `SELECT … INTO` are returned like those of any other `SELECT`; the caller writes them.
///
/// # Errors
/// [`QueryError`], whose text is sent to the client. The chunks of the result may also return errors.
pub fn execute_statement<'a>(
    statement: &Statement,
    schema: &'a dyn SchemaView,
    reader: &'a dyn Reader,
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
        other => show::execute(other, schema, context).map(StatementOutput::Series),
    }
}

/// Executes a `SELECT`.
///
/// # Errors
/// As [`execute_statement`].
pub fn execute_select<'a>(
    statement: &SelectStatement,
    schema: &dyn SchemaView,
    reader: &'a dyn Reader,
    context: &'a QueryContext,
) -> Result<SelectOutput<'a>, QueryError> {
    run(&plan::plan(statement, schema, context)?, reader, context)
}

fn run<'a>(
    planned: &plan::Select,
    reader: &'a dyn Reader,
    context: &'a QueryContext,
) -> Result<SelectOutput<'a>, QueryError> {
    let mut columns = vec![planned.time_column.clone()];
    columns.extend(planned.columns.iter().cloned());
    let columns = Arc::new(columns);
    let chunks = select::outermost(planned, &columns, reader, context)?;
    Ok(SelectOutput {
        columns,
        types: planned.fields.iter().map(|item| item.data_type).collect(),
        written_tags: planned.written_tags(),
        timezone: planned.timezone,
        chunks,
    })
}
