//! A script with its names resolved: variables are numbered, and native functions and literals are values.
//!
//! Resolving once means that evaluating a function for a row looks up no variable by name, and that an unknown name is
//! reported even in a branch that never runs. A function sees only its own locals and its captures, which are copied
//! when the closure is created. The tree otherwise has the shape of [`flux_syntax::ast`].

mod names;
mod purity;
mod resolve;
mod senders;
mod simple;
mod uses;

use std::sync::Arc;

use flux_syntax::{BinaryOperator, LogicalOperator, Script, Span, UnaryOperator};

use crate::error::Result;
use crate::limits::Limits;
use crate::value::{Name, Value};

use resolve::Resolver;

/// The statements of `extern` and of the script, preceded where needed by the library definitions that they use.
pub(crate) struct Program {
    pub statements: Vec<Statement>,
    /// Whether the script mentions a function that writes.
    pub may_write: bool,
    pub task_features: TaskFeatures,
}

/// What a script mentions, also through the library, of that which matters to the runs of a task.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TaskFeatures {
    /// `http.post`.
    pub sends: bool,
    /// `secrets.get`.
    pub reads_secrets: bool,
    /// `monitor.check` or `monitor.deadman`.
    pub checks: bool,
    /// `alert.when` or `alert.silent`, with or without a receiver.
    pub alerts: bool,
}

impl TaskFeatures {
    /// Finds none in a script whose syntax is invalid.
    #[must_use]
    pub fn find(source: &str) -> Self {
        flux_syntax::parse(source).map_or_else(|_| Self::default(), |script| Self::of(&script))
    }

    #[must_use]
    pub fn of(script: &Script) -> Self {
        let mut resolver = Resolver::new(None);
        // Without limits, the resolver only takes notes and cannot fail.
        let _ = crate::with_stack(|| resolver.program([script].into_iter()));
        resolver.task_features
    }

    /// Returns true if the script mentions something that only the run of a task may do.
    #[must_use]
    pub fn any(self) -> bool {
        self.sends || self.reads_secrets || self.alerts
    }
}

#[derive(Clone)]
pub(crate) struct Statement {
    pub effect: Effect,
    pub value: Expr,
}

/// What becomes of the value of a statement. All but `Result` make it the next local variable.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    Result,
    Variable,
    SetNow,
    SetLocation,
}

#[derive(Clone)]
pub(crate) struct Expr {
    pub span: Span,
    pub kind: Kind,
}

/// Like [`flux_syntax::ExprKind`], with constants and variable numbers in place of literals and names.
#[derive(Clone)]
pub(crate) enum Kind {
    Constant(Value),
    /// A parameter, or a variable after the parameters.
    Local(usize),
    /// One of [`Lambda::captures`].
    Captured(usize),
    Interpolation(Vec<Expr>),
    Array(Vec<Expr>),
    Dictionary(Vec<(Expr, Expr)>),
    Record {
        base: Option<Box<Expr>>,
        names: Arc<[Name]>,
        values: Vec<Expr>,
    },
    Function(Arc<Lambda>),
    Member {
        object: Box<Expr>,
        name: Name,
    },
    Index {
        array: Box<Expr>,
        index: Box<Expr>,
    },
    /// Each call is piped the result of the one before.
    Calls {
        input: Option<Box<Expr>>,
        calls: Vec<Invocation>,
    },
    Unary {
        operator: UnaryOperator,
        operand: Box<Expr>,
    },
    Binary {
        first: Box<Expr>,
        rest: Vec<(BinaryOperator, Expr)>,
    },
    Logical {
        operator: LogicalOperator,
        operands: Vec<Expr>,
    },
    If {
        branches: Vec<(Expr, Expr)>,
        otherwise: Box<Expr>,
    },
}

/// One call of a pipeline, with its named arguments.
#[derive(Clone)]
pub(crate) struct Invocation {
    pub span: Span,
    pub callee: Expr,
    pub arguments: Vec<(Name, Expr)>,
}

/// A function that is written in Flux.
#[derive(Clone)]
pub(crate) struct Lambda {
    /// The name of a library function, for errors. A function of the script has none.
    pub name: Option<&'static str>,
    pub parameters: Vec<(Name, ParameterMode)>,
    /// Evaluated where the function is written: the variables that it uses, and the defaults.
    pub captures: Vec<Expr>,
    pub statements: Vec<Statement>,
    pub result: Expr,
    /// Whether InfluxDB's `map` would evaluate it a column at a time. The module `simple` has the rule.
    pub is_simple: bool,
}

/// How a parameter of a [`Lambda`] gets its value if the call does not name it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ParameterMode {
    Required,
    Piped,
    /// The number of the capture that holds the default.
    Default(usize),
}

impl Expr {
    /// The expressions directly inside this one. Of a function, these are only the captures.
    pub fn children(&self) -> Vec<&Self> {
        fn both(pairs: &[(Expr, Expr)]) -> impl Iterator<Item = &Expr> {
            pairs.iter().flat_map(|(first, second)| [first, second])
        }
        match &self.kind {
            Kind::Constant(_) | Kind::Local(_) | Kind::Captured(_) => Vec::new(),
            Kind::Interpolation(all) | Kind::Array(all) | Kind::Logical { operands: all, .. } => {
                all.iter().collect()
            }
            Kind::Dictionary(pairs) => both(pairs).collect(),
            Kind::Record { base, values, .. } => {
                base.as_deref().into_iter().chain(values).collect()
            }
            Kind::Function(lambda) => lambda.captures.iter().collect(),
            Kind::Member { object: inner, .. } | Kind::Unary { operand: inner, .. } => vec![inner],
            Kind::Index { array, index } => vec![array, index],
            Kind::Calls { input, calls } => {
                let parts = calls.iter().flat_map(|call| {
                    call.arguments
                        .iter()
                        .map(|(_, value)| value)
                        .chain([&call.callee])
                });
                input.as_deref().into_iter().chain(parts).collect()
            }
            Kind::Binary { first, rest } => std::iter::once(&**first)
                .chain(rest.iter().map(|(_, operand)| operand))
                .collect(),
            Kind::If {
                branches,
                otherwise,
            } => both(branches).chain([&**otherwise]).collect(),
        }
    }

    /// Returns true if `test` holds for this expression or one inside it; see [`Expr::children`].
    pub fn contains(&self, test: &mut dyn FnMut(&Self) -> bool) -> bool {
        test(self)
            || self
                .children()
                .into_iter()
                .any(|inner| inner.contains(test))
    }

    /// The number of the local variable and the name, if this is `variable.name`.
    pub fn local_member(&self) -> Option<(usize, &Name)> {
        match &self.kind {
            Kind::Member { object, name } => match object.kind {
                Kind::Local(local) => Some((local, name)),
                _ => None,
            },
            _ => None,
        }
    }

    /// The operands of `and`, however they are nested, or else the expression itself.
    pub fn conjuncts(&self) -> Vec<&Self> {
        match &self.kind {
            Kind::Logical {
                operator: LogicalOperator::And,
                operands,
            } => operands.iter().flat_map(Self::conjuncts).collect(),
            _ => vec![self],
        }
    }
}

impl Program {
    /// Resolves `externs` and then the script. Fails at the first unknown name, or at a call of a built-in function
    /// that has the wrong parameters.
    pub fn new(script: &Script, externs: Option<&Script>, limits: &Limits) -> Result<Self> {
        crate::with_stack(|| {
            Resolver::new(Some(limits)).program(externs.into_iter().chain([script]))
        })
    }
}

/// Something that a script uses and this interpreter does not have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingFeature {
    pub span: Span,
    /// Such as `geo.filterRows` or `from(host:)`.
    pub name: String,
    /// The error that the script would get.
    pub message: String,
}

/// Lists the unknown functions and parameters of a script, in the order of the text. Other unknown names are taken for
/// variables that a client would supply.
#[must_use]
pub fn missing(script: &Script) -> Vec<MissingFeature> {
    let mut resolver = Resolver::new(None);
    // Without limits, the resolver only takes notes and cannot fail.
    let _ = crate::with_stack(|| resolver.program([script].into_iter()));
    resolver.missing.sort_by_key(|missing| missing.span.start);
    resolver.missing
}

/// Returns true if a script mentions a function that writes.
#[must_use]
pub fn may_write(script: &Script) -> bool {
    crate::with_stack(|| Resolver::new(None).program([script].into_iter()))
        .is_ok_and(|program| program.may_write)
}
