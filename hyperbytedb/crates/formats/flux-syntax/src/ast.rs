//! The syntax tree of a script.
//!
//! Chains (`a or b or c`, `a + b + c`, `a |> f() |> g()`, `else if`) are lists, not nested pairs: dashboards generate
//! chains of thousands of terms. No tree is higher than [`MAX_DEPTH`](crate::MAX_DEPTH) expressions, so it may be
//! walked, cloned and dropped by recursion. Parentheses leave no node; they only widen a span.

use std::sync::Arc;

use crate::Span;

/// A whole script.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Script {
    pub imports: Vec<Import>,
    pub statements: Vec<Statement>,
}

/// `import "influxdata/influxdb/schema"` or `import s "strings"`.
#[derive(Debug, Clone, PartialEq)]
pub struct Import {
    pub span: Span,
    pub path: Arc<str>,
    /// The alias, or else the last part of the path.
    pub name: Name,
}

/// An identifier, or the key of a property, which may also be written as a string.
#[derive(Debug, Clone, PartialEq)]
pub struct Name {
    pub span: Span,
    pub text: Arc<str>,
}

/// A statement of a script. Those of a function are in its [`Block`].
#[derive(Debug, Clone, PartialEq)]
pub enum Statement {
    /// `option name = value` or `option package.name = value`. The span begins at the word `option`.
    Option {
        span: Span,
        package: Option<Name>,
        name: Name,
        value: Expr,
    },
    Variable(Variable),
    Expr(Expr),
}

/// `name = value`.
#[derive(Debug, Clone, PartialEq)]
pub struct Variable {
    pub name: Name,
    pub value: Expr,
}

/// An expression and where it stands.
#[derive(Debug, Clone, PartialEq)]
pub struct Expr {
    pub span: Span,
    pub kind: ExprKind,
}

#[derive(Debug, Clone, PartialEq)]
pub enum ExprKind {
    /// `true` and `false` are identifiers too.
    Identifier(Arc<str>),
    Int(i64),
    /// Only `extern` can write one.
    UInt(u64),
    /// Only `extern` can write one.
    Bool(bool),
    Float(f64),
    /// With its escapes resolved.
    String(Arc<str>),
    /// A string with at least one `${…}`.
    Interpolation(Vec<StringPart>),
    /// The pattern in RE2's syntax, without the slashes. The parser does not compile it.
    Regex(Arc<str>),
    /// Nanoseconds since the epoch. A date alone is its midnight in UTC.
    Time(i64),
    Duration(Duration),
    Array(Vec<Expr>),
    /// `[key: value]`, or `[:]`.
    Dictionary(Vec<(Expr, Expr)>),
    /// `{a: 1}` or `{base with a: 1}`. The base is an [`ExprKind::Identifier`].
    Record {
        base: Option<Box<Expr>>,
        properties: Vec<Property>,
    },
    /// Shared, so that a closure can keep it.
    Function(Arc<Function>),
    /// `r.a` and `r["a"]`.
    Member {
        object: Box<Expr>,
        name: Name,
    },
    /// `a[i]`, where `i` is no string literal.
    Index {
        array: Box<Expr>,
        index: Box<Expr>,
    },
    Call(Box<Call>),
    /// `input |> calls[0] |> calls[1]`, with at least one call.
    Pipe {
        input: Box<Expr>,
        calls: Vec<Call>,
    },
    Unary {
        operator: UnaryOperator,
        operand: Box<Expr>,
    },
    /// Operators of one precedence, at least one, applied from left to right.
    Binary {
        first: Box<Expr>,
        rest: Vec<(BinaryOperator, Expr)>,
    },
    /// At least two operands.
    Logical {
        operator: LogicalOperator,
        operands: Vec<Expr>,
    },
    /// `if a then b else if c then d else otherwise`: conditions with their results, at least one.
    If {
        branches: Vec<(Expr, Expr)>,
        otherwise: Box<Expr>,
    },
}

#[derive(Debug, Clone, PartialEq)]
pub enum StringPart {
    Text(Arc<str>),
    Expr(Expr),
}

/// The value of a duration literal. Neither part is negative: a sign is a [`UnaryOperator`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Duration {
    pub months: i64,
    pub nanoseconds: i64,
}

/// A member of a record, or an argument. In the short form `{a}`, the value is the identifier `a`.
#[derive(Debug, Clone, PartialEq)]
pub struct Property {
    pub name: Name,
    pub value: Expr,
}

/// `callee(name: value)`. No two arguments have the same name.
#[derive(Debug, Clone, PartialEq)]
pub struct Call {
    pub span: Span,
    pub callee: Expr,
    pub arguments: Vec<Property>,
}

/// `(parameters) => body`. The parameters have distinct names, and at most one is piped.
#[derive(Debug, Clone, PartialEq)]
pub struct Function {
    pub parameters: Vec<Parameter>,
    pub body: Block,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Parameter {
    pub name: Name,
    pub kind: ParameterKind,
}

#[derive(Debug, Clone, PartialEq)]
pub enum ParameterKind {
    Required,
    /// `name=value`.
    Default(Expr),
    /// `name=<-`.
    Piped,
}

/// `{ statements return result }`. A body that is an expression has no statements.
#[derive(Debug, Clone, PartialEq)]
pub struct Block {
    /// Never a [`Statement::Option`].
    pub statements: Vec<Statement>,
    pub result: Expr,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnaryOperator {
    Minus,
    Plus,
    Not,
    Exists,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BinaryOperator {
    Power,
    Multiply,
    Divide,
    Modulo,
    Add,
    Subtract,
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    Matches,
    NotMatches,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogicalOperator {
    And,
    Or,
}

impl UnaryOperator {
    /// The operator as a script writes it.
    pub fn symbol(self) -> &'static str {
        match self {
            Self::Minus => "-",
            Self::Plus => "+",
            Self::Not => "not",
            Self::Exists => "exists",
        }
    }
}

impl BinaryOperator {
    /// The operator as a script writes it.
    pub fn symbol(self) -> &'static str {
        match self {
            Self::Power => "^",
            Self::Multiply => "*",
            Self::Divide => "/",
            Self::Modulo => "%",
            Self::Add => "+",
            Self::Subtract => "-",
            Self::Equal => "==",
            Self::NotEqual => "!=",
            Self::Less => "<",
            Self::LessOrEqual => "<=",
            Self::Greater => ">",
            Self::GreaterOrEqual => ">=",
            Self::Matches => "=~",
            Self::NotMatches => "!~",
        }
    }
}

impl LogicalOperator {
    /// The operator as a script writes it.
    pub fn symbol(self) -> &'static str {
        match self {
            Self::And => "and",
            Self::Or => "or",
        }
    }
}

impl Script {
    /// The value of the last `option name = …`.
    pub fn option(&self, wanted: &str) -> Option<&Expr> {
        self.statements
            .iter()
            .rev()
            .find_map(|statement| match statement {
                Statement::Option {
                    package: None,
                    name,
                    value,
                    ..
                } if &*name.text == wanted => Some(value),
                _ => None,
            })
    }
}

impl Statement {
    /// The expression that the statement evaluates.
    pub fn value(&self) -> &Expr {
        match self {
            Self::Option { value, .. }
            | Self::Variable(Variable { value, .. })
            | Self::Expr(value) => value,
        }
    }
}

impl Expr {
    /// Calls `visit` for each expression directly inside this one, in the order of the text.
    pub fn for_each_child<'a>(&'a self, visit: &mut dyn FnMut(&'a Expr)) {
        match &self.kind {
            ExprKind::Identifier(_)
            | ExprKind::Int(_)
            | ExprKind::UInt(_)
            | ExprKind::Bool(_)
            | ExprKind::Float(_)
            | ExprKind::String(_)
            | ExprKind::Regex(_)
            | ExprKind::Time(_)
            | ExprKind::Duration(_) => {}
            ExprKind::Interpolation(parts) => {
                for part in parts {
                    if let StringPart::Expr(part) = part {
                        visit(part);
                    }
                }
            }
            ExprKind::Array(operands) | ExprKind::Logical { operands, .. } => {
                operands.iter().for_each(visit)
            }
            ExprKind::Dictionary(pairs) => pairs
                .iter()
                .flat_map(|(key, value)| [key, value])
                .for_each(visit),
            ExprKind::Record { base, properties } => {
                base.as_deref()
                    .into_iter()
                    .chain(properties.iter().map(|property| &property.value))
                    .for_each(visit);
            }
            ExprKind::Function(function) => {
                for parameter in &function.parameters {
                    if let ParameterKind::Default(default) = &parameter.kind {
                        visit(default);
                    }
                }
                function
                    .body
                    .statements
                    .iter()
                    .map(Statement::value)
                    .chain([&function.body.result])
                    .for_each(visit);
            }
            ExprKind::Member {
                object: operand, ..
            }
            | ExprKind::Unary { operand, .. } => visit(operand),
            ExprKind::Index { array, index } => [&**array, &**index].into_iter().for_each(visit),
            ExprKind::Call(call) => call.children().for_each(visit),
            ExprKind::Pipe { input, calls } => {
                [&**input]
                    .into_iter()
                    .chain(calls.iter().flat_map(Call::children))
                    .for_each(visit);
            }
            ExprKind::Binary { first, rest } => {
                [&**first]
                    .into_iter()
                    .chain(rest.iter().map(|(_, operand)| operand))
                    .for_each(visit);
            }
            ExprKind::If {
                branches,
                otherwise,
            } => {
                branches
                    .iter()
                    .flat_map(|(test, result)| [test, result])
                    .chain([&**otherwise])
                    .for_each(visit);
            }
        }
    }
}

impl Call {
    fn children(&self) -> impl Iterator<Item = &Expr> {
        [&self.callee]
            .into_iter()
            .chain(self.arguments.iter().map(|argument| &argument.value))
    }
}
