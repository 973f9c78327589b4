//! Finds the columns of a script's results that a late point may change. If the time or a tag is among them, a second run
//! would store its results beside those of the first.
//!
//! The script's pipes are followed from `from` to `to`, also through its variables and its own functions. Only a run shows
//! which columns become tags, so the caller supplies those.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use flux_syntax::{
    BinaryOperator, Call, Expr, ExprKind, Function, ParameterKind, Property, Statement,
};

/// The functions whose values decide which rows they keep, and so which times.
const SELECTORS: [&str; 16] = [
    "bottom",
    "first",
    "highestAverage",
    "highestCurrent",
    "highestMax",
    "last",
    "limit",
    "lowestAverage",
    "lowestCurrent",
    "lowestMin",
    "max",
    "min",
    "sample",
    "tail",
    "top",
    "unique",
];
/// The functions after which each row still depends only on the rows from which it came.
const ROW_FUNCTIONS: [&str; 16] = [
    "drop",
    "filter",
    "from",
    "keep",
    "range",
    "sort",
    "timeShift",
    "toBool",
    "toFloat",
    "toInt",
    "toString",
    "toUInt",
    "truncateTimeColumn",
    "union",
    "window",
    "yield",
];
/// The functions that turn rows into plain values.
const READING_FUNCTIONS: [&str; 5] = [
    "findColumn",
    "findRecord",
    "getColumn",
    "getRecord",
    "tableFind",
];
/// The columns that do not depend on which row a selector picks.
const COMMON_COLUMNS: [&str; 4] = ["_field", "_measurement", "_start", "_stop"];
/// Functions that call each other twice would otherwise take exponential time, and long chains the whole stack.
const MAX_STEPS: usize = 100_000;
const MAX_CALL_DEPTH: usize = 8;

/// What the `to` calls of a script store.
#[derive(Debug, Default)]
pub struct VaryingColumns {
    /// The rows of each call.
    stored: Vec<Rows>,
    /// True if a time, a measurement or a field's name varies, or the script could not be followed.
    is_unknown: bool,
}

impl VaryingColumns {
    #[must_use]
    pub fn find(source: &str) -> Self {
        let Ok(script) = flux_syntax::parse(source) else {
            return Self::default();
        };

        let mut walk = Walk::default();
        walk.statements(&script.statements, &mut Scope::new());
        // `system.time()` differs in every run.
        walk.found.is_unknown |= script
            .imports
            .iter()
            .any(|import| &*import.path == "system");
        walk.found
    }

    /// Returns true if a second run may store points with these tags at other times, or in other series.
    pub fn may_move_points<'a>(&self, mut tag_keys: impl Iterator<Item = &'a str>) -> bool {
        self.is_unknown || tag_keys.any(|key| self.stored.iter().any(|rows| rows.varies(key)))
    }
}

/// What is known of the columns that a script has not named.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum OtherColumns {
    #[default]
    Stable,
    /// A pivot has put aggregates beside the tags. Such a column is taken for a tag only if it is merely copied.
    TagsOrAggregates,
    Varying,
}

/// What is known of a stream of tables, or of a plain value.
#[derive(Debug, Clone, Default)]
struct Rows {
    /// For each column that the script has named, whether it varies.
    columns: BTreeMap<Arc<str>, bool>,
    others: OtherColumns,
    /// The columns of the last `group`; `None` while each table is one series.
    group_key: Option<Vec<Arc<str>>>,
    /// True for a plain value that was computed from points.
    is_read_value: bool,
}

impl Rows {
    fn varies(&self, column: &str) -> bool {
        let is_other_varying =
            self.others == OtherColumns::Varying && !COMMON_COLUMNS.contains(&column);
        self.columns
            .get(column)
            .copied()
            .unwrap_or(is_other_varying)
    }

    fn is_aggregated(&self) -> bool {
        self.others != OtherColumns::Stable || self.columns.values().any(|varies| *varies)
    }

    fn set(&mut self, column: &str, varies: bool) {
        self.columns.insert(column.into(), varies);
    }

    fn merge(&mut self, other: Self) {
        for (column, varies) in &mut self.columns {
            *varies |= other.varies(column);
        }
        for (column, varies) in other.columns {
            let varies = varies || self.varies(&column);
            self.columns.insert(column, varies);
        }
        self.others = self.others.max(other.others);
        self.group_key = self.group_key.take().or(other.group_key);
        self.is_read_value |= other.is_read_value;
    }

    /// A table that mixes series passes on the tags of whichever row is picked.
    fn select(&mut self) {
        if let Some(key) = self.group_key.clone() {
            for column in key {
                self.set(&column, self.varies(&column));
            }
            self.others = OtherColumns::Varying;
        }
        self.set("_time", true);
        self.set("_value", true);
    }

    /// After a step that cannot be followed, anything may come from an aggregate, if there was one.
    fn forget(&mut self) {
        if self.is_aggregated() {
            self.columns.clear();
            self.others = OtherColumns::Varying;
        }
    }
}

#[derive(Clone)]
enum Binding {
    Function(Arc<Function>),
    Rows(Rows),
    /// The parameter of a function that is called for each of these rows.
    Row(Rows),
}

type Scope = HashMap<Arc<str>, Binding>;

#[derive(Default)]
struct Walk {
    found: VaryingColumns,
    steps: usize,
    depth: usize,
}

fn argument<'a>(call: &'a Call, name: &str) -> Option<&'a Expr> {
    let found = call
        .arguments
        .iter()
        .find(|argument| &*argument.name.text == name);
    found.map(|argument| &argument.value)
}

fn text(expr: &Expr) -> Option<&Arc<str>> {
    match &expr.kind {
        ExprKind::String(text) => Some(text),
        _ => None,
    }
}

fn elements(expr: &Expr) -> &[Expr] {
    match &expr.kind {
        ExprKind::Array(elements) => elements,
        _ => &[],
    }
}

fn properties(expr: &Expr) -> Option<&[Property]> {
    match &expr.kind {
        ExprKind::Record { properties, .. } => Some(properties),
        _ => None,
    }
}

/// The name of a function, without its package.
fn function_name(expr: &Expr) -> &str {
    match &expr.kind {
        ExprKind::Identifier(name) => name,
        ExprKind::Member { name, .. } => &name.text,
        _ => "",
    }
}

fn own_function(expr: &Expr, scope: &Scope) -> Option<Arc<Function>> {
    match &expr.kind {
        ExprKind::Function(function) => Some(function.clone()),
        ExprKind::Identifier(name) => match scope.get(name)? {
            Binding::Function(function) => Some(function.clone()),
            Binding::Rows(_) | Binding::Row(_) => None,
        },
        _ => None,
    }
}

impl Walk {
    fn statements(&mut self, statements: &[Statement], scope: &mut Scope) {
        for statement in statements {
            let binding = self.bind(statement.value(), scope);
            if let Statement::Variable(variable) = statement {
                scope.insert(variable.name.text.clone(), binding);
            }
        }
    }

    fn bind(&mut self, value: &Expr, scope: &Scope) -> Binding {
        own_function(value, scope).map_or_else(
            || Binding::Rows(self.follow(value, scope)),
            Binding::Function,
        )
    }

    fn follow(&mut self, expr: &Expr, scope: &Scope) -> Rows {
        self.steps += 1;
        let read_value = |is_read_value| Rows {
            is_read_value,
            ..Rows::default()
        };
        match &expr.kind {
            _ if self.steps > MAX_STEPS => {
                self.found.is_unknown = true;
                Rows::default()
            }
            ExprKind::Identifier(name) => match scope.get(name) {
                Some(Binding::Rows(rows)) => rows.clone(),
                Some(Binding::Row(row)) => read_value(row.is_aggregated()),
                _ => Rows::default(),
            },
            ExprKind::Member { object, name } if let Some(row) = row_of(object, scope) => {
                let is_named = row.columns.contains_key(&name.text) || name.text.starts_with('_');
                read_value(
                    row.varies(&name.text)
                        || !is_named && row.others == OtherColumns::TagsOrAggregates,
                )
            }
            ExprKind::Function(_) => Rows::default(),
            ExprKind::Call(call) => self.call(call, Rows::default(), scope),
            ExprKind::Pipe { input, calls } => {
                let input = self.follow(input, scope);
                calls
                    .iter()
                    .fold(input, |rows, call| self.call(call, rows, scope))
            }
            _ => {
                let mut rows = Rows::default();
                expr.for_each_child(&mut |child| rows.merge(self.follow(child, scope)));
                rows
            }
        }
    }

    /// Follows the body of one of the script's functions, whose parameters are bound in `scope`.
    fn within(
        &mut self,
        function: &Function,
        mut scope: Scope,
        result: impl FnOnce(&mut Self, &Scope) -> Rows,
    ) -> Rows {
        if self.depth == MAX_CALL_DEPTH {
            self.found.is_unknown = true;
            return Rows::default();
        }

        self.depth += 1;
        self.steps += scope.len();
        self.statements(&function.body.statements, &mut scope);
        let rows = result(self, &scope);
        self.depth -= 1;
        rows
    }

    fn call_own(
        &mut self,
        function: &Function,
        arguments: &[Property],
        input: &Rows,
        scope: &Scope,
    ) -> Rows {
        let mut inner = scope.clone();
        for parameter in &function.parameters {
            let given = arguments
                .iter()
                .find(|argument| argument.name.text == parameter.name.text);
            let binding = match (given, &parameter.kind) {
                (Some(Property { value, .. }), _) | (None, ParameterKind::Default(value)) => {
                    match row_of(value, scope) {
                        Some(row) => Binding::Row(row.clone()),
                        None => self.bind(value, scope),
                    }
                }
                (None, ParameterKind::Piped) => Binding::Rows(input.clone()),
                (None, ParameterKind::Required) => Binding::Rows(Rows::default()),
            };
            inner.insert(parameter.name.text.clone(), binding);
        }
        self.within(function, inner, |walk, scope| {
            walk.follow(&function.body.result, scope)
        })
    }

    fn call(&mut self, call: &Call, mut rows: Rows, scope: &Scope) -> Rows {
        if let Some(function) = own_function(&call.callee, scope) {
            return self.call_own(&function, &call.arguments, &rows, scope);
        }

        // Streams can be arguments too, as those of `union` and `join` are.
        for argument in &call.arguments {
            rows.merge(self.follow(&argument.value, scope));
        }
        let name = function_name(&call.callee);
        rows.is_read_value |= READING_FUNCTIONS.contains(&name);
        self.apply(name, call, &mut rows, scope);
        rows
    }

    /// What one of Flux's functions does to the columns.
    fn apply(&mut self, name: &str, call: &Call, rows: &mut Rows, scope: &Scope) {
        let column = |name, default| {
            argument(call, name).map_or(Some(default), |expr| text(expr).map(|text| &**text))
        };
        match name {
            "to" | "wideTo" => {
                let time = column("timeColumn", "_time");
                self.found.is_unknown |= [
                    time,
                    column("measurementColumn", "_measurement"),
                    Some("_field"),
                ]
                .into_iter()
                .any(|column| column.map_or(rows.is_aggregated(), |column| rows.varies(column)));
                self.found.stored.push(rows.clone());
            }
            "aggregateWindow" => {
                match argument(call, "fn") {
                    Some(aggregate) if let Some(own) = own_function(aggregate, scope) => {
                        *rows = self.call_own(&own, &[], rows, scope)
                    }
                    Some(aggregate) if SELECTORS.contains(&function_name(aggregate)) => {
                        rows.select()
                    }
                    _ => {}
                }
                rows.set(column("column", "_value").unwrap_or("_value"), true);
                rows.set(column("timeDst", "_time").unwrap_or("_time"), false);
            }
            "duplicate" => match column("column", "").zip(column("as", "")) {
                Some((from, to)) => rows.set(to, rows.varies(from)),
                None => rows.forget(),
            },
            "rename" => {
                let names = argument(call, "columns").and_then(properties);
                rename(names.unwrap_or_default(), rows);
            }
            "set" => {
                let varies = argument(call, "value")
                    .is_some_and(|value| self.follow(value, scope).is_read_value);
                rows.set(column("key", "").unwrap_or_default(), varies);
            }
            "group" => {
                let is_by = column("mode", "by") == Some("by");
                let key = argument(call, "columns")
                    .filter(|_| is_by)
                    .map_or(&[][..], elements);
                rows.group_key = Some(key.iter().filter_map(text).cloned().collect());
            }
            "map" => self.map(argument(call, "fn"), rows, scope),
            "inner" | "left" | "right" | "full" | "tables" | "time"
                if let Some(join) = argument(call, "as") =>
            {
                self.map(Some(join), rows, scope);
            }
            "from" if let Some(records) = argument(call, "rows") => {
                for property in elements(records).iter().filter_map(properties).flatten() {
                    let varies = self.follow(&property.value, scope).is_read_value
                        || rows.varies(&property.name.text);
                    rows.set(&property.name.text, varies);
                }
            }
            "reduce" => match argument(call, "identity").and_then(properties) {
                Some(results) => results
                    .iter()
                    .for_each(|result| rows.set(&result.name.text, true)),
                None => rows.others = OtherColumns::Varying,
            },
            "pivot" | "fieldsAsCols" | "join" if rows.is_aggregated() => {
                rows.others = rows.others.max(OtherColumns::TagsOrAggregates)
            }
            "pivot" | "fieldsAsCols" | "join" => {}
            _ if SELECTORS.contains(&name) => rows.select(),
            _ if ROW_FUNCTIONS.contains(&name) => {}
            _ => rows.set(column("column", "_value").unwrap_or("_value"), true),
        }
    }

    /// Follows a function that makes a new row from each row.
    fn map(&mut self, function: Option<&Expr>, rows: &mut Rows, scope: &Scope) {
        let Some(function) = function.and_then(|function| own_function(function, scope)) else {
            return rows.forget();
        };

        let mut inner = scope.clone();
        for parameter in &function.parameters {
            inner.insert(parameter.name.text.clone(), Binding::Row(rows.clone()));
        }
        *rows = self.within(&function, inner, |walk, scope| {
            walk.mapped(&function.body.result, rows, scope)
        });
    }

    /// The rows that an expression makes from `rows`.
    fn mapped(&mut self, result: &Expr, rows: &Rows, scope: &Scope) -> Rows {
        let mut mapped = rows.clone();
        match &result.kind {
            ExprKind::Identifier(_) if row_of(result, scope).is_some() => {}
            ExprKind::Record { base, properties } => {
                if base.is_none() {
                    mapped.columns.clear();
                    mapped.others = OtherColumns::Stable;
                }
                for Property { name, value } in properties {
                    let varies = copied_varies(value, scope)
                        .unwrap_or_else(|| self.follow(value, scope).is_read_value);
                    mapped.set(&name.text, varies);
                }
            }
            ExprKind::If {
                branches,
                otherwise,
            } => {
                mapped = self.mapped(otherwise, rows, scope);
                for (_, branch) in branches {
                    mapped.merge(self.mapped(branch, rows, scope));
                }

                // If a value chooses the branch, it also chooses whatever the branches set.
                if branches
                    .iter()
                    .any(|(test, _)| self.follow(test, scope).is_read_value)
                {
                    let results = branches
                        .iter()
                        .map(|(_, branch)| branch)
                        .chain([&**otherwise]);
                    for Property { name, value } in results.filter_map(properties).flatten() {
                        let is_kept = matches!(&value.kind, ExprKind::Member { name: copied, .. } if copied.text == name.text);
                        mapped.set(&name.text, !is_kept || mapped.varies(&name.text));
                    }
                }
            }
            _ => mapped.forget(),
        }
        mapped
    }
}

/// Whether a value varies that only copies a column, or joins columns with text. Such columns are taken for tags.
fn copied_varies(value: &Expr, scope: &Scope) -> Option<bool> {
    match &value.kind {
        ExprKind::String(_) => Some(false),
        ExprKind::Member { object, name } => Some(row_of(object, scope)?.varies(&name.text)),
        ExprKind::Binary { first, rest }
            if rest
                .iter()
                .all(|(operator, _)| *operator == BinaryOperator::Add) =>
        {
            let parts = || rest.iter().map(|(_, part)| part).chain([&**first]);
            parts().find_map(text)?;
            parts().try_fold(false, |varies, part| {
                Some(varies | copied_varies(part, scope)?)
            })
        }
        _ => None,
    }
}

fn row_of<'a>(expr: &Expr, scope: &'a Scope) -> Option<&'a Rows> {
    match &expr.kind {
        ExprKind::Identifier(name) if let Some(Binding::Row(row)) = scope.get(name) => Some(row),
        _ => None,
    }
}

fn rename(names: &[Property], rows: &mut Rows) {
    let before = rows.clone();
    for Property { name, value } in names {
        match text(value) {
            Some(new_name) => rows.set(new_name, before.varies(&name.text)),
            None => rows.forget(),
        }
    }
}

#[cfg(test)]
mod tests;
