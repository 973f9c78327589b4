//! Calls of native functions and closures: binding the arguments, and attributing errors to a call.
//!
//! Flux passes all arguments by name, except the piped one. They are sorted into one slot for each parameter before the
//! body runs. A scalar function is written for single values; in a vectorized evaluation, this module calls it for each
//! row.

use flux_syntax::Span;

use super::{Frame, Machine, expected, vectors};
use crate::error::{Error, Result};
use crate::functions::{Body, Call, Function};
use crate::program::{Expr, Invocation, Kind, Lambda, ParameterMode};
use crate::value::{Callable, Closure, Value};

/// The call in the script to which an error is attributed.
#[derive(Clone, Copy)]
pub(crate) struct CallSite {
    pub function: &'static str,
    pub span: Span,
}

/// The named arguments of a call. The callee moves the values out, and leaves nulls.
type Arguments<'a, 'n> = &'a mut [(&'n str, Value)];

fn take(value: &mut Value) -> Value {
    std::mem::replace(value, Value::Null)
}

fn missing_argument(name: &str) -> Error {
    Error::script(format!("the argument {name} is missing"))
}

/// Puts a piped value into the slot of the piped parameter, which is at `index`.
fn pipe_into(
    slots: &mut [Option<Value>],
    index: Option<usize>,
    piped: Option<Value>,
) -> Result<()> {
    match (index, piped) {
        (_, None) => Ok(()),
        (None, _) => Err(Error::script("the function takes no piped input")),
        (Some(index), _) if slots[index].is_some() => {
            Err(Error::script("the piped input is also given by name"))
        }
        (Some(index), piped) => {
            slots[index] = piped;
            Ok(())
        }
    }
}

/// Fails unless a function of the script can be called with exactly these arguments.
pub(crate) fn check_parameters(lambda: &Lambda, names: &[&str]) -> Result<()> {
    let parameters = &lambda.parameters;
    let has_all = names
        .iter()
        .all(|name| parameters.iter().any(|(other, _)| &**other == *name));
    let needs_more = parameters.iter().any(|(name, mode)| {
        !matches!(mode, ParameterMode::Default(_)) && !names.contains(&&**name)
    });
    if !has_all || needs_more {
        return Err(Error::script(format!(
            "the function must have the form ({}) => …",
            names.join(", ")
        )));
    }
    Ok(())
}

impl Machine<'_> {
    /// Evaluates a pipeline, or a single call if there is no `input`.
    pub(super) fn calls(
        &self,
        input: Option<&Expr>,
        calls: &[Invocation],
        frame: &Frame<'_>,
    ) -> Result<Value> {
        let mut piped = input.map(|input| self.evaluate(input, frame)).transpose()?;
        for call in calls {
            let callee = self.evaluate(&call.callee, frame)?;
            let mut arguments = Vec::with_capacity(call.arguments.len());
            for (name, expr) in &call.arguments {
                let value = self.evaluate(expr, frame)?;
                self.check_math_argument(&callee, expr, &value)?;
                arguments.push((&**name, value));
            }
            piped = Some(self.call(&callee, &mut arguments, piped, call.span)?);
        }
        Ok(piped.unwrap_or(Value::Null))
    }

    /// In InfluxDB, a missing column and a null from an operator have no type, and `math` refuses those. It passes on
    /// the null of a column.
    fn check_math_argument(&self, callee: &Value, expr: &Expr, value: &Value) -> Result<()> {
        let is_computed = matches!(expr.kind, Kind::Binary { .. });
        let lacks_type = match value {
            Value::Null => true,
            Value::TypedNull(_) => is_computed,
            Value::Vector(vector) => is_computed && vector.nulls(self.row_count()).is_some(),
            _ => false,
        };
        match callee {
            Value::Function(Callable::Builtin(function))
                if lacks_type && function.path_and_member().0 == "math" =>
            {
                Err(Error::script(
                    "the argument is null; test the row with exists, or fill() it first",
                )
                .in_call(function.name, expr.span))
            }
            _ => Ok(()),
        }
    }

    /// A call inside the library has no span, so it is attributed to the script's call that led to it.
    fn call_site(&self, function: &'static str, span: Span) -> CallSite {
        match self.caller.get() {
            Some(caller) if span == Span::NONE => caller,
            _ => CallSite { function, span },
        }
    }

    /// Calls a function value. `span` is that of the call expression.
    pub fn call(
        &self,
        callee: &Value,
        arguments: Arguments<'_, '_>,
        piped: Option<Value>,
        span: Span,
    ) -> Result<Value> {
        match callee {
            Value::Function(Callable::Builtin(function)) => {
                let call_site = self.call_site(function.name, span);
                self.call_builtin(function, arguments, piped, call_site)
                    .map_err(|error| error.in_call(call_site.function, call_site.span))
            }
            Value::Function(Callable::Script(closure)) => match closure.lambda.name {
                Some(name) => {
                    let call_site = self.call_site(name, span);
                    let outer = self.caller.replace(Some(call_site));
                    let result = self.call_closure(closure, arguments, piped);
                    self.caller.set(outer);
                    result.map_err(|error| error.in_call(call_site.function, call_site.span))
                }
                None => self
                    .call_closure(closure, arguments, piped)
                    .map_err(|error| error.at(span)),
            },
            other => Err(expected("a function", other).at(span)),
        }
    }

    pub(super) fn call_closure(
        &self,
        closure: &Closure,
        arguments: Arguments<'_, '_>,
        piped: Option<Value>,
    ) -> Result<Value> {
        let lambda = &closure.lambda;
        let parameters = &lambda.parameters;
        self.charge_steps(parameters.len() + parameters.len() * arguments.len() / 32)?;
        let mut slots = vec![None; parameters.len()];
        for (name, value) in arguments {
            let index = parameters.iter().position(|(other, _)| &**other == *name);
            slots[index
                .ok_or_else(|| Error::script(format!("the function has no parameter {name}")))?] =
                Some(take(value));
        }
        pipe_into(
            &mut slots,
            parameters
                .iter()
                .position(|(_, mode)| *mode == ParameterMode::Piped),
            piped,
        )?;
        let locals = slots
            .into_iter()
            .zip(parameters)
            .map(|(value, (name, mode))| match (value, mode) {
                (Some(value), _) => Ok(value),
                (None, ParameterMode::Default(capture)) => Ok(closure.captured[*capture].clone()),
                (None, _) => Err(missing_argument(name)),
            });
        let mut frame = Frame {
            locals: locals.collect::<Result<_>>()?,
            captured: &closure.captured,
        };

        let depth = self.call_depth.get();
        let limit = self.settings().limits.max_call_depth;
        if depth >= limit {
            return Err(Error::limit(format!(
                "calls are nested more than {limit} levels deep"
            )));
        }
        self.call_depth.set(depth + 1);
        let result = self
            .execute(&lambda.statements, &mut frame)
            .and_then(|_| self.evaluate(&lambda.result, &frame));
        self.call_depth.set(depth);
        result
    }

    fn call_builtin(
        &self,
        function: &'static Function,
        arguments: Arguments<'_, '_>,
        piped: Option<Value>,
        call_site: CallSite,
    ) -> Result<Value> {
        let parameters = function.parameters;
        let mut slots = vec![None; parameters.len()];
        for (name, value) in arguments {
            slots[function.position(name).map_err(Error::script)?] = Some(take(value));
        }
        pipe_into(
            &mut slots,
            parameters.iter().position(|parameter| parameter.is_piped),
            piped,
        )?;

        for (slot, parameter) in slots.iter_mut().zip(parameters) {
            if slot.is_none() {
                if parameter.is_required(false) {
                    return Err(missing_argument(parameter.name));
                }
                *slot = parameter.default_value();
            }
        }

        let result = match function.body {
            Body::Scalar(body) => self.call_scalar(function, body, slots, call_site)?,
            // A table function could keep a vector beyond the rows that it belongs to.
            Body::Tables(_) if self.rows.get().is_some() => {
                return Err(vectors::needs_row_by_row());
            }
            Body::Tables(body) => body(&Call {
                function,
                arguments: &slots,
                machine: self,
                call_site,
            })?,
            Body::Constant(_) | Body::Defined(_) => {
                return Err(Error::script("this is no native function"));
            }
        };

        self.check_depth(result.depth())?;
        Ok(result)
    }

    /// Calls a scalar function, for each row if an argument is a vector. The body sees every null as [`Value::Null`]; a
    /// null result gets the type of the first typed null among the arguments.
    fn call_scalar(
        &self,
        function: &'static Function,
        body: fn(&Call<'_>) -> Result<Value>,
        mut slots: Vec<Option<Value>>,
        call_site: CallSite,
    ) -> Result<Value> {
        let apply = |slots: &mut [Option<Value>]| {
            let mut null_type = None;
            for value in slots.iter_mut().flatten() {
                match value {
                    Value::TypedNull(kind) => {
                        null_type = null_type.or(Some(*kind));
                        *value = Value::Null;
                    }
                    Value::String(text) => self.charge_steps(text.len() / 256)?,
                    Value::Bytes(bytes) => self.charge_steps(bytes.len() / 256)?,
                    _ => {}
                }
            }

            Ok(
                match (
                    body(&Call {
                        function,
                        arguments: slots,
                        machine: self,
                        call_site,
                    })?,
                    null_type,
                ) {
                    (Value::Null, Some(kind)) => Value::TypedNull(kind),
                    (result, _) => result,
                },
            )
        };

        if self.rows.get().is_none() {
            return apply(&mut slots);
        }

        // The rows of a column without nulls all have one type.
        if function.name.starts_with("types.")
            && let Some(Some(tested)) = slots.first_mut()
            && let Value::Vector(vector) = tested
            && self.row_count() > 0
            && vector.nulls(self.row_count()).is_none()
        {
            *tested = vector.value(0);
        }

        let given: Vec<Value> = slots.iter().flatten().cloned().collect();
        if let Some(converted) = self.convert_vector(function.name, &given) {
            return converted;
        }

        // The function would not see a vector inside a record.
        let holds_vector = |value: &Value| matches!(value, Value::Vector(_) | Value::Record(_));
        if given.iter().any(|value| {
            matches!(
                value,
                Value::Record(record) if record.values().iter().any(holds_vector)
            )
        }) {
            return Err(vectors::needs_row_by_row());
        }

        self.for_each_row(&given, |row| {
            slots
                .iter_mut()
                .flatten()
                .zip(row)
                .for_each(|(slot, value)| *slot = value.clone());
            apply(&mut slots)
        })
    }
}
