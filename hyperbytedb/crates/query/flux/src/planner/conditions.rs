//! Splits the condition of a filter into a predicate for storage and a remainder for the interpreter.
//!
//! Each operand of the top-level `and` is translated separately. Directly behind storage, the translation first follows
//! InfluxDB's storage engine, even where the interpreter would give another result. Any other translation is only an
//! optimization, and must keep exactly the rows that the interpreter would. [`Semantics`] names the two cases.
//!
//! A condition on tags that has no translation, such as a call of `strings.hasPrefix`, can still narrow the read as a
//! [`TagTest`].

use std::sync::Arc;

use flux_syntax::{BinaryOperator, LogicalOperator, UnaryOperator};

use crate::machine::{Frame, Machine, comparison};
use crate::program::{Expr, Kind, Lambda};
use crate::scan::TagTest;
use crate::storage::{Comparison, FieldValue, Predicate, TextTest};
use crate::table::{VALUE, is_bound, is_time_or_value};
use crate::value::{Callable, Closure, Name, Value};

/// A condition in two parts. A row must meet both.
pub(super) struct SplitCondition {
    pub predicate: Predicate,
    /// Whether the predicate includes something that InfluxDB's storage cannot test.
    pub is_beyond_influxdb: bool,
    /// What the interpreter must still test; `None` if storage tests everything.
    pub rest: Option<Arc<Closure>>,
}

/// Whose rules a translated condition must follow.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Semantics {
    /// As in InfluxDB's storage: a missing tag is empty, and a test of a value of another type is false.
    Storage,
    /// As anywhere else: a row is dropped if a tested tag is missing.
    Interpreter,
}

/// Splits a filter's function. `None` if storage can test nothing, or if `machine` has run out of steps.
pub(super) fn split(
    condition: &Closure,
    is_behind_storage: bool,
    may_optimize: bool,
    machine: &Machine<'_>,
) -> Option<SplitCondition> {
    let lambda = &condition.lambda;
    if !lambda.statements.is_empty() || lambda.parameters.len() != 1 {
        return None;
    }

    let mut size = condition.captured.len();
    lambda.result.contains(&mut |_| {
        size += 1;
        false
    });
    machine.charge_steps(size / 2).ok()?;

    let frame = Frame {
        locals: vec![Value::Null],
        captured: &condition.captured,
    };
    let translator = Translator { machine, frame };

    let mut pushed = Vec::new();
    let mut remaining = Vec::new();
    let mut is_beyond_influxdb = false;
    for conjunct in lambda.result.conjuncts() {
        if let Some(predicate) = is_behind_storage
            .then(|| translator.translate(conjunct, Semantics::Storage))
            .flatten()
        {
            pushed.push(predicate);
        } else if may_optimize
            // An earlier operand could fail for the rows that this one would remove.
            && remaining.is_empty()
            && let Some(predicate) = translator.translate(conjunct, Semantics::Interpreter)
        {
            pushed.push(predicate);
            is_beyond_influxdb = true;
        } else {
            remaining.push(conjunct.clone());
        }
    }

    let rest = (!remaining.is_empty()).then(|| conjunction(condition, remaining));
    (!pushed.is_empty()).then(|| SplitCondition {
        predicate: Predicate::all(pushed),
        is_beyond_influxdb,
        rest,
    })
}

/// The function with only some operands of its `and`. It must have no statements.
fn conjunction(condition: &Closure, operands: Vec<Expr>) -> Arc<Closure> {
    let lambda = &condition.lambda;
    let result = Expr {
        span: lambda.result.span,
        kind: Kind::Logical {
            operator: LogicalOperator::And,
            operands,
        },
    };
    let lambda = Lambda {
        name: None,
        parameters: lambda.parameters.clone(),
        captures: Vec::new(),
        statements: Vec::new(),
        result,
        is_simple: false,
    };
    Arc::new(Closure {
        lambda: Arc::new(lambda),
        captured: condition.captured.clone(),
        depth: condition.depth,
    })
}

/// The leading parts of a condition that read nothing but tags.
pub(super) fn tag_tests(condition: &Arc<Closure>, machine: &Machine<'_>) -> Vec<TagTest> {
    let lambda = &condition.lambda;
    let parts = if lambda.statements.is_empty() {
        lambda.result.conjuncts()
    } else {
        vec![&lambda.result]
    };
    let is_whole = parts.len() == 1;
    let tests = parts
        .into_iter()
        .take(super::MAX_TAG_TESTS)
        .map_while(|part| {
            let uses = lambda.row_uses_with([part]);
            machine
                .charge_steps(uses.members.len() + condition.captured.len() / 2)
                .ok()?;
            let mut tags = uses.members;
            tags.sort_unstable();
            tags.dedup();
            let is_tag = |name: &Name| !is_time_or_value(name) && !is_bound(name);
            (!uses.is_whole && tags.iter().all(is_tag)).then(|| TagTest {
                condition: if is_whole {
                    condition.clone()
                } else {
                    conjunction(condition, vec![part.clone()])
                },
                tags,
                may_gain_columns: false,
            })
        });
    tests.filter(|test| !test.tags.is_empty()).collect()
}

/// Translates the expressions of one filter function into predicates.
struct Translator<'a> {
    machine: &'a Machine<'a>,
    frame: Frame<'a>,
}

/// The name in `r.name`, if that can be a tag.
fn tag(expr: &Expr) -> Option<Name> {
    expr.local_member()
        .map(|(_, name)| name.clone())
        .filter(|name| !is_time_or_value(name) && !is_bound(name))
}

impl Translator<'_> {
    /// The value of an expression that does not depend on the row.
    fn constant(&self, expr: &Expr) -> Option<Value> {
        if expr.contains(&mut |inner| matches!(inner.kind, Kind::Local(_))) {
            return None;
        }
        self.machine.evaluate(expr, &self.frame).ok()
    }

    /// The predicate for a boolean expression; `None` if storage cannot test it.
    fn translate(&self, expr: &Expr, semantics: Semantics) -> Option<Predicate> {
        if let Some(value) = self.constant(expr) {
            return if let Value::Bool(value) = value {
                Some(Predicate::Constant(value))
            } else {
                None
            };
        }

        let exists = |expr: &Expr, test: fn(Arc<str>) -> TextTest| match &expr.kind {
            Kind::Unary {
                operator: UnaryOperator::Exists,
                operand,
            } => Some(Predicate::Tag {
                key: tag(operand)?,
                test: test("".into()),
            }),
            _ => None,
        };

        match &expr.kind {
            Kind::Logical { operator, operands } => {
                let operands = operands
                    .iter()
                    .map(|operand| crate::with_stack(|| self.translate(operand, semantics)));
                let operands: Vec<_> = operands.collect::<Option<_>>()?;
                Some(if *operator == LogicalOperator::And {
                    Predicate::all(operands)
                } else {
                    Predicate::any(operands)
                })
            }
            Kind::Unary {
                operator: UnaryOperator::Not,
                operand,
            } => exists(operand, TextTest::Equal),
            Kind::Unary { .. } => exists(expr, TextTest::NotEqual),
            Kind::Binary { first, rest } => match &rest[..] {
                [(operator, second)] => self.test(first, *operator, second, semantics),
                _ => None,
            },
            Kind::If {
                branches,
                otherwise,
            } if semantics == Semantics::Interpreter => {
                for (test, result) in branches {
                    let Value::Bool(is_taken) = self.constant(test)? else {
                        return None;
                    };
                    if is_taken {
                        return self.translate(result, semantics);
                    }
                }
                self.translate(otherwise, semantics)
            }
            Kind::Calls { input: None, calls } if semantics == Semantics::Interpreter => {
                let call = calls.first()?;
                let Kind::Constant(Value::Function(Callable::Builtin(function))) = call.callee.kind
                else {
                    return None;
                };
                if function.name != "contains" {
                    return None;
                }

                let argument = |name: &str| {
                    call.arguments
                        .iter()
                        .find(|(other, _)| &**other == name)
                        .map(|(_, value)| value)
                };
                let key = tag(argument("value")?)?;
                let Value::Array(set) = self.constant(argument("set")?)? else {
                    return None;
                };

                self.machine.charge_steps(set.len()).ok()?;
                let tests = set.iter().map(|member| match member {
                    Value::String(text) if !text.is_empty() => Some(Predicate::Tag {
                        key: key.clone(),
                        test: TextTest::Equal(text.clone()),
                    }),
                    _ => None,
                });
                tests.collect::<Option<Vec<_>>>().map(Predicate::any)
            }
            _ => None,
        }
    }

    /// Translates `r.name operator constant`. A comparison may have its operands in either order.
    fn test(
        &self,
        first: &Expr,
        operator: BinaryOperator,
        second: &Expr,
        semantics: Semantics,
    ) -> Option<Predicate> {
        let (member, literal, comparison) = match first.local_member() {
            Some(_) => (first, second, comparison(operator)),
            None => (second, first, Some(comparison(operator)?.flipped())),
        };
        let is_value = &**member.local_member()?.1 == VALUE && semantics == Semantics::Storage;
        let literal = self.constant(literal)?;
        let is_equality = matches!(comparison, Some(Comparison::Equal | Comparison::NotEqual));

        let test = match (comparison, literal) {
            (Some(Comparison::Equal), Value::String(text)) if is_value || !text.is_empty() => {
                TextTest::Equal(text)
            }
            (Some(Comparison::NotEqual), Value::String(text)) => TextTest::NotEqual(text),
            (None, Value::Regex(pattern)) if operator == BinaryOperator::Matches => {
                TextTest::Matches(pattern)
            }
            (None, Value::Regex(pattern)) if operator == BinaryOperator::NotMatches => {
                TextTest::NotMatches(pattern)
            }
            (Some(comparison), literal) if is_value => {
                let literal = match literal {
                    Value::Float(number) if number.is_finite() => FieldValue::Float(number),
                    Value::Int(number) => FieldValue::Int(number),
                    Value::UInt(number) => FieldValue::UInt(number),
                    Value::Bool(value) if is_equality => FieldValue::Bool(value),
                    _ => return None,
                };
                return Some(Predicate::Value(comparison, literal));
            }
            _ => return None,
        };

        if is_value {
            return Some(Predicate::Text(test));
        }

        let key = tag(member)?;
        let must_exist = semantics == Semantics::Interpreter && test.accepts("");
        let exists = must_exist.then(|| Predicate::Tag {
            key: key.clone(),
            test: TextTest::NotEqual("".into()),
        });
        Some(Predicate::all(
            exists.into_iter().chain([Predicate::Tag { key, test }]),
        ))
    }
}
