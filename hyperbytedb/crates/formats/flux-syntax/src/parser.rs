//! A recursive-descent parser that stops at the first error.
//!
//! This file has the statements and the handling of tokens; `operator` and `operand` have the expressions. Two counters
//! enforce [`MAX_DEPTH`](crate::MAX_DEPTH): one for the parser's own recursion, and one for the height of the tree.

mod operand;
mod operator;

use std::collections::HashSet;

pub(crate) use operand::{identifier, subscript};
pub(crate) use operator::{binary_operator, precedence};

use crate::lexer::{KEYWORDS, Token, TokenKind, string_text, token_at};
use crate::span::Result;
use crate::{
    Block, Import, MAX_SCRIPT_BYTES, Name, Parameter, ParameterKind, Script, Span, Statement,
    SyntaxError, Variable,
};

/// Parses a script.
///
/// # Errors
/// When it breaks the grammar, or exceeds [`MAX_SCRIPT_BYTES`] or [`MAX_DEPTH`](crate::MAX_DEPTH).
pub fn parse(source: &str) -> Result<Script> {
    if source.len() > MAX_SCRIPT_BYTES {
        let message = format!(
            "the script has {} bytes, and the limit is {MAX_SCRIPT_BYTES}",
            source.len()
        );
        return Err(SyntaxError::new(Span::NONE, message));
    }
    let script = token_at(source, 0).and_then(|token| {
        Parser {
            source,
            token,
            previous: Span::new(0, 0),
            depth: 0,
            height: 0,
        }
        .script()
    });
    script.map_err(|error| SyntaxError {
        position: error.span.position(source),
        ..error
    })
}

struct Parser<'a> {
    source: &'a str,
    /// The first token that is not consumed yet.
    token: Token,
    /// What was consumed last.
    previous: Span,
    /// How many expressions are open. This bounds the parser's recursion.
    depth: usize,
    /// The height of the highest finished part of the innermost open expression. This bounds the tree, which also
    /// grows without recursion, as in `a.b.c`.
    height: usize,
}

impl Parser<'_> {
    fn script(&mut self) -> Result<Script> {
        let mut script = Script::default();
        if self.eat("package")? {
            self.name()?;
        }
        while self.is("import") {
            script.imports.push(self.import()?);
        }
        while self.token.kind != TokenKind::End {
            let statement = if self.is("option") {
                self.option()?
            } else {
                self.statement()?
            };
            script.statements.push(statement);
        }
        Ok(script)
    }

    fn import(&mut self) -> Result<Import> {
        let start = self.advance()?;
        let alias = if self.token.kind == TokenKind::Identifier {
            Some(self.name()?)
        } else {
            None
        };
        let path = self.plain_string("the path of a package in double quotes")?;
        Ok(import(start.to(path.span), path, alias))
    }

    fn option(&mut self) -> Result<Statement> {
        let start = self.advance()?;
        let first = self.name()?;
        let (package, name) = if self.eat(".")? {
            (Some(first), self.name()?)
        } else {
            (None, first)
        };
        self.expect("=")?;
        let value = self.expression()?;
        Ok(Statement::Option {
            span: start.to(value.span),
            package,
            name,
            value,
        })
    }

    /// An assignment or an expression.
    fn statement(&mut self) -> Result<Statement> {
        if self.is("import") {
            return Err(SyntaxError::new(
                self.token.span,
                "imports must stand before all other statements",
            ));
        }
        if self.token.kind == TokenKind::Identifier
            && self.after(self.token)?.kind == TokenKind::Symbol("=")
        {
            let name = self.name()?;
            self.advance()?;
            return Ok(Statement::Variable(Variable {
                name,
                value: self.expression()?,
            }));
        }
        self.expression().map(Statement::Expr)
    }

    /// What follows the `=>` of a function.
    fn body(&mut self) -> Result<Block> {
        if !self.eat("{")? {
            return Ok(Block {
                statements: Vec::new(),
                result: self.expression()?,
            });
        }
        let mut statements = Vec::new();
        while !self.eat("return")? {
            if self.is(":") || self.is("}") || self.is(",") {
                let hint = "; a function that returns a record needs parentheses, as in (r) => ({r with a: 1})";
                let mut error = self.unexpected("return");
                error.message.push_str(hint);
                return Err(error);
            }
            statements.push(self.statement()?);
        }
        let result = self.expression()?;
        self.expect("}")?;
        Ok(Block { statements, result })
    }

    fn name(&mut self) -> Result<Name> {
        if self.token.kind != TokenKind::Identifier {
            return Err(self.unexpected("a name"));
        }
        let span = self.advance()?;
        Ok(Name {
            span,
            text: self.source[span.range()].into(),
        })
    }

    /// A string without `${…}`.
    fn plain_string(&mut self, expected: &str) -> Result<Name> {
        if !self.is("\"") {
            return Err(self.unexpected(expected));
        }
        let opening = self.token.span;
        let text = string_text(self.source, opening, opening.range().end)?;
        if text.interpolates {
            return Err(SyntaxError::new(opening, "this string cannot contain ${…}"));
        }
        self.resume_at(text.end)?;
        Ok(Name {
            span: opening.to(self.previous),
            text: text.value,
        })
    }

    /// Items with commas between them, and perhaps after the last, up to and including `closing`.
    fn list<T>(
        &mut self,
        closing: &'static str,
        commas: Commas,
        mut item: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<Vec<T>> {
        let mut items = Vec::new();
        while !self.eat(closing)? {
            items.push(item(self)?);
            let needs_comma = commas == Commas::All || items.len() == 1;
            if !self.is(closing) && !self.eat(",")? && needs_comma {
                return Err(self.unexpected(&format!("a comma or {closing}")));
            }
        }
        Ok(items)
    }

    fn is(&self, symbol: &'static str) -> bool {
        self.token.kind == TokenKind::Symbol(symbol)
    }

    /// Consumes the next token if it is this symbol, and returns whether it was.
    fn eat(&mut self, symbol: &'static str) -> Result<bool> {
        let found = self.is(symbol);
        if found {
            self.advance()?;
        }
        Ok(found)
    }

    fn expect(&mut self, symbol: &'static str) -> Result<()> {
        if self.eat(symbol)? {
            Ok(())
        } else {
            Err(self.unexpected(symbol))
        }
    }

    /// The token that follows `token`. It consumes nothing.
    fn after(&self, token: Token) -> Result<Token> {
        token_at(self.source, token.span.range().end)
    }

    /// Consumes the token, and returns its span.
    fn advance(&mut self) -> Result<Span> {
        self.previous = self.token.span;
        self.token = self.after(self.token)?;
        Ok(self.previous)
    }

    /// Consumes everything before the byte `end`.
    fn resume_at(&mut self, end: usize) -> Result<()> {
        self.previous = Span::new(self.token.span.range().start, end);
        self.token = token_at(self.source, end)?;
        Ok(())
    }

    fn unexpected(&self, expected: &str) -> SyntaxError {
        let found = match self.token.kind {
            TokenKind::End => "the end of the script".to_string(),
            TokenKind::Identifier => "a name".to_string(),
            TokenKind::Int(_) | TokenKind::Float(_) => "a number".to_string(),
            TokenKind::Duration(_) => "a duration".to_string(),
            TokenKind::Time(_) => "a time".to_string(),
            TokenKind::Symbol("\"") => "a string".to_string(),
            TokenKind::Symbol("<-") => {
                "<-; to compare with a negative number, write < -".to_string()
            }
            TokenKind::Symbol(word) if KEYWORDS.contains(&word) => format!("the keyword {word}"),
            TokenKind::Symbol(symbol) => symbol.to_string(),
        };
        SyntaxError::new(
            self.token.span,
            format!("expected {expected}, found {found}"),
        )
    }
}

/// An import whose name is the alias, or else the last part of the path.
pub(crate) fn import(span: Span, path: Name, alias: Option<Name>) -> Import {
    let last_part = || Name {
        span: path.span,
        text: path.text.rsplit('/').next().unwrap_or_default().into(),
    };
    Import {
        span,
        name: alias.unwrap_or_else(last_part),
        path: path.text,
    }
}

/// Refuses a name that stands twice among the arguments of a call or the parameters of a function.
pub(crate) fn check_distinct<'a>(names: impl Iterator<Item = &'a Name>) -> Result<()> {
    let mut seen = HashSet::new();
    for name in names {
        if !seen.insert(&*name.text) {
            return Err(SyntaxError::new(
                name.span,
                format!("the parameter {} stands twice", name.text),
            ));
        }
    }
    Ok(())
}

/// Rejects a second piped parameter, and a repeated name.
pub(crate) fn check_parameters(parameters: &[Parameter]) -> Result<()> {
    let mut piped = parameters
        .iter()
        .filter(|parameter| matches!(parameter.kind, ParameterKind::Piped));
    if let Some(second) = piped.nth(1) {
        return Err(SyntaxError::new(
            second.name.span,
            "only one parameter can be piped",
        ));
    }
    check_distinct(parameters.iter().map(|parameter| &parameter.name))
}

/// The commas that a list needs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Commas {
    All,
    /// Only the comma after the first item. InfluxDB's parser demands no more in arrays, dictionaries and parameters,
    /// and published scripts rely on that.
    First,
}
