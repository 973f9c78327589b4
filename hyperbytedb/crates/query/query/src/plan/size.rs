//! Estimates the memory of a plan, and keeps planning within the statement's limits.
//!
//! A short statement can have a huge plan, because wildcards, patterns and lists of sources multiply its parts. Only
//! these products are charged. What is written out, such as a long list of hosts, is bounded by the request's size.

use std::collections::HashMap;

use influxql::ast::Expr;

use super::{PlanSource, SelectPlan, SourceTable};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::memory_budget::Reservation;

/// The statement, the plan, the list of outputs and the operators each have a copy of a column.
const COLUMN_COPIES: usize = 4;
/// An allowance for the operators that read one source.
const INPUT_BYTES: usize = 2 << 10;
/// The limits are checked whenever a plan has grown by this much, so an ordinary statement never pays for a check.
const CHECK_INTERVAL_BYTES: usize = 32 << 10;

/// The memory and the time that planning may use. The memory is returned when planning ends, so that a statement with
/// many columns has as much for its rows as any other.
pub(super) struct PlanBudget<'a> {
    context: &'a QueryContext,
    memory: Reservation,
    unchecked_bytes: usize,
}

impl<'a> PlanBudget<'a> {
    pub(super) fn new(context: &'a QueryContext) -> Self {
        Self {
            context,
            memory: Reservation::new(context),
            unchecked_bytes: 0,
        }
    }

    /// Fails if the statement must stop. This is for work that may add nothing to the plan.
    pub(super) fn check(&self) -> Result<(), QueryError> {
        self.context.check()
    }

    /// Charges a column or a `GROUP BY` key that a wildcard stands for.
    pub(super) fn add_column(&mut self, expr: &Expr, alias: &str) -> Result<(), QueryError> {
        self.add(column_bytes(expr, alias))
    }

    pub(super) fn add_table(&mut self, table: &SourceTable) -> Result<(), QueryError> {
        self.add(table_bytes(table))
    }

    /// Charges the copies of a statement's clauses: all for each source that is open beside the first, and the `GROUP BY`
    /// keys for each subquery below it.
    pub(super) fn add_inputs(&mut self, select: &SelectPlan) -> Result<(), QueryError> {
        self.add(inherited_bytes(select))?;

        match further_inputs(&select.sources) {
            0 => Ok(()),
            count => self.add(count.saturating_mul(input_bytes(select))),
        }
    }

    fn add(&mut self, bytes: usize) -> Result<(), QueryError> {
        self.unchecked_bytes = self.unchecked_bytes.saturating_add(bytes);
        if self.unchecked_bytes < CHECK_INTERVAL_BYTES {
            return Ok(());
        }

        self.check()?;
        self.memory.grow(std::mem::take(&mut self.unchecked_bytes))
    }
}

impl SelectPlan {
    /// The number of subqueries at all levels.
    pub(crate) fn subquery_count(&self) -> usize {
        let count = |source: &PlanSource| match source {
            PlanSource::Table(_) => 0,
            PlanSource::Subquery(inner) => 1 + inner.subquery_count(),
        };
        self.sources.iter().map(count).sum()
    }

    /// Estimates the memory of the operators for one pass over the statement's sources, without their rows.
    pub(crate) fn pass_bytes(&self) -> usize {
        let source_bytes = |source: &PlanSource| match source {
            PlanSource::Table(table) => table_bytes(table),
            PlanSource::Subquery(inner) => inner.pass_bytes(),
        };
        let inputs = 1 + further_inputs(&self.sources);
        inputs * input_bytes(self)
            + inherited_bytes(self)
            + self.sources.iter().map(source_bytes).sum::<usize>()
    }
}

/// The number of sources that are open beside the first. All subqueries are open at once, and with them the tables of one
/// measurement.
fn further_inputs(sources: &[PlanSource]) -> usize {
    if sources.len() < 2 {
        return 0;
    }

    let mut subqueries = 0;
    let mut tables: HashMap<&str, usize> = HashMap::new();
    for source in sources {
        match source {
            PlanSource::Subquery(_) => subqueries += 1,
            PlanSource::Table(table) => *tables.entry(&table.name.measurement).or_default() += 1,
        }
    }
    subqueries + tables.into_values().max().unwrap_or(0) - 1
}

/// Each open source has its own form of the select list, the condition and the `GROUP BY` keys.
fn input_bytes(select: &SelectPlan) -> usize {
    let expressions = select
        .fields
        .iter()
        .map(|item| &item.expr)
        .chain(&select.condition);
    INPUT_BYTES + expressions.map(expr_bytes).sum::<usize>() + names_bytes(&select.dimensions)
}

/// Each subquery is also grouped by the keys of the statements around it.
fn inherited_bytes(select: &SelectPlan) -> usize {
    select.subquery_count() * COLUMN_COPIES * names_bytes(&select.dimensions)
}

fn column_bytes(expr: &Expr, alias: &str) -> usize {
    COLUMN_COPIES * (expr_bytes(expr) + size_of::<String>() + alias.len())
}

fn table_bytes(table: &SourceTable) -> usize {
    let fields = table
        .info
        .fields
        .iter()
        .chain(&table.info.other_types)
        .map(|(name, _)| name);
    size_of::<SourceTable>()
        + table.name.measurement.len()
        + names_bytes(fields)
        + names_bytes(&table.info.tag_keys)
}

fn names_bytes<'a>(names: impl IntoIterator<Item = &'a String>) -> usize {
    names
        .into_iter()
        .map(|name| size_of::<String>() + name.len())
        .sum()
}

fn expr_bytes(expr: &Expr) -> usize {
    let mut bytes = 0;
    expr.walk(&mut |part| {
        bytes += size_of::<Expr>();
        bytes += match part {
            Expr::VarRef { name, .. } | Expr::Call { name, .. } => name.len(),
            Expr::String(text) | Expr::Regex(text) => text.len(),
            _ => 0,
        };
    });
    bytes
}
