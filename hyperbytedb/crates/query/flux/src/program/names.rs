//! Resolves a name to a variable or to a member of a package.
//!
//! A member that is written in Flux becomes a variable of the script when it is first used, so a script pays only for
//! the part of the library that it needs. The variable is named like `path.member`, which no script can write, and the
//! definition sees none of the script's own names.

use std::sync::Arc;

use flux_syntax::{self as ast, ExprKind, Span};
use foldhash::{HashMap, HashSet};

use super::resolve::Resolver;
use super::{Effect, Expr, Kind, Statement};
use crate::error::Result;
use crate::functions::notifications::{CHECKS, GET_SECRET, POST};
use crate::functions::{self, Body, Definition, Function, UNIVERSE};
use crate::value::{Callable, Name, Value};

/// The variables of the script, or of one function.
#[derive(Default)]
pub(super) struct Scope {
    /// `Kind::Local` or `Kind::Captured`.
    names: HashMap<Name, Kind>,
    /// The names that cannot be assigned again. Options can.
    pub assigned: HashSet<Name>,
    locals: usize,
    pub captures: Vec<Expr>,
}

impl Scope {
    /// Makes a name refer to the next local variable.
    pub fn declare(&mut self, name: &Name) {
        self.names.insert(name.clone(), Kind::Local(self.locals));
        self.locals += 1;
    }

    /// Adds an expression that the enclosing scope evaluates when it creates the closure, and returns its number.
    pub fn capture(&mut self, value: Expr) -> usize {
        self.captures.push(value);
        self.captures.len() - 1
    }
}

/// The names that are visible at one point of a script.
#[derive(Default)]
pub(super) struct NameTable {
    pub scope: Scope,
    /// The enclosing scopes, outermost first. The first one is that of the script.
    pub outer_scopes: Vec<Scope>,
    /// The path of each name that the script imports.
    pub imports: HashMap<Name, Arc<str>>,
    /// The definition of the library that is being resolved.
    definition: Option<Definition>,
    /// The options of packages that a definition has captured.
    used_options: HashSet<&'static str>,
}

impl NameTable {
    /// The span to record for an expression. Library code gets none, so that its errors point to the script's call.
    pub fn error_span(&self, span: Span) -> Span {
        self.definition.map_or(span, |_| Span::NONE)
    }

    /// The index of the innermost scope that has a variable, where 0 is the script's. Library code does not see the
    /// script's own variables.
    fn declaring_scope(&self, name: &str) -> Option<usize> {
        let count = self.outer_scopes.len();
        let scope_index = if self.scope.names.contains_key(name) {
            count
        } else {
            self.outer_scopes
                .iter()
                .rposition(|scope| scope.names.contains_key(name))?
        };
        (scope_index > 0 || self.definition.is_none() || name.contains('.')).then_some(scope_index)
    }

    /// Finds a variable, and captures it in each function between its scope and the current one.
    fn variable(&mut self, name: &Name, span: Span) -> Option<Kind> {
        let scope_index = self.declaring_scope(name)?;
        let span = self.error_span(span);
        let mut scopes = self
            .outer_scopes
            .iter_mut()
            .chain([&mut self.scope])
            .skip(scope_index);
        let mut kind = scopes.next()?.names.get(name)?.clone();
        for scope in scopes {
            kind = Kind::Captured(scope.capture(Expr { span, kind }));
            scope.names.insert(name.clone(), kind.clone());
        }
        Some(kind)
    }

    /// The path of an imported package, unless a variable hides it.
    fn package(&self, name: &str) -> Option<&str> {
        match self.definition {
            _ if self.declaring_scope(name).is_some() => None,
            Some(definition) => definition.import(name),
            None => self.imports.get(name).map(|path| &**path),
        }
    }

    /// Finds a member of the package at `path`, or a name that needs no import. Only library code sees private members.
    fn find(&self, path: Option<&str>, name: &str) -> Option<&'static Function> {
        match (self.definition, path) {
            (Some(definition), None) => definition.find(name),
            (Some(_), Some(path)) => functions::find(path, name),
            (None, _) => functions::find(path.unwrap_or(UNIVERSE), name)
                .filter(|function| !function.is_private()),
        }
    }

    /// The member of a package that an expression names.
    pub fn function(&self, expr: &ast::Expr) -> Option<&'static Function> {
        match &expr.kind {
            ExprKind::Identifier(name) if self.declaring_scope(name).is_none() => {
                self.find(None, name)
            }
            ExprKind::Member { object, name } => match &object.kind {
                ExprKind::Identifier(package) => {
                    self.find(Some(self.package(package)?), &name.text)
                }
                _ => None,
            },
            _ => None,
        }
    }
}

fn variable_name(function: &Function) -> Name {
    let (path, member) = function.path_and_member();
    format!("{path}.{member}").into()
}

impl Resolver<'_> {
    /// Resolves a bare name. An unknown one is a missing function if it `is_called`, and otherwise an undefined
    /// variable.
    pub(super) fn identifier(&mut self, name: &Name, span: Span, is_called: bool) -> Result<Kind> {
        if let Some(variable) = self.names.variable(name, span) {
            return Ok(variable);
        }
        match self.names.find(None, name) {
            _ if self.names.package(name).is_some() => self.reject(
                span,
                format!("{name} is a package; name one of its members"),
            ),
            Some(function) => self.function(function, span),
            None if matches!(&**name, "true" | "false") => {
                Ok(Kind::Constant(Value::Bool(&**name == "true")))
            }
            None if is_called => self.report_missing_function(name.to_string(), span),
            None => self.reject(span, format!("undefined identifier {name}{}", advice(name))),
        }
    }

    pub(super) fn member(
        &mut self,
        object: &ast::Expr,
        member: &ast::Name,
        span: Span,
    ) -> Result<Kind> {
        if let ExprKind::Identifier(name) = &object.kind
            && let Some(path) = self.names.package(name)
        {
            return match self.names.find(Some(path), &member.text) {
                Some(function) => self.function(function, span),
                None => self.report_missing_function(
                    format!("{}.{}", functions::short_name(path), member.text),
                    span,
                ),
            };
        }
        Ok(Kind::Member {
            object: self.boxed(object)?,
            name: member.text.clone(),
        })
    }

    /// Declares the variable of `option package.name = …`.
    pub(super) fn set_option(
        &mut self,
        package: &ast::Name,
        name: &ast::Name,
        span: Span,
    ) -> Result<Effect> {
        let written = format!("{}.{}", package.text, name.text);
        let found = self
            .names
            .package(&package.text)
            .and_then(|path| self.names.find(Some(path), &name.text));
        let Some(option) = found.filter(|function| function.is_option()) else {
            self.report_missing(
                span,
                written.clone(),
                format!("the option {written} is not supported"),
            )?;
            return Ok(Effect::Result);
        };
        if self.names.used_options.contains(option.name) {
            self.reject(
                span,
                format!("set the option {written} before the functions that use it"),
            )?;
        }
        self.names.scope.declare(&variable_name(option));
        Ok(Effect::Variable)
    }

    fn report_missing_function(&mut self, name: String, span: Span) -> Result<Kind> {
        let message = format!("the function {name} is unknown or not supported");
        self.report_missing(span, name, message)
    }

    fn function(&mut self, function: &'static Function, span: Span) -> Result<Kind> {
        let function = function.original();
        let definition = match function.body {
            Body::Defined(definition) => definition,
            Body::Constant(value) => return Ok(Kind::Constant(value())),
            Body::Scalar(_) | Body::Tables(_) => {
                self.may_write |= function.writes();
                self.task_features.sends |= function.name == POST;
                self.task_features.reads_secrets |= function.name == GET_SECRET;
                self.task_features.alerts |= function.name == functions::alert::TASK;
                return Ok(Kind::Constant(Value::Function(Callable::Builtin(function))));
            }
        };
        self.task_features.checks |= CHECKS.contains(&function.name);
        if definition.is_option && self.names.definition.is_some() {
            self.names.used_options.insert(function.name);
        }
        let name = variable_name(function);
        if self.names.declaring_scope(&name).is_none() {
            self.define(function, definition, &name)?;
        }
        Ok(self
            .names
            .variable(&name, span)
            .unwrap_or(Kind::Constant(Value::Null)))
    }

    /// Resolves a library definition and declares its variable in the script's scope, whichever scope is current.
    fn define(
        &mut self,
        function: &'static Function,
        definition: Definition,
        name: &Name,
    ) -> Result<()> {
        let mut scopes = std::mem::take(&mut self.names.outer_scopes);
        scopes.push(std::mem::take(&mut self.names.scope));
        self.names.scope = scopes.remove(0);
        let outer = self.names.definition.replace(definition);
        let mut value = self.expr(definition.value)?;
        if let Kind::Function(lambda) = &mut value.kind {
            Arc::make_mut(lambda).name = Some(function.name);
        }
        self.statements.push(Statement {
            effect: Effect::Variable,
            value,
        });
        self.names.scope.declare(name);
        self.names.definition = outer;
        scopes.insert(0, std::mem::take(&mut self.names.scope));
        self.names.scope = scopes.pop().unwrap_or_default();
        self.names.outer_scopes = scopes;
        Ok(())
    }
}

/// A hint for the error message about an undefined name; empty if there is none.
fn advice(name: &str) -> String {
    match name {
        "v" => "; outside a dashboard, replace its variables or add option v = {…}".to_string(),
        "null" => "; test for a value with exists".to_string(),
        _ => functions::import_path(name)
            .map(|path| format!("; add import {path:?}"))
            .unwrap_or_default(),
    }
}
