//! Executes a resolved `SELECT`: reads rows or evaluates functions, and returns result rows.

mod call;
mod fill;
mod first_buckets;
mod functions;
mod merge;
mod raw;
mod slimit;
mod source;
mod subquery;

use std::collections::BTreeSet;
use std::sync::Arc;

use influxql::ast::{DataType, Expr, Fill};
use influxql::deeper;

use self::call::{Grouping, Groups, Node, evaluate_leaves};
use self::fill::default_nulls;
use self::functions::{Builder, is_selector, result_type};
use self::source::{ScanContext, Want};
use crate::aggregate::{Ending, Filling};
use crate::blocks::{Block, Blocks, GroupKey, Series};
use crate::budget::Budget;
use crate::context::QueryContext;
use crate::distinct::{DistinctList, Named};
use crate::error::QueryError;
use crate::expression::Expression;
use crate::expression::column::Column;
use crate::output::{Chunks, SeriesChunk, SeriesKey};
use crate::plan::{Select, companions, is_series_call};
use crate::scan::{Reader, TimeBounds};
use crate::window::MAX_TIME;
pub(crate) use subquery::subquery_rows;

/// The scope of a `SELECT`: outermost or subquery.
#[derive(Debug, Clone)]
pub struct SelectScope {
    pub time: TimeBounds,
    /// The keys to group by, sorted.
    pub dimensions: Vec<String>,
    pub interval: Option<influxql::Interval>,
    pub ascending: bool,
    pub fill: Fill,
    /// Restricts the result to these groups if they are known in advance.
    pub groups: Option<Arc<BTreeSet<GroupKey>>>,
}

/// Runs the outermost `SELECT`; `columns` are the names of its columns, starting with the time.
pub fn outermost<'a>(
    select: &Select,
    columns: &Arc<Vec<String>>,
    reader: &'a dyn Reader,
    context: &'a QueryContext,
) -> Result<Chunks<'a>, QueryError> {
    let scans = ScanContext {
        reader,
        context,
        budget: Budget::new(context),
    };
    let mut scope = SelectScope {
        time: bounded_start(select, context),
        dimensions: select.dimensions.clone(),
        interval: select.interval,
        ascending: select.ascending,
        fill: select.fill,
        groups: None,
    };
    scope.groups = slimit::limited_groups(select, &scope, &scans)?.map(Arc::new);
    let blocks = run(select, &scope, &scans)?;
    let blocks = slimit::limit_groups(select, scope.groups, blocks);
    let dimensions = select.dimensions.clone();
    let columns = Arc::clone(columns);
    let mut last: Option<Arc<SeriesKey>> = None;
    Ok(Box::new(blocks.map(move |block| {
        let block = block?;
        let same = last.as_ref().filter(|key| {
            key.name == block.key.name
                && key
                    .tags
                    .iter()
                    .map(|(_, value)| value)
                    .eq(&block.key.values)
        });
        let key = match same {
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
        last = Some(Arc::clone(&key));
        Ok(SeriesChunk {
            key,
            columns: Arc::clone(&columns),
            times: Some(block.times),
            values: block.columns,
        })
    })))
}

/// The time range of a `SELECT`. If it has no start and the number of buckets is limited, the start moves to where only
/// the allowed number of buckets remains.
fn bounded_start(select: &Select, context: &QueryContext) -> TimeBounds {
    let mut time = TimeBounds {
        min: select.time.min,
        max: select.time.max,
    };
    if let Some(interval) = select.interval
        && context.buckets_max > 0
        && interval.months == 0
        && !select.time.has_min
        && !select.is_raw()
    {
        let buckets = i64::try_from(context.buckets_max).unwrap_or(i64::MAX);
        let reach = interval.every.saturating_mul(buckets.saturating_sub(1));
        let into = time.max.saturating_sub(1).saturating_sub(interval.offset);
        let last = time
            .max
            .saturating_sub(1)
            .saturating_sub(into.rem_euclid(interval.every));
        time.min = last.saturating_sub(reach).max(time.min);
    }
    time
}

/// Runs a `SELECT`. The blocks have one column for each of its columns.
pub fn run<'a>(
    select: &Select,
    scope: &SelectScope,
    scans: &ScanContext<'a>,
) -> Result<Blocks<'a>, QueryError> {
    if select.is_raw() {
        raw::rows(select, scope, scans)
    } else {
        functions(select, scope, scans)
    }
}

/// The select list, plus the columns that functions with companions add. `INTO` writes the companions as tags, so they
/// come last.
fn output_expressions(select: &Select) -> Vec<Expr> {
    let mut out = Vec::new();
    for item in &select.fields {
        out.push(item.expr.clone());
        if select.writes {
            continue;
        }
        out.extend(companions(&item.expr).iter().cloned());
    }
    out.extend(select.written_tags().into_iter().map(|name| Expr::VarRef {
        name,
        cast: Some(DataType::Tag),
    }));
    out
}

/// The distinct references in some expressions, without those inside series functions if `outside_calls`.
fn references(exprs: &[Expr], outside_calls: bool) -> DistinctList<Want> {
    let mut wants = DistinctList::default();
    for expr in exprs {
        collect_references(expr, outside_calls, &mut wants);
    }
    wants
}

fn collect_references(expr: &Expr, outside_calls: bool, wants: &mut DistinctList<Want>) {
    match expr {
        Expr::VarRef { name, cast } => {
            wants.insert(Want {
                name: name.clone(),
                data_type: *cast,
                hidden: false,
            });
        }
        Expr::Call { .. } if outside_calls && is_series_call(expr) => {}
        Expr::Call { args, .. } => {
            for arg in args {
                deeper(|| collect_references(arg, outside_calls, wants));
            }
        }
        Expr::Binary { lhs, rhs, .. } => {
            deeper(|| collect_references(lhs, outside_calls, wants));
            deeper(|| collect_references(rhs, outside_calls, wants));
        }
        Expr::Paren(inner) => deeper(|| collect_references(inner, outside_calls, wants)),
        _ => {}
    }
}

/// The name that replaces a call in an expression over the calls' values. No field has such a name.
fn placeholder(call: usize) -> String {
    format!("\0{call}")
}

/// The index of the call that a [`placeholder`] stands for.
fn parse_placeholder(name: &str) -> Option<usize> {
    name.strip_prefix('\0')?.parse().ok()
}

/// A call is found by the field in its innermost first argument.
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
                .map(|arg| deeper(|| extract_calls(arg, calls)))
                .collect(),
        },
        Expr::Binary { op, lhs, rhs } => Expr::Binary {
            op: *op,
            lhs: Box::new(deeper(|| extract_calls(lhs, calls))),
            rhs: Box::new(deeper(|| extract_calls(rhs, calls))),
        },
        Expr::Paren(inner) => Expr::Paren(Box::new(deeper(|| extract_calls(inner, calls)))),
        other => other.clone(),
    }
}

/// Turns the values of a group's functions into result rows.
struct Finish {
    nodes: Vec<Node>,
    types: Vec<Option<DataType>>,
    outputs: Vec<Expression>,
    /// The number of trailing outputs that are written as tags.
    written_tags: usize,
    limit: u64,
    offset: u64,
    fill: Fill,
    ascending: bool,
    budget: Budget,
}

fn functions<'a>(
    select: &Select,
    scope: &SelectScope,
    scans: &ScanContext<'a>,
) -> Result<Blocks<'a>, QueryError> {
    let expressions = output_expressions(select);
    let mut calls = DistinctList::default();
    let rewritten: Vec<Expr> = expressions
        .iter()
        .map(|expr| extract_calls(expr, &mut calls))
        .collect();
    let mut aux = references(&expressions, true);
    add_top_tags(&calls, &mut aux);
    let mut builder = Builder {
        leaves: DistinctList::default(),
        aux: aux.to_vec(),
        selector: calls.len() == 1 && is_selector(&calls[0]),
        fill: scope.fill,
        timezone: select.timezone,
        interval: scope.interval,
        ascending: scope.ascending,
    };
    let nodes: Vec<Node> = calls
        .iter()
        .map(|call| builder.call(call, scope.time))
        .collect::<Result<_, _>>()?;
    let types: Vec<Option<DataType>> = calls
        .iter()
        .map(result_type)
        .chain(aux.iter().map(|want| Ok(want.data_type)))
        .collect::<Result<_, _>>()?;
    let outputs = rewritten
        .iter()
        .map(|expr| {
            Expression::select(expr, &mut |name, cast| {
                let call = parse_placeholder(name).filter(|call| *call < calls.len());
                call.or_else(|| {
                    let index = aux.find(name, |want| want.data_type == cast);
                    index.map(|index| calls.len() + index)
                })
            })
        })
        .collect::<Result<_, _>>()?;
    let grouping = Grouping {
        dimensions: scope.dimensions.clone(),
        ascending: scope.ascending,
        interval: scope.interval,
        ending: ending(&calls, scope),
        groups: scope.groups.clone(),
    };
    let leaves = &builder.leaves;
    let first = match aux.is_empty() {
        true => first_buckets::groups(select, scope, &nodes, leaves, &grouping, scans)?,
        false => None,
    };
    let groups: Groups<'a> = match first {
        Some(groups) => Box::new(groups.into_iter().map(Ok)),
        None => evaluate_leaves(select, leaves, &aux, &grouping, scans)?,
    };
    let finish = Finish {
        nodes,
        types,
        outputs,
        written_tags: select.written_tags().len(),
        limit: select.limit,
        offset: select.offset,
        fill: scope.fill,
        ascending: scope.ascending,
        budget: scans.budget.clone(),
    };
    Ok(Box::new(groups.filter_map(move |group| {
        let block = group.and_then(|group| {
            let rows = finish.rows(&group.leaves)?;
            Ok(rows.map(|(times, columns)| Block {
                key: group.key,
                times: times.into(),
                columns,
            }))
        });
        block.transpose()
    })))
}

/// Only `percentile()` can return no value for a bucket with rows.
fn ending(calls: &[Expr], scope: &SelectScope) -> Ending {
    match calls {
        [Expr::Call { name, .. }] if name == "percentile" => {
            if scope.interval.is_none() || scope.fill == Fill::None {
                Ending::AfterRows { pending: false }
            } else {
                Ending::Filled(Filling::new(scope.fill == Fill::Linear))
            }
        }
        _ => Ending::Never,
    }
}

/// Adds the tags of `top(field, tag, n)`: the function needs them even if the result does not show them. As in InfluxDB,
/// a tag that a subquery does not return still keeps its values apart, and is shown as null.
fn add_top_tags(calls: &[Expr], aux: &mut DistinctList<Want>) {
    for want in calls
        .iter()
        .flat_map(|call| references(companions(call), false).into_vec())
    {
        let hidden = Want::hidden(&want.name);
        let is_unknown = want.data_type.is_none();
        for want in [Some(want), is_unknown.then_some(hidden)]
            .into_iter()
            .flatten()
        {
            aux.insert(want);
        }
    }
}

impl Finish {
    /// The result rows of a group, or `None` if there are none.
    #[allow(clippy::type_complexity)]
    fn rows(&self, leaves: &[Series]) -> Result<Option<(Vec<i64>, Vec<Column>)>, QueryError> {
        let (offset, limit) = self.page();
        let mut series = Vec::with_capacity(self.nodes.len());
        for node in &self.nodes {
            let one = node.evaluate(leaves, offset.saturating_add(limit), &self.budget)?;
            series.push(one.slice(offset, limit));
        }
        let (times, columns) = merge::merge(series, self.ascending)?;
        if times.is_empty() {
            return Ok(None);
        }
        let filled = columns
            .iter()
            .zip(self.types.iter().copied().chain(std::iter::repeat(None)))
            .map(|(column, data_type)| {
                let column = match (column, data_type) {
                    (Column::Null(len), Some(_)) => Column::nulls(data_type, *len),
                    // InfluxDB does not fill in a number where the column's type is unknown.
                    (Column::Null(_), None) => return Ok(column.clone()),
                    _ => column.clone(),
                };
                default_nulls(column, self.fill)
            })
            .collect::<Result<Vec<_>, _>>()?;
        // `fill()` does not apply to tags that a point lacks.
        let (shown, tags) = self
            .outputs
            .split_at(self.outputs.len() - self.written_tags);
        let shown = shown
            .iter()
            .map(|output| output.evaluate(&filled, times.len()));
        let tags = tags
            .iter()
            .map(|output| output.evaluate(&columns, times.len()));
        let outputs = shown.chain(tags).collect();
        Ok(Some((times, outputs)))
    }

    /// The number of rows to skip and the maximum number of rows to return, for each function.
    fn page(&self) -> (usize, usize) {
        let rows = |count: u64| usize::try_from(count).unwrap_or(usize::MAX);
        match self.limit {
            0 => (rows(self.offset), usize::MAX),
            limit => (rows(self.offset), rows(limit)),
        }
    }
}

/// The intersection of both time ranges. Time buckets without an upper bound end now.
fn intersect(select: &Select, outer: TimeBounds, context: &QueryContext) -> TimeBounds {
    let mut time = TimeBounds {
        min: select.time.min.max(outer.min),
        max: select.time.max.min(outer.max),
    };
    if select.interval.is_some() && time.max >= MAX_TIME {
        time.max = context.now_ns;
    }
    time
}
