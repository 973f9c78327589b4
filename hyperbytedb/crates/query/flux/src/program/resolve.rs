//! Turns a syntax tree into a [`Program`].
//!
//! The resolver has two modes. With limits, it fails at the first error. Without them, it only surveys the script: it
//! records what is missing, substitutes null for it and continues, and compiles no regular expression.

use std::sync::Arc;

use flux_syntax::{self as ast, ExprKind, ParameterKind, Span, StringPart};
use foldhash::{HashMap, HashMapExt, HashSet, HashSetExt};

use super::names::{NameTable, Scope};
use super::simple::has_simple_syntax;
use super::{
    Effect, Expr, Invocation, Kind, Lambda, MissingFeature, ParameterMode, Program, Statement,
    TaskFeatures,
};
use crate::error::{Error, Result};
use crate::functions::{self, Function};
use crate::limits::Limits;
use crate::pattern::Pattern;
use crate::value::{Array, Name, Value};

pub(super) struct Resolver<'a> {
    /// `None` selects the survey mode.
    limits: Option<&'a Limits>,
    pub(super) names: NameTable,
    /// The statements of the program so far. The library definitions that a statement needs precede it.
    pub(super) statements: Vec<Statement>,
    /// The compiled regular expression literals, by their text.
    patterns: HashMap<Arc<str>, Arc<Pattern>>,
    /// What compiling them has cost. It is limited like the steps of an evaluation.
    pattern_steps: usize,
    pub(super) may_write: bool,
    pub(super) task_features: TaskFeatures,
    pub missing: Vec<MissingFeature>,
}

impl<'a> Resolver<'a> {
    pub fn new(limits: Option<&'a Limits>) -> Self {
        Self {
            limits,
            names: NameTable::default(),
            statements: Vec::new(),
            patterns: HashMap::new(),
            pattern_steps: 0,
            may_write: false,
            task_features: TaskFeatures::default(),
            missing: Vec::new(),
        }
    }

    /// Fails with the message. In the survey mode, it returns a null to stand for the expression instead.
    pub(super) fn reject(&self, span: Span, message: String) -> Result<Kind> {
        match self.limits {
            Some(_) => Err(Error::script(message).at(span)),
            None => Ok(Kind::Constant(Value::Null)),
        }
    }

    /// Records an unsupported package, function, option or parameter, and then [rejects](Self::reject) it.
    pub(super) fn report_missing(
        &mut self,
        span: Span,
        name: String,
        message: String,
    ) -> Result<Kind> {
        self.missing.push(MissingFeature {
            span,
            name,
            message: message.clone(),
        });
        self.reject(span, message)
    }

    pub fn program<'s>(
        &mut self,
        scripts: impl Iterator<Item = &'s ast::Script>,
    ) -> Result<Program> {
        for script in scripts {
            for import in &script.imports {
                if !functions::is_standard_package(&import.path) {
                    self.report_missing(
                        import.span,
                        import.path.to_string(),
                        format!("there is no package {:?}", import.path),
                    )?;
                }
                self.names
                    .imports
                    .insert(import.name.text.clone(), import.path.clone());
            }
            for statement in options_first(&script.statements) {
                let statement = self.statement(statement)?;
                self.statements.push(statement);
            }
        }
        Ok(Program {
            statements: std::mem::take(&mut self.statements),
            may_write: self.may_write,
            task_features: self.task_features,
        })
    }

    fn statement(&mut self, statement: &ast::Statement) -> Result<Statement> {
        let value = self.expr(statement.value())?;
        let effect = match statement {
            ast::Statement::Expr(_) => Effect::Result,
            ast::Statement::Variable(ast::Variable { name, .. }) => {
                if !self.names.scope.assigned.insert(name.text.clone()) {
                    self.reject(
                        name.span,
                        format!(
                            "the variable {} is assigned twice; give it a new name",
                            name.text
                        ),
                    )?;
                }
                self.names.scope.declare(&name.text);
                Effect::Variable
            }
            ast::Statement::Option {
                span,
                package: Some(package),
                name,
                ..
            } => self.set_option(package, name, *span)?,
            ast::Statement::Option { name, .. } => {
                self.names.scope.declare(&name.text);
                match &*name.text {
                    "now" => Effect::SetNow,
                    "location" => Effect::SetLocation,
                    _ => Effect::Variable,
                }
            }
        };
        Ok(Statement { effect, value })
    }

    fn pattern(&mut self, source: &Arc<str>) -> Result<Value> {
        let Some(limits) = self.limits else {
            return Ok(Value::Null);
        };
        if let Some(cached) = self.patterns.get(source) {
            return Ok(Value::Regex(cached.clone()));
        }
        Pattern::check_literal(source)?;
        let pattern = Arc::new(Pattern::compile(source, |steps| {
            self.pattern_steps += steps;
            if self.pattern_steps > limits.max_steps {
                return Err(Error::limit(
                    "the script has too many regular expressions, or too large ones",
                ));
            }
            Ok(())
        })?);
        self.patterns.insert(source.clone(), pattern.clone());
        Ok(Value::Regex(pattern))
    }

    pub(super) fn boxed(&mut self, expr: &ast::Expr) -> Result<Box<Expr>> {
        self.expr(expr).map(Box::new)
    }

    fn all(&mut self, exprs: &[ast::Expr]) -> Result<Vec<Expr>> {
        exprs.iter().map(|expr| self.expr(expr)).collect()
    }

    fn pairs(&mut self, pairs: &[(ast::Expr, ast::Expr)]) -> Result<Vec<(Expr, Expr)>> {
        pairs
            .iter()
            .map(|(first, second)| Ok((self.expr(first)?, self.expr(second)?)))
            .collect()
    }

    pub(super) fn expr(&mut self, expr: &ast::Expr) -> Result<Expr> {
        let kind = crate::with_stack(|| self.kind(expr))
            .map_err(|error| error.at(self.names.error_span(expr.span)))?;
        Ok(Expr {
            span: self.names.error_span(expr.span),
            kind,
        })
    }

    /// An expression that should be a function.
    fn callee(&mut self, expr: &ast::Expr) -> Result<Expr> {
        match &expr.kind {
            ExprKind::Identifier(name) => Ok(Expr {
                span: self.names.error_span(expr.span),
                kind: self.identifier(name, expr.span, true)?,
            }),
            _ => self.expr(expr),
        }
    }

    fn kind(&mut self, expr: &ast::Expr) -> Result<Kind> {
        Ok(match &expr.kind {
            ExprKind::Identifier(name) => self.identifier(name, expr.span, false)?,
            ExprKind::Int(number) => Kind::Constant(Value::Int(*number)),
            ExprKind::UInt(number) => Kind::Constant(Value::UInt(*number)),
            ExprKind::Bool(value) => Kind::Constant(Value::Bool(*value)),
            ExprKind::Float(number) => Kind::Constant(Value::Float(*number)),
            ExprKind::String(text) => Kind::Constant(Value::String(text.clone())),
            ExprKind::Time(time) => Kind::Constant(Value::Time(*time)),
            ExprKind::Duration(duration) => Kind::Constant(Value::Duration((*duration).into())),
            ExprKind::Regex(source) => Kind::Constant(self.pattern(source)?),
            ExprKind::Interpolation(parts) => {
                let parts = parts.iter().map(|part| match part {
                    StringPart::Text(text) => Ok(Expr {
                        span: self.names.error_span(expr.span),
                        kind: Kind::Constant(Value::String(text.clone())),
                    }),
                    StringPart::Expr(inner) => self.expr(inner),
                });
                Kind::Interpolation(parts.collect::<Result<_>>()?)
            }
            ExprKind::Array(elements) => array(self.all(elements)?),
            ExprKind::Dictionary(entries) => Kind::Dictionary(self.pairs(entries)?),
            ExprKind::Record { base, properties } => self.record(base.as_deref(), properties)?,
            ExprKind::Function(function) => Kind::Function(Arc::new(self.lambda(function)?)),
            ExprKind::Member { object, name } => self.member(object, name, expr.span)?,
            ExprKind::Index { array, index } => Kind::Index {
                array: self.boxed(array)?,
                index: self.boxed(index)?,
            },
            ExprKind::Call(call) => Kind::Calls {
                input: None,
                calls: vec![self.invocation(call, false)?],
            },
            ExprKind::Pipe { input, calls } => Kind::Calls {
                input: Some(self.boxed(input)?),
                calls: calls
                    .iter()
                    .map(|call| self.invocation(call, true))
                    .collect::<Result<_>>()?,
            },
            // InfluxDB's evaluator for rows knows the plus sign; that for the script does not.
            ExprKind::Unary {
                operator: ast::UnaryOperator::Plus,
                operand,
            } if !self.names.outer_scopes.is_empty() => self.expr(operand)?.kind,
            ExprKind::Unary { operator, operand } => Kind::Unary {
                operator: *operator,
                operand: self.boxed(operand)?,
            },
            ExprKind::Binary { first, rest } => Kind::Binary {
                first: self.boxed(first)?,
                rest: rest
                    .iter()
                    .map(|(operator, operand)| Ok((*operator, self.expr(operand)?)))
                    .collect::<Result<_>>()?,
            },
            ExprKind::Logical { operator, operands } => Kind::Logical {
                operator: *operator,
                operands: self.all(operands)?,
            },
            ExprKind::If {
                branches,
                otherwise,
            } => Kind::If {
                branches: self.pairs(branches)?,
                otherwise: self.boxed(otherwise)?,
            },
        })
    }

    /// Resolves a record literal. A repeated member keeps its first position and its last value.
    fn record(&mut self, base: Option<&ast::Expr>, properties: &[ast::Property]) -> Result<Kind> {
        let base = base.map(|base| self.boxed(base)).transpose()?;
        let mut indexes = HashMap::new();
        let mut names = Vec::new();
        let mut values = Vec::new();
        for property in properties {
            let value = self.expr(&property.value)?;
            let index = *indexes.entry(&property.name.text).or_insert(names.len());
            if index == names.len() {
                names.push(property.name.text.clone());
                values.push(value);
            } else {
                values[index] = value;
            }
        }
        Ok(Kind::Record {
            base,
            names: names.into(),
            values,
        })
    }

    fn lambda(&mut self, function: &ast::Function) -> Result<Lambda> {
        let mut scope = Scope::default();
        let mut parameters = Vec::new();
        for ast::Parameter { name, kind } in &function.parameters {
            let mode = match kind {
                ParameterKind::Required => ParameterMode::Required,
                ParameterKind::Piped => ParameterMode::Piped,
                ParameterKind::Default(default) => {
                    ParameterMode::Default(scope.capture(self.expr(default)?))
                }
            };
            parameters.push((name.text.clone(), mode));
            scope.assigned.insert(name.text.clone());
            scope.declare(&name.text);
        }
        self.names
            .outer_scopes
            .push(std::mem::replace(&mut self.names.scope, scope));
        let statements = function
            .body
            .statements
            .iter()
            .map(|statement| self.statement(statement))
            .collect::<Result<_>>()?;
        let result = self.expr(&function.body.result)?;
        let scope = std::mem::replace(
            &mut self.names.scope,
            self.names.outer_scopes.pop().unwrap_or_default(),
        );
        Ok(Lambda {
            name: None,
            parameters,
            is_simple: scope.captures.is_empty() && has_simple_syntax(function),
            captures: scope.captures,
            statements,
            result,
        })
    }

    /// Resolves a call. If it names a built-in function, the names of its arguments are checked now.
    fn invocation(&mut self, call: &ast::Call, is_piped: bool) -> Result<Invocation> {
        let callee = self.callee(&call.callee)?;

        let named = self
            .names
            .function(&call.callee)
            .filter(|function| !function.is_constant() && !function.is_option());
        if let Some(function) = named.map(Function::original) {
            for ast::Property { name, .. } in &call.arguments {
                if let Err(message) = function.position(&name.text) {
                    self.report_missing(
                        name.span,
                        format!("{}({}:)", function.short_name(), name.text),
                        message,
                    )?;
                }
            }

            let is_given = |name: &str| {
                call.arguments
                    .iter()
                    .any(|argument| &*argument.name.text == name)
            };
            if let Some(missing) = function
                .parameters
                .iter()
                .find(|one| one.is_required(is_piped) && !is_given(one.name))
            {
                self.reject(
                    call.span,
                    format!(
                        "{}: the argument {} is missing",
                        function.short_name(),
                        missing.name
                    ),
                )?;
            }
        }

        let span = self.names.error_span(call.span);
        let arguments = call.arguments.iter().map(|ast::Property { name, value }| {
            Ok((
                name.text.clone(),
                if &*name.text == "fn" {
                    self.callee(value)?
                } else {
                    self.expr(value)?
                },
            ))
        });
        Ok(Invocation {
            span,
            callee,
            arguments: arguments.collect::<Result<_>>()?,
        })
    }
}

/// An array of literals is built once, however often its function is called.
fn array(elements: Vec<Expr>) -> Kind {
    let literal = |element: &Expr| match &element.kind {
        Kind::Constant(value) if value.cell().is_some() => Some(value.clone()),
        _ => None,
    };
    let literals: Option<Vec<_>> = elements.iter().map(literal).collect();
    literals.map_or(Kind::Array(elements), |values| {
        Kind::Constant(Value::Array(Array::new(values)))
    })
}

/// Moves the options that need no variable to the front, so that they hold for the whole script.
fn options_first(statements: &[ast::Statement]) -> Vec<&ast::Statement> {
    fn uses(expr: &ast::Expr, names: &HashSet<&Name>) -> bool {
        let mut found = matches!(&expr.kind, ExprKind::Identifier(name) if names.contains(name));
        expr.for_each_child(&mut |child| found = found || uses(child, names));
        found
    }
    let mut defined_later = HashSet::new();
    let mut first = Vec::new();
    let mut later = Vec::new();
    for statement in statements {
        match statement {
            ast::Statement::Option { name, value, .. }
                if !defined_later.contains(&name.text) && !uses(value, &defined_later) =>
            {
                first.push(statement);
                continue;
            }
            ast::Statement::Option { name, .. }
            | ast::Statement::Variable(ast::Variable { name, .. }) => {
                defined_later.insert(&name.text);
            }
            ast::Statement::Expr(_) => {}
        }
        later.push(statement);
    }
    first.append(&mut later);
    first
}
