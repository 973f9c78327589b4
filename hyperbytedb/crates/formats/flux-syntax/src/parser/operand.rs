//! Operands: literals, names and whatever has brackets, with the calls, members and indexes that follow them.

use std::sync::Arc;

use super::{Commas, Parser, check_distinct, check_parameters};
use crate::lexer::{TokenKind, regex_text, string_text};
use crate::span::Result;
use crate::{
    Call, Expr, ExprKind, Function, Name, Parameter, ParameterKind, Property, StringPart,
    SyntaxError,
};

impl Parser<'_> {
    pub(super) fn operand(&mut self) -> Result<Expr> {
        let mut expr = self.primary()?;
        loop {
            let start = expr.span;
            let kind = if self.eat(".")? {
                ExprKind::Member {
                    object: Box::new(expr),
                    name: self.name()?,
                }
            } else if self.eat("[")? {
                let index = self.expression()?;
                self.expect("]")?;
                subscript(expr, index)
            } else if self.eat("(")? {
                let arguments = self.properties(")")?;
                check_distinct(arguments.iter().map(|argument| &argument.name))?;
                ExprKind::Call(Box::new(Call {
                    span: start.to(self.previous),
                    callee: expr,
                    arguments,
                }))
            } else {
                return Ok(expr);
            };
            expr = self.node(start, kind)?;
        }
    }

    fn primary(&mut self) -> Result<Expr> {
        let start = self.token.span;
        let kind = match self.token.kind {
            TokenKind::Identifier => ExprKind::Identifier(self.name()?.text),
            TokenKind::Int(value) => self.literal(ExprKind::Int(value))?,
            TokenKind::Float(value) => self.literal(ExprKind::Float(value))?,
            TokenKind::Duration(value) => self.literal(ExprKind::Duration(value))?,
            TokenKind::Time(value) => self.literal(ExprKind::Time(value))?,
            TokenKind::Symbol("\"") => self.string()?,
            TokenKind::Symbol("/") => {
                let pattern = regex_text(self.source, start)?;
                self.resume_at(pattern.end)?;
                ExprKind::Regex(pattern.value)
            }
            TokenKind::Symbol("[") => self.array_or_dictionary()?,
            TokenKind::Symbol("{") => self.record()?,
            TokenKind::Symbol("(") if self.opens_function()? => self.function()?,
            TokenKind::Symbol("(") => {
                self.advance()?;
                let inner = self.expression()?;
                self.expect(")")?;
                return Ok(Expr {
                    span: start.to(self.previous),
                    ..inner
                });
            }
            _ => return Err(self.unexpected("an expression")),
        };
        self.node(start, kind)
    }

    fn literal(&mut self, kind: ExprKind) -> Result<ExprKind> {
        self.advance().map(|_| kind)
    }

    fn string(&mut self) -> Result<ExprKind> {
        let opening = self.token.span;
        let mut parts = Vec::new();
        loop {
            // The token is the opening quote, or the brace that closes an interpolation.
            let text = string_text(self.source, opening, self.token.span.range().end)?;
            self.resume_at(text.end)?;
            if parts.is_empty() && !text.interpolates {
                return Ok(ExprKind::String(text.value));
            }
            if !text.value.is_empty() {
                parts.push(StringPart::Text(text.value));
            }
            if !text.interpolates {
                return Ok(ExprKind::Interpolation(parts));
            }
            parts.push(StringPart::Expr(self.expression()?));
            if !self.is("}") {
                return Err(self.unexpected("}"));
            }
        }
    }

    fn array_or_dictionary(&mut self) -> Result<ExprKind> {
        self.advance()?;
        if self.eat(":")? {
            self.expect("]")?;
            return Ok(ExprKind::Dictionary(Vec::new()));
        }
        let mut elements = Vec::new();
        let mut pairs = Vec::new();
        self.list("]", Commas::First, |parser| {
            let first = parser.expression()?;
            if elements.is_empty() && (!pairs.is_empty() || parser.is(":")) {
                parser.expect(":")?;
                pairs.push((first, parser.expression()?));
            } else {
                elements.push(first);
            }
            Ok(())
        })?;
        Ok(if pairs.is_empty() {
            ExprKind::Array(elements)
        } else {
            ExprKind::Dictionary(pairs)
        })
    }

    fn record(&mut self) -> Result<ExprKind> {
        self.advance()?;
        let mut base = None;
        // `with` is no keyword: it can be the name of a property.
        if self.token.kind == TokenKind::Identifier
            && &self.source[self.after(self.token)?.span.range()] == "with"
        {
            base = Some(Box::new(self.identifier()?));
            self.advance()?;
        }
        Ok(ExprKind::Record {
            base,
            properties: self.properties("}")?,
        })
    }

    /// A name as an expression that is a part of the open one.
    fn identifier(&mut self) -> Result<Expr> {
        self.height = self.height.max(1);
        self.name().map(|name| identifier(&name))
    }

    /// The properties of a record or the arguments of a call, up to and including `closing`.
    fn properties(&mut self, closing: &'static str) -> Result<Vec<Property>> {
        let mut all_short = None;
        self.list(closing, Commas::All, |parser| {
            let is_bare = parser.token.kind == TokenKind::Identifier;
            let name = if is_bare {
                parser.name()?
            } else {
                parser.plain_string("a name and a colon")?
            };
            let is_short = is_bare && (parser.is(",") || parser.is(closing));
            if *all_short.get_or_insert(is_short) != is_short {
                let message = "either all names have a colon and a value, or none has";
                return Err(SyntaxError::new(name.span, message));
            }
            if is_short {
                parser.height = parser.height.max(1);
                return Ok(Property {
                    value: identifier(&name),
                    name,
                });
            }
            parser.expect(":")?;
            Ok(Property {
                name,
                value: parser.expression()?,
            })
        })
    }

    /// Whether the parenthesis is that of a function's parameters.
    fn opens_function(&self) -> Result<bool> {
        let first = self.after(self.token)?;
        if first.kind != TokenKind::Identifier {
            return Ok(first.kind == TokenKind::Symbol(")"));
        }
        let second = self.after(first)?;
        Ok(match second.kind {
            TokenKind::Symbol("," | "=") => true,
            TokenKind::Symbol(")") => self.after(second)?.kind == TokenKind::Symbol("=>"),
            _ => false,
        })
    }

    fn function(&mut self) -> Result<ExprKind> {
        self.advance()?;
        let parameters = self.list(")", Commas::First, |parser| {
            let name = parser.name()?;
            let kind = if !parser.eat("=")? {
                ParameterKind::Required
            } else if parser.eat("<-")? {
                ParameterKind::Piped
            } else {
                ParameterKind::Default(parser.expression()?)
            };
            Ok(Parameter { name, kind })
        })?;
        check_parameters(&parameters)?;
        self.expect("=>")?;
        Ok(ExprKind::Function(Arc::new(Function {
            parameters,
            body: self.body()?,
        })))
    }
}

pub(crate) fn identifier(name: &Name) -> Expr {
    Expr {
        span: name.span,
        kind: ExprKind::Identifier(name.text.clone()),
    }
}

/// `object[index]`, which is a member if the index is a string.
pub(crate) fn subscript(object: Expr, index: Expr) -> ExprKind {
    match index.kind {
        ExprKind::String(text) => ExprKind::Member {
            object: Box::new(object),
            name: Name {
                span: index.span,
                text,
            },
        },
        _ => ExprKind::Index {
            array: Box::new(object),
            index: Box::new(index),
        },
    }
}
