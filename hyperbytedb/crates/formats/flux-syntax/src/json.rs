//! Reads the syntax tree in InfluxDB's JSON form, in which clients send parameters as the `extern` of a query.
//!
//! In that form, a chain such as `a or b or c` is nested pairs. It is flattened here in a loop, so that the tree equals
//! the parser's for the same text and its length does not count against the depth limit.

use std::sync::Arc;

use serde_json::Value;

use crate::parser::{
    binary_operator, check_distinct, check_parameters, identifier, import, precedence, subscript,
};
use crate::span::Result;
use crate::{
    Block, Call, Duration, Expr, ExprKind, Function, LogicalOperator, MAX_DEPTH, Name, Parameter,
    ParameterKind, Property, Script, Span, Statement, StringPart, SyntaxError, UnaryOperator,
    Variable, parse_time, too_deep,
};

/// Reads a `File`, or a `Package` of files. `null` is an empty script. Every span is [`Span::NONE`].
///
/// # Errors
/// When a node is unknown or lacks a member, or the tree is higher than [`MAX_DEPTH`].
pub fn parse_extern(json: &Value) -> Result<Script> {
    let mut script = Script::default();
    let read = match json {
        Value::Null => Ok(()),
        _ if json.get("files").is_some() => items(json, "files").and_then(|files| {
            files
                .iter()
                .try_for_each(|file| add_file(file, &mut script))
        }),
        _ => add_file(json, &mut script),
    };
    read.map(|()| script)
        .map_err(|cause| error(format!("extern: {}", cause.message)))
}

fn add_file(file: &Value, script: &mut Script) -> Result<()> {
    // The Python client leaves out the type of the file.
    if !file.is_object() || !matches!(node_type(file), "" | "File" | "Package") {
        return Err(error("expected a File"));
    }
    for node in items(file, "imports")? {
        let alias = optional(node, "as").map(name).transpose()?;
        script
            .imports
            .push(import(Span::NONE, name(&node["path"])?, alias));
    }
    for node in items(file, "body")? {
        let statement = match node_type(node) {
            "OptionStatement" => option(&node["assignment"])?,
            _ => NodeReader { depth: 0 }.statement(node)?,
        };
        script.statements.push(statement);
    }
    Ok(())
}

fn option(assignment: &Value) -> Result<Statement> {
    let (package, name) = match optional(assignment, "member") {
        Some(member) => (Some(name(&member["object"])?), name(&member["property"])?),
        None => (None, name(&assignment["id"])?),
    };
    let value = NodeReader { depth: 0 }.expr(&assignment["init"])?;
    Ok(Statement::Option {
        span: Span::NONE,
        package,
        name,
        value,
    })
}

/// Reads the nodes inside `depth` expressions.
#[derive(Clone, Copy)]
struct NodeReader {
    depth: usize,
}

impl NodeReader {
    fn statement(self, node: &Value) -> Result<Statement> {
        match node_type(node) {
            "VariableAssignment" => Ok(Statement::Variable(Variable {
                name: name(&node["id"])?,
                value: self.expr(&node["init"])?,
            })),
            "ExpressionStatement" => self.expr(&node["expression"]).map(Statement::Expr),
            other => Err(error(format!(
                "expected a statement, found the type {other:?}"
            ))),
        }
    }

    fn expr(self, node: &Value) -> Result<Expr> {
        if self.depth == MAX_DEPTH {
            return Err(error(too_deep()));
        }
        let kind = Self {
            depth: self.depth + 1,
        }
        .kind(node)?;
        Ok(Expr {
            span: Span::NONE,
            kind,
        })
    }

    fn boxed(self, node: &Value) -> Result<Box<Expr>> {
        self.expr(node).map(Box::new)
    }

    fn kind(self, node: &Value) -> Result<ExprKind> {
        Ok(match node_type(node) {
            "ParenExpression" => self.expr(&node["expression"])?.kind,
            "StringExpression" => {
                ExprKind::Interpolation(each(node, "parts", |part| match node_type(part) {
                    "TextPart" => Ok(StringPart::Text(text(part, "value")?.into())),
                    _ => self.expr(&part["expression"]).map(StringPart::Expr),
                })?)
            }
            "ArrayExpression" => {
                ExprKind::Array(each(node, "elements", |element| self.expr(element))?)
            }
            "DictExpression" => ExprKind::Dictionary(each(node, "elements", |pair| {
                Ok((self.expr(&pair["key"])?, self.expr(&pair["val"])?))
            })?),
            "ObjectExpression" => {
                let base = optional(node, "with").map(|base| self.identifier(base).map(Box::new));
                ExprKind::Record {
                    base: base.transpose()?,
                    properties: self.properties(node)?,
                }
            }
            "FunctionExpression" => ExprKind::Function(Arc::new(self.function(node)?)),
            "MemberExpression" => ExprKind::Member {
                object: self.boxed(&node["object"])?,
                name: name(&node["property"])?,
            },
            "IndexExpression" => subscript(self.expr(&node["array"])?, self.expr(&node["index"])?),
            "CallExpression" => ExprKind::Call(Box::new(self.call(node)?)),
            "UnaryExpression" => {
                let all = [
                    UnaryOperator::Minus,
                    UnaryOperator::Plus,
                    UnaryOperator::Not,
                    UnaryOperator::Exists,
                ];
                let operator = all
                    .into_iter()
                    .find(|operator| node["operator"] == operator.symbol());
                let operator = operator.ok_or_else(|| invalid(node, "operator"))?;
                ExprKind::Unary {
                    operator,
                    operand: self.boxed(&node["argument"])?,
                }
            }
            "PipeExpression" => {
                let (links, input) = chain(node, "argument", |_| true);
                let calls = links.iter().rev().map(|link| self.call(&link["call"]));
                ExprKind::Pipe {
                    input: self.boxed(input)?,
                    calls: calls.collect::<Result<_>>()?,
                }
            }
            "BinaryExpression" => self.binary(node)?,
            "LogicalExpression" => self.logical(node)?,
            "ConditionalExpression" => {
                let (links, otherwise) = chain(node, "alternate", |_| true);
                let branches = links
                    .iter()
                    .map(|link| Ok((self.expr(&link["test"])?, self.expr(&link["consequent"])?)));
                ExprKind::If {
                    branches: branches.collect::<Result<_>>()?,
                    otherwise: self.boxed(otherwise)?,
                }
            }
            _ => match leaf(node)? {
                // A negative duration has two levels.
                ExprKind::Unary { .. } if self.depth == MAX_DEPTH => return Err(error(too_deep())),
                kind => kind,
            },
        })
    }

    /// A name as an expression. Its node need not have a type.
    fn identifier(self, node: &Value) -> Result<Expr> {
        if self.depth == MAX_DEPTH {
            return Err(error(too_deep()));
        }
        name(node).map(|name| identifier(&name))
    }

    fn binary(self, node: &Value) -> Result<ExprKind> {
        let operator = |link: &Value| link["operator"].as_str().and_then(binary_operator);
        let (links, first) = chain(node, "left", |link| {
            operator(link).map(precedence) == operator(node).map(precedence)
        });
        let rest = links.iter().rev().map(|link| {
            Ok((
                operator(link).ok_or_else(|| invalid(link, "operator"))?,
                self.expr(&link["right"])?,
            ))
        });
        Ok(ExprKind::Binary {
            first: self.boxed(first)?,
            rest: rest.collect::<Result<_>>()?,
        })
    }

    fn logical(self, node: &Value) -> Result<ExprKind> {
        let operator = match text(node, "operator")? {
            "and" => LogicalOperator::And,
            "or" => LogicalOperator::Or,
            _ => return Err(invalid(node, "operator")),
        };
        let (links, first) = chain(node, "left", |link| link["operator"] == operator.symbol());
        let operands = [first]
            .into_iter()
            .chain(links.iter().rev().map(|link| &link["right"]));
        let operands = operands
            .map(|operand| self.expr(operand))
            .collect::<Result<_>>()?;
        Ok(ExprKind::Logical { operator, operands })
    }

    fn properties(self, record: &Value) -> Result<Vec<Property>> {
        each(record, "properties", |property| {
            let value = match optional(property, "value") {
                Some(value) => self.expr(value)?,
                None => self.identifier(&property["key"])?,
            };
            Ok(Property {
                name: name(&property["key"])?,
                value,
            })
        })
    }

    fn call(self, node: &Value) -> Result<Call> {
        let arguments = match items(node, "arguments")? {
            [] => Vec::new(),
            [record]
                if node_type(record) == "ObjectExpression"
                    && optional(record, "with").is_none() =>
            {
                self.properties(record)?
            }
            _ => return Err(invalid(node, "arguments")),
        };
        check_distinct(arguments.iter().map(|argument| &argument.name))?;
        Ok(Call {
            span: Span::NONE,
            callee: self.expr(&node["callee"])?,
            arguments,
        })
    }

    fn function(self, node: &Value) -> Result<Function> {
        let parameters = each(node, "params", |parameter| {
            let kind = match optional(parameter, "value") {
                None => ParameterKind::Required,
                Some(value) if node_type(value) == "PipeLiteral" => ParameterKind::Piped,
                Some(value) => ParameterKind::Default(self.expr(value)?),
            };
            Ok(Parameter {
                name: name(&parameter["key"])?,
                kind,
            })
        })?;
        check_parameters(&parameters)?;
        let body = &node["body"];
        let (statements, result) = match items(body, "body") {
            _ if node_type(body) != "Block" => (&[][..], body),
            Ok([statements @ .., last]) if node_type(last) == "ReturnStatement" => {
                (statements, &last["argument"])
            }
            _ => return Err(error("a Block must end with a ReturnStatement")),
        };
        let statements = statements
            .iter()
            .map(|statement| self.statement(statement))
            .collect::<Result<_>>()?;
        Ok(Function {
            parameters,
            body: Block {
                statements,
                result: self.expr(result)?,
            },
        })
    }
}

/// An identifier or a literal.
fn leaf(node: &Value) -> Result<ExprKind> {
    let value = &node["value"];
    let kind = match node_type(node) {
        "Identifier" => Some(ExprKind::Identifier(text(node, "name")?.into())),
        "StringLiteral" => value.as_str().map(|text| ExprKind::String(text.into())),
        "RegexpLiteral" => value
            .as_str()
            .map(|pattern| ExprKind::Regex(pattern.into())),
        "BooleanLiteral" => value.as_bool().map(ExprKind::Bool),
        "IntegerLiteral" => integer(value).map(ExprKind::Int),
        "UnsignedIntegerLiteral" => value
            .as_u64()
            .or_else(|| value.as_str()?.parse().ok())
            .map(ExprKind::UInt),
        "FloatLiteral" => value.as_f64().map(ExprKind::Float),
        "DateTimeLiteral" => value.as_str().and_then(parse_time).map(ExprKind::Time),
        "DurationLiteral" => return duration(node).ok_or_else(|| invalid(node, "values")),
        other => {
            return Err(error(format!(
                "expected an expression, found the type {other:?}"
            )));
        }
    };
    kind.ok_or_else(|| invalid(node, "value"))
}

/// Integers usually come as strings, because JavaScript's numbers have only 53 bits.
fn integer(value: &Value) -> Option<i64> {
    value.as_i64().or_else(|| value.as_str()?.parse().ok())
}

/// Unlike a literal in a script, this one can have negative terms, if none is positive.
fn duration(node: &Value) -> Option<ExprKind> {
    let terms = node["values"]
        .as_array()
        .filter(|terms| !terms.is_empty())?;
    let is_negative = terms
        .iter()
        .any(|term| integer(&term["magnitude"]).is_some_and(i64::is_negative));
    let length = terms.iter().try_fold(Duration::default(), |sum, term| {
        let count = integer(&term["magnitude"])?.checked_mul(if is_negative { -1 } else { 1 })?;
        if count < 0 {
            return None;
        }
        sum.plus(count, term["unit"].as_str()?)
    })?;
    let kind = ExprKind::Duration(length);
    if !is_negative {
        return Some(kind);
    }
    Some(ExprKind::Unary {
        operator: UnaryOperator::Minus,
        operand: Box::new(Expr {
            span: Span::NONE,
            kind,
        }),
    })
}

/// Follows the member `link` from `head` through the nodes of its type that `belongs` accepts. Returns them, beginning
/// with `head`, and the first node that is none of them.
fn chain<'a>(
    head: &'a Value,
    link: &str,
    belongs: impl Fn(&Value) -> bool,
) -> (Vec<&'a Value>, &'a Value) {
    let mut links = vec![head];
    let mut next = &head[link];
    while node_type(next) == node_type(head) && belongs(next) {
        links.push(next);
        next = &next[link];
    }
    (links, next)
}

/// An `Identifier` or a `StringLiteral`.
fn name(node: &Value) -> Result<Name> {
    match node["name"].as_str().or_else(|| node["value"].as_str()) {
        Some(text) => Ok(Name {
            span: Span::NONE,
            text: text.into(),
        }),
        None => Err(error("expected an Identifier or a StringLiteral")),
    }
}

fn node_type(node: &Value) -> &str {
    node["type"].as_str().unwrap_or_default()
}

fn optional<'a>(node: &'a Value, member: &str) -> Option<&'a Value> {
    node.get(member).filter(|value| !value.is_null())
}

fn text<'a>(node: &'a Value, member: &str) -> Result<&'a str> {
    node[member].as_str().ok_or_else(|| invalid(node, member))
}

/// A list, which is left out when it is empty.
fn items<'a>(node: &'a Value, member: &str) -> Result<&'a [Value]> {
    match &node[member] {
        Value::Null => Ok(&[]),
        Value::Array(items) => Ok(items),
        _ => Err(invalid(node, member)),
    }
}

fn each<T>(node: &Value, member: &str, read: impl Fn(&Value) -> Result<T>) -> Result<Vec<T>> {
    items(node, member)?.iter().map(read).collect()
}

fn invalid(node: &Value, member: &str) -> SyntaxError {
    let kind = node["type"].as_str().unwrap_or("node");
    error(format!(
        "{kind}: the member {member:?} is missing or invalid"
    ))
}

fn error(message: impl Into<String>) -> SyntaxError {
    SyntaxError::new(Span::NONE, message)
}
