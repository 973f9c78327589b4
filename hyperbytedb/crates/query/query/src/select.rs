//! Executes a resolved `SELECT`: reads rows or evaluates functions, and returns result rows.

mod assemble;
mod batches;
mod call;
mod fill;
mod first_buckets;
mod functions;
mod merge;
mod partitions;
mod raw;
mod reader;
mod slimit;
mod source;
mod subquery;

use std::collections::BTreeSet;
use std::sync::Arc;

use influxql::ast::{DataType, Expr, Fill};
use influxql::ensure_stack;

use self::assemble::RowAssembler;
use self::call::{CallNode, GroupStream, Grouping, evaluate_leaves};
use self::functions::{CallBuilder, is_selector, result_type};
use self::partitions::partition_columns;
use self::source::{ColumnRequest, ScanContext};
use crate::blocks::{BlockStream, GroupKey};
use crate::context::QueryContext;
use crate::distinct::{DistinctList, Named};
use crate::error::QueryError;
use crate::expression::Expression;
use crate::memory_budget::MemoryBudget;
use crate::output::{ChunkStream, SeriesChunk, SeriesKey};
use crate::plan::{SelectPlan, companion_args, is_series_call};
use crate::scan::TimeSpan;
use crate::window::MAX_TIME;
pub(crate) use reader::{StatementReader, plan_with_snapshot};
pub(crate) use subquery::subquery_rows;

/// The settings under which a `SELECT` runs. For a subquery, some of them come from the outer statement.
#[derive(Debug, Clone)]
pub struct SelectScope {
    pub time: TimeSpan,
    /// For a subquery, the range that the outer statement reads. `time` lies within it.
    pub outer_time: Option<TimeSpan>,
    /// The keys to group by, sorted.
    pub dimensions: Vec<String>,
    pub interval: Option<influxql::Interval>,
    pub ascending: bool,
    pub fill: Fill,
    /// Restricts the result to these groups if they are known in advance.
    pub groups: Option<Arc<BTreeSet<GroupKey>>>,
}

/// Runs the outermost `SELECT`; `columns` are the names of its columns, starting with the time.
pub fn run_outermost<'a>(
    select: &SelectPlan,
    columns: &Arc<Vec<String>>,
    reader: StatementReader<'a>,
    context: &'a QueryContext,
) -> Result<ChunkStream<'a>, QueryError> {
    let scan_context = ScanContext {
        reader,
        context,
        budget: MemoryBudget::new(context),
        series_filters: Arc::default(),
    };
    let scope = SelectScope {
        time: effective_time_range(select, context),
        outer_time: None,
        dimensions: select.dimensions.clone(),
        interval: select.interval,
        ascending: select.ascending,
        fill: select.fill,
        groups: None,
    };
    let blocks = run(select, scope, &scan_context)?;

    let dimensions = select.dimensions.clone();
    let columns = Arc::clone(columns);
    let mut last_key: Option<Arc<SeriesKey>> = None;
    Ok(Box::new(blocks.map(move |block| {
        let block = block?;
        let previous_key = last_key.as_ref().filter(|key| {
            key.name == block.key.name
                && key
                    .tags
                    .iter()
                    .map(|(_, value)| value)
                    .eq(&block.key.values)
        });
        let key = match previous_key {
            Some(key) => Arc::clone(key),
            None => Arc::new(SeriesKey {
                name: block.key.name.clone(),
                tags: dimensions
                    .iter()
                    .cloned()
                    .zip(block.key.values.iter().cloned())
                    .collect(),
            }),
        };
        last_key = Some(Arc::clone(&key));
        Ok(SeriesChunk {
            key,
            columns: Arc::clone(&columns),
            times: Some(block.times),
            values: block.columns,
        })
    })))
}

/// The time range of a `SELECT`. If it has no start and there is a bucket limit, the start is chosen so that the
/// range has at most that many buckets.
fn effective_time_range(select: &SelectPlan, context: &QueryContext) -> TimeSpan {
    let mut time = TimeSpan::new(select.time.min, select.time.max);
    if let Some(interval) = select.interval
        && context.max_buckets > 0
        && interval.months == 0
        && !select.time.has_min
        && !select.is_raw()
    {
        let buckets = i64::try_from(context.max_buckets).unwrap_or(i64::MAX);
        let span = interval.every.saturating_mul(buckets.saturating_sub(1));
        let shifted = time.last.saturating_sub(1).saturating_sub(interval.offset);
        let last = time
            .last
            .saturating_sub(1)
            .saturating_sub(shifted.rem_euclid(interval.every));
        time.first = last.saturating_sub(span).max(time.first);
    }
    time
}

/// Runs a `SELECT`. The returned blocks have one column for each result column.
pub fn run<'a>(
    select: &SelectPlan,
    mut scope: SelectScope,
    scan_context: &ScanContext<'a>,
) -> Result<BlockStream<'a>, QueryError> {
    select.check_inherited_keys(&scope.dimensions)?;

    let mut scan_context = scan_context.clone();
    if let Some(page) = slimit::find_page(select, &scope, &scan_context)? {
        scope.groups = Some(Arc::new(page.groups));
        scan_context.series_filters = Arc::new(page.series_filters);
    }

    let blocks = if select.is_raw() {
        raw::run_raw(select, &scope, &scan_context)?
    } else {
        run_functions(select, &scope, &scan_context)?
    };
    slimit::limit_groups(select, scope, blocks, &scan_context.budget)
}

/// Returns the select list, plus the extra columns of `top()` and `bottom()`. `INTO` does not write those as fields.
fn output_expressions(select: &SelectPlan) -> Vec<Expr> {
    let mut out = Vec::new();
    for item in &select.fields {
        out.push(item.expr.clone());
        if select.has_target {
            continue;
        }
        out.extend(companion_args(&item.expr).iter().cloned());
    }
    out
}

/// Returns the distinct column references in `exprs`. If `outside_calls` is set, references inside series functions
/// are skipped.
fn references(exprs: &[Expr], outside_calls: bool) -> DistinctList<ColumnRequest> {
    let mut columns = DistinctList::default();
    for expr in exprs {
        collect_references(expr, outside_calls, &mut columns);
    }
    columns
}

fn collect_references(expr: &Expr, outside_calls: bool, columns: &mut DistinctList<ColumnRequest>) {
    match expr {
        Expr::VarRef { name, cast } => {
            columns.insert(ColumnRequest {
                name: name.clone(),
                data_type: *cast,
                hidden: false,
            });
        }
        Expr::Call { .. } if outside_calls && is_series_call(expr) => {}
        Expr::Call { args, .. } => {
            for arg in args {
                ensure_stack(|| collect_references(arg, outside_calls, columns));
            }
        }
        Expr::Binary { lhs, rhs, .. } => {
            ensure_stack(|| collect_references(lhs, outside_calls, columns));
            ensure_stack(|| collect_references(rhs, outside_calls, columns));
        }
        Expr::Paren(inner) => ensure_stack(|| collect_references(inner, outside_calls, columns)),
        _ => {}
    }
}

/// The placeholder name that stands for a call's result in an expression. It cannot collide with a field name.
fn placeholder(call_index: usize) -> String {
    format!("\0{call_index}")
}

/// The index of the call that a [`placeholder`] stands for.
fn parse_placeholder(name: &str) -> Option<usize> {
    name.strip_prefix('\0')?.parse().ok()
}

/// A call is indexed by the name of the field that it reads, which is found by following the first arguments.
impl Named for Expr {
    fn name(&self) -> &str {
        let mut expr = self;
        loop {
            match expr {
                Expr::Call { args, .. } if !args.is_empty() => expr = &args[0],
                Expr::VarRef { name, .. } => return name,
                _ => return "",
            }
        }
    }
}

/// Replaces calls by placeholders and lists each distinct call once.
fn extract_calls(expr: &Expr, calls: &mut DistinctList<Expr>) -> Expr {
    match expr {
        Expr::Call { .. } if is_series_call(expr) => Expr::VarRef {
            name: placeholder(calls.insert(expr.clone())),
            cast: None,
        },
        Expr::Call { name, args } => Expr::Call {
            name: name.clone(),
            args: args
                .iter()
                .map(|arg| ensure_stack(|| extract_calls(arg, calls)))
                .collect(),
        },
        Expr::Binary { op, lhs, rhs } => Expr::Binary {
            op: *op,
            lhs: Box::new(ensure_stack(|| extract_calls(lhs, calls))),
            rhs: Box::new(ensure_stack(|| extract_calls(rhs, calls))),
        },
        Expr::Paren(inner) => Expr::Paren(Box::new(ensure_stack(|| extract_calls(inner, calls)))),
        other => other.clone(),
    }
}

fn run_functions<'a>(
    select: &SelectPlan,
    scope: &SelectScope,
    scan_context: &ScanContext<'a>,
) -> Result<BlockStream<'a>, QueryError> {
    let expressions = output_expressions(select);
    let mut calls = DistinctList::default();
    let rewritten: Vec<Expr> = expressions
        .iter()
        .map(|expr| extract_calls(expr, &mut calls))
        .collect();
    let mut aux = references(&expressions, true);
    let partition_indices = partition_columns(select)
        .into_iter()
        .map(|column| aux.insert(column))
        .collect();

    let holds_values = select.hold_limit_ns.is_some();
    let mut builder = CallBuilder {
        leaves: DistinctList::default(),
        partition_indices,
        is_lone_selector: calls.len() == 1 && is_selector(&calls[0]) && !holds_values,
        holds_values,
        has_ordered_rows: subquery::has_ordered_rows(select),
        fill: scope.fill,
        timezone: select.timezone,
        interval: scope.interval,
        ascending: scope.ascending,
    };
    let mut nodes: Vec<CallNode> = calls
        .iter()
        .map(|call| builder.build_call(call, scope.time))
        .collect::<Result<_, _>>()?;
    if let Some(outer_time) = scope.outer_time {
        for node in &mut nodes {
            node.keep_raw_results_within(outer_time, &builder.leaves);
        }
    }

    let types: Vec<Option<DataType>> = calls
        .iter()
        .map(result_type)
        .chain(aux.iter().map(|column| Ok(column.data_type)))
        .collect::<Result<_, _>>()?;
    let outputs = compile_outputs(select, &rewritten, &calls, &aux)?;

    let grouping = Grouping {
        time: scope.time,
        dimensions: scope.dimensions.clone(),
        ascending: scope.ascending,
        interval: scope.interval,
        groups: scope.groups.clone(),
    };
    let leaves = &builder.leaves;
    let first_groups = if aux.is_empty() {
        first_buckets::compute_groups(select, scope, &nodes, leaves, &grouping, scan_context)?
    } else {
        None
    };
    let groups: GroupStream<'a> = match first_groups {
        Some(groups) => Box::new(groups.into_iter().map(Ok)),
        None => evaluate_leaves(select, leaves, &aux, &grouping, scan_context)?,
    };

    let assembler = RowAssembler {
        nodes,
        types,
        written_tags: written_tag_indices(select, &builder.partition_indices, &aux),
        limit: select.limit,
        offset: select.offset,
        fill: scope.fill,
        ascending: scope.ascending,
        budget: scan_context.budget.clone(),
    };
    Ok(assembler.into_blocks(groups, outputs))
}

/// Compiles expressions in which placeholders stand for the `calls`. Their columns are those of the calls, and then `aux`.
fn compile_outputs(
    select: &SelectPlan,
    expressions: &[Expr],
    calls: &[Expr],
    aux: &DistinctList<ColumnRequest>,
) -> Result<Vec<Expression>, QueryError> {
    let from_unsigned: Vec<bool> = calls
        .iter()
        .map(|call| select.is_from_unsigned(call))
        .chain(
            aux.iter()
                .map(|column| select.is_input_from_unsigned(&column.name, column.data_type)),
        )
        .collect();

    expressions
        .iter()
        .map(|expr| {
            Expression::compile_select(expr, &from_unsigned, &mut |name, cast| {
                let call = parse_placeholder(name).filter(|call| *call < calls.len());
                call.or_else(|| {
                    let index = aux.find(name, |column| column.data_type == cast);
                    index.map(|index| calls.len() + index)
                })
            })
        })
        .collect()
}

/// For each tag that `INTO` writes, the index of its auxiliary column.
fn written_tag_indices(
    select: &SelectPlan,
    partition_indices: &[usize],
    aux: &[ColumnRequest],
) -> Vec<usize> {
    let find_column = |name: &String| {
        partition_indices
            .iter()
            .copied()
            .find(|index| aux[*index].name == *name)
            .expect("every written tag partitions the values")
    };
    select.written_tags().iter().map(find_column).collect()
}

/// Intersects the statement's time range with `outer`. With `GROUP BY time`, the upper bound defaults to now.
fn intersect_time(select: &SelectPlan, outer: TimeSpan, context: &QueryContext) -> TimeSpan {
    let mut time = TimeSpan::new(select.time.min, select.time.max).intersect(outer);
    if select.interval.is_some() && time.last >= MAX_TIME {
        time.last = context.now_ns;
    }
    time
}
