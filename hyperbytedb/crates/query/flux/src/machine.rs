//! A tree-walking evaluator for resolved expressions.
//!
//! It first evaluates the top-level statements, which builds the graph of table operations. While that graph runs, it
//! evaluates the functions that operations such as `filter` and `map` apply to rows (`rows`).
//!
//! # One row or many
//!
//! The same code evaluates a function for one row and for many. In the vectorized case, some values are
//! [`Value::Vector`]s and every branch that depends on them is evaluated for all rows. That can fail for a row that
//! would never have taken the branch, so an error there only means that the rows must be evaluated one by one. The
//! row-by-row evaluation defines the result.
//!
//! # Limits
//!
//! Expressions cost steps, and new strings, arrays and records cost bytes. Both are counted against the
//! [`Limits`](crate::Limits), and dropping a value refunds nothing. A function whose time grows with its input charges
//! extra steps. Charging also polls the node's budget, which is how a long evaluation is cancelled.

mod calls;
mod operators;
mod rows;
mod vectors;

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use flux_syntax::LogicalOperator;
use foldhash::{HashMap, HashMapExt};

use crate::error::{Error, Result};
use crate::pattern::Pattern;
use crate::program::{Effect, Expr, Kind, Statement};
use crate::stream::{RunContext, Settings, Stream};
use crate::time::Location;
use crate::value::{Array, Callable, Closure, Dictionary, Record, Value, depth_above};

pub(crate) use calls::{CallSite, check_parameters};
pub(crate) use operators::{comparison, equal, order};
pub(crate) use rows::{RowFunction, RowSource, table_from_records};

/// The steps between two checks of the budget.
const CHECK_STEPS: usize = 4096;
/// The number of patterns from `regexp.compile` that are cached. A full cache is emptied.
const MAX_CACHED_PATTERNS: usize = 16;
const VALUE_BYTES: usize = size_of::<Value>();

/// The variables of the function that is being evaluated.
pub(crate) struct Frame<'a> {
    /// The arguments, followed by the variables assigned so far.
    pub locals: Vec<Value>,
    /// The values of the function's [`Lambda::captures`](crate::program::Lambda::captures).
    pub captured: &'a [Value],
}

/// What one evaluation has used of its [`Limits`](crate::Limits).
#[derive(Clone, Copy, Default)]
struct Usage {
    steps: usize,
    bytes: usize,
}

/// The state of an evaluation. Its methods take `&self`, because native functions call back into it.
pub(crate) struct Machine<'a> {
    /// `None` while a script is compiled, when it can read nothing.
    run: Option<RunContext<'a>>,
    /// The options `now` and `location` change these while the script is evaluated.
    settings: Cell<Settings>,
    usage: Cell<Usage>,
    /// The steps since the budget was last checked.
    unchecked_steps: Cell<usize>,
    call_depth: Cell<usize>,
    /// While a library function is evaluated, the call in the script that led to it.
    caller: Cell<Option<CallSite>>,
    /// The number of rows during a vectorized evaluation; `None` otherwise.
    rows: Cell<Option<usize>>,
    /// Whether `null and true` is null, not false.
    has_three_valued_logic: bool,
    patterns: RefCell<HashMap<String, Arc<Pattern>>>,
    /// The streams that run even if no statement has them as its value: those of `yield` and `to`.
    pub effects: RefCell<Vec<Stream>>,
    /// Whether `http.post` and `secrets.get` return made-up results if there is no `run`.
    pub allows_placeholders: bool,
    pub has_used_placeholder: Cell<bool>,
    /// A second alert would take the state of the first for its own.
    pub has_alert: Cell<bool>,
    /// The text of the script, from which an alert quotes its condition. Empty unless the script's graph is built to run.
    pub source: &'a str,
}

impl<'a> Machine<'a> {
    pub fn new(settings: Settings, run: Option<RunContext<'a>>) -> Self {
        Self {
            run,
            settings: Cell::new(settings),
            usage: Cell::default(),
            unchecked_steps: Cell::new(0),
            call_depth: Cell::new(run.map_or(0, |run| run.call_depth)),
            caller: Cell::new(None),
            rows: Cell::new(None),
            has_three_valued_logic: false,
            patterns: RefCell::new(HashMap::new()),
            effects: RefCell::new(Vec::new()),
            allows_placeholders: false,
            has_used_placeholder: Cell::new(false),
            has_alert: Cell::new(false),
            source: "",
        }
    }

    pub fn settings(&self) -> Settings {
        self.settings.get()
    }

    /// Lets requests and writes take effect from now on; see [`Settings::is_muted`].
    pub fn unmute(&self) {
        self.settings.set(Settings {
            is_muted: false,
            ..self.settings()
        });
    }

    /// The context for a function that reads tables during the evaluation. `None` while the script is compiled.
    pub fn run<'s>(&self, settings: &'s Settings) -> Option<RunContext<'s>>
    where
        'a: 's,
    {
        self.run.map(|run| RunContext {
            settings,
            call_depth: self.call_depth.get(),
            ..run
        })
    }

    /// Counts steps against the limit. Fails if the limit is exceeded or the script must stop.
    #[inline]
    pub fn charge_steps(&self, steps: usize) -> Result<()> {
        let mut usage = self.usage.get();
        usage.steps = usage.steps.saturating_add(steps);
        self.usage.set(usage);
        let limit = self.settings.get().limits.max_steps;
        if usage.steps > limit {
            return Err(Error::limit(format!(
                "the evaluation takes more than {limit} steps"
            )));
        }
        self.poll_budget(steps)
    }

    /// Checks the budget once every [`CHECK_STEPS`] steps.
    #[inline]
    fn poll_budget(&self, steps: usize) -> Result<()> {
        let unchecked = self.unchecked_steps.get() + steps;
        self.unchecked_steps.set(if unchecked < CHECK_STEPS {
            unchecked
        } else {
            0
        });
        match self.run {
            Some(run) if unchecked >= CHECK_STEPS => run.check(),
            _ => Ok(()),
        }
    }

    /// Counts the bytes of a new value against the limit.
    pub fn reserve(&self, bytes: usize) -> Result<()> {
        let mut usage = self.usage.get();
        usage.bytes = usage.bytes.saturating_add(bytes);
        self.usage.set(usage);
        let limit = self.settings.get().limits.max_value_bytes;
        if usage.bytes > limit {
            return Err(Error::limit(format!(
                "the evaluation builds more than {limit} bytes of strings, arrays and records"
            )));
        }
        self.poll_budget(bytes / 256)
    }

    /// Like [`Machine::reserve`], but also applies the limit on a single string.
    pub fn reserve_string(&self, bytes: usize) -> Result<()> {
        let limit = self.settings.get().limits.max_string_bytes;
        if bytes > limit {
            return Err(Error::limit(format!(
                "a string would be longer than {limit} bytes"
            )));
        }
        self.reserve(bytes)
    }

    /// Fails if a value is nested too deeply; see [`Value::depth`].
    pub fn check_depth(&self, depth: usize) -> Result<()> {
        let limit = self.settings.get().limits.max_value_depth;
        if depth > limit {
            return Err(Error::limit(format!(
                "more than {limit} table functions or values are nested in each other"
            )));
        }
        Ok(())
    }

    /// Counts a new value that holds `length` others.
    fn container(&self, value: Value, length: usize) -> Result<Value> {
        self.reserve(VALUE_BYTES * (length + 2))?;
        self.check_depth(value.depth())?;
        Ok(value)
    }

    /// Compiles a regular expression at run time. A row function may ask for the same one for every row, hence the
    /// cache.
    pub fn pattern(&self, source: &str) -> Result<Arc<Pattern>> {
        self.charge_steps(source.len() / 64)?;
        let mut patterns = self.patterns.borrow_mut();
        if let Some(cached) = patterns.get(source) {
            return Ok(cached.clone());
        }
        let pattern = Arc::new(Pattern::compile(source, |steps| self.charge_steps(steps))?);
        if patterns.len() == MAX_CACHED_PATTERNS {
            patterns.clear();
        }
        patterns.insert(source.to_string(), pattern.clone());
        Ok(pattern)
    }

    /// Runs statements, and returns the streams of those that are bare expressions.
    pub fn execute(&self, statements: &[Statement], frame: &mut Frame<'_>) -> Result<Vec<Stream>> {
        let mut results = Vec::new();
        for statement in statements {
            let value = self.evaluate(&statement.value, frame)?;
            self.set_option(statement, &value)
                .map_err(|error| error.at(statement.value.span))?;
            match (statement.effect, value) {
                (Effect::Result, Value::Stream(stream)) => results.push(stream),
                (Effect::Result, _) => {}
                (_, value) => frame.locals.push(value),
            }
        }
        Ok(results)
    }

    fn set_option(&self, statement: &Statement, value: &Value) -> Result<()> {
        let mut settings = self.settings();
        match statement.effect {
            Effect::Result | Effect::Variable => return Ok(()),
            Effect::SetLocation => settings.location = Location::from_value(value)?,
            Effect::SetNow => match self.call(value, &mut [], None, statement.value.span)? {
                Value::Time(time) => settings.now_ns = time,
                _ => {
                    return Err(Error::script(
                        "the option now must be a function that returns a time",
                    ));
                }
            },
        }
        self.settings.set(settings);
        Ok(())
    }

    pub fn evaluate(&self, expr: &Expr, frame: &Frame<'_>) -> Result<Value> {
        let value = self.charge_steps(1).and_then(|()| match &expr.kind {
            Kind::Constant(value) => Ok(value.clone()),
            Kind::Local(index) => Ok(frame.locals[*index].clone()),
            Kind::Captured(index) => Ok(frame.captured[*index].clone()),
            _ => crate::with_stack(|| self.compound(expr, frame)),
        });
        value.map_err(|error| error.at(expr.span))
    }

    fn evaluate_all(&self, exprs: &[Expr], frame: &Frame<'_>) -> Result<Vec<Value>> {
        let mut values = Vec::with_capacity(exprs.len());
        for expr in exprs {
            values.push(self.evaluate(expr, frame)?);
        }
        Ok(values)
    }

    /// Evaluates an element of an array or a dictionary. Functions look into those, so they must hold no vector.
    fn element(&self, expr: &Expr, frame: &Frame<'_>) -> Result<Value> {
        match self.evaluate(expr, frame)? {
            Value::Vector(_) | Value::Record(_) if self.rows.get().is_some() => {
                Err(vectors::needs_row_by_row())
            }
            value => Ok(value),
        }
    }

    fn compound(&self, expr: &Expr, frame: &Frame<'_>) -> Result<Value> {
        match &expr.kind {
            Kind::Constant(_) | Kind::Local(_) | Kind::Captured(_) => self.evaluate(expr, frame),
            Kind::Interpolation(parts) => self
                .for_each_row(&self.evaluate_all(parts, frame)?, |parts| {
                    operators::interpolate(self, parts)
                }),
            Kind::Array(elements) => {
                let values = elements
                    .iter()
                    .map(|element| self.element(element, frame))
                    .collect::<Result<_>>()?;
                self.container(Value::Array(Array::new(values)), elements.len())
            }
            Kind::Dictionary(entries) => {
                let pairs = entries.iter().map(|(key, value)| {
                    Ok((self.element(key, frame)?, self.element(value, frame)?))
                });
                self.container(
                    Value::Dictionary(Dictionary::new(pairs.collect::<Result<_>>()?)?),
                    2 * entries.len(),
                )
            }
            Kind::Record {
                base,
                names,
                values,
            } => {
                let values = self.evaluate_all(values, frame)?;
                let record = match base
                    .as_ref()
                    .map(|base| self.evaluate(base, frame))
                    .transpose()?
                {
                    None => Record::new(names.clone(), values),
                    Some(Value::Record(base)) => {
                        self.charge_steps(base.values().len() * names.len() / 32)?;
                        base.with(names, values)
                    }
                    Some(other) => return Err(expected("a record before `with`", &other)),
                };
                let length = record.values().len();
                self.container(Value::Record(record), length)
            }
            Kind::Function(lambda) => {
                let captured = self.evaluate_all(&lambda.captures, frame)?;
                let closure = Closure {
                    lambda: lambda.clone(),
                    depth: depth_above(&captured),
                    captured,
                };
                self.container(
                    Value::Function(Callable::Script(Arc::new(closure))),
                    lambda.captures.len(),
                )
            }
            Kind::Member { object, name } => self.member(&self.evaluate(object, frame)?, name),
            Kind::Index { array, index } => {
                let operands = [self.evaluate(array, frame)?, self.evaluate(index, frame)?];
                self.for_each_row(&operands, |operands| {
                    operators::index(&operands[0], &operands[1])
                })
            }
            Kind::Calls { input, calls } => self.calls(input.as_deref(), calls, frame),
            Kind::Unary { operator, operand } => match self.evaluate(operand, frame)? {
                Value::Vector(vector) => self.unary_vector(*operator, &vector),
                value => operators::unary(*operator, value),
            },
            Kind::Binary { first, rest } => {
                rest.iter()
                    .try_fold(self.evaluate(first, frame)?, |left, (operator, right)| {
                        self.binary(*operator, left, self.evaluate(right, frame)?)
                    })
            }
            Kind::Logical { operator, operands } => self.logical(*operator, operands, frame),
            Kind::If {
                branches,
                otherwise,
            } => self.conditional(branches, otherwise, frame),
        }
    }

    /// `object.name`. A missing member, and any member of null, is null.
    fn member(&self, object: &Value, name: &str) -> Result<Value> {
        match object {
            Value::Record(record) => {
                self.charge_steps(record.values().len() / 32)?;
                Ok(record.get(name).cloned().unwrap_or(Value::Null))
            }
            Value::Dynamic(inner) if matches!(**inner, Value::Record(_)) => {
                Ok(self.member(inner, name)?.to_dynamic())
            }

            Value::Null => Ok(Value::Null),
            other => Err(expected(
                &format!("a record with the member {name:?}"),
                other.without_dynamic(),
            )),
        }
    }

    /// Evaluates a chain of `and` or of `or`. It stops early only while the result is the same for all rows.
    fn logical(
        &self,
        operator: LogicalOperator,
        operands: &[Expr],
        frame: &Frame<'_>,
    ) -> Result<Value> {
        let decisive = operator == LogicalOperator::Or;
        let is_three_valued = self.has_three_valued_logic;
        let mut result = Value::Bool(!decisive);
        for operand in operands {
            match result {
                Value::Bool(value) if value == decisive => break,
                Value::TypedNull(_) if !decisive && !is_three_valued => {
                    return Ok(Value::Bool(false));
                }
                _ => {}
            }
            let right = self.evaluate(operand, frame)?;
            result = if matches!(result, Value::Vector(_)) || matches!(right, Value::Vector(_)) {
                self.logical_vector(decisive, &result, &right)?
            } else {
                let right = operators::truth(&right).map_err(|error| error.at(operand.span))?;
                operators::truth_value(operators::apply_logical(
                    decisive,
                    is_three_valued,
                    operators::truth(&result)?,
                    right,
                ))
            };
        }
        Ok(result)
    }

    fn conditional(
        &self,
        branches: &[(Expr, Expr)],
        otherwise: &Expr,
        frame: &Frame<'_>,
    ) -> Result<Value> {
        // The branches that some rows take and others do not.
        let mut open = Vec::new();
        let mut last = otherwise;
        for (test, result) in branches {
            match self.evaluate(test, frame)? {
                Value::Vector(test) => open.push((test, self.evaluate(result, frame)?)),
                value
                    if operators::truth(&value).map_err(|error| error.at(test.span))?
                        == Some(true) =>
                {
                    last = result;
                    break;
                }
                _ => {}
            }
        }
        let last = self.evaluate(last, frame)?;
        open.into_iter()
            .rev()
            .try_fold(last, |otherwise, (test, result)| {
                self.choose(&test, &result, &otherwise)
            })
    }
}

/// The error for a value of the wrong type.
pub(crate) fn expected(wanted: &str, found: &Value) -> Error {
    Error::script(format!(
        "expected {wanted}, but found a value of type {}",
        found.type_name()
    ))
}
