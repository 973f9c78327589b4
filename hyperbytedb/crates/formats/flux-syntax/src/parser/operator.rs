//! Parses operators by precedence climbing.
//!
//! All consecutive operators of one precedence are read in a loop, into one node. A long chain therefore needs no
//! recursion and adds only one level to the tree.

use super::Parser;
use crate::lexer::TokenKind;
use crate::span::Result;
use crate::{
    BinaryOperator, Call, Expr, ExprKind, LogicalOperator, MAX_DEPTH, Span, SyntaxError,
    UnaryOperator, too_deep,
};

/// How tightly an operator binds, from loosest to tightest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Precedence {
    If,
    Or,
    And,
    Not,
    Comparison,
    Sum,
    Product,
    Power,
    Pipe,
    Sign,
}

impl Precedence {
    /// That of the operands of an operator that groups to the left.
    fn tighter(self) -> Self {
        match self {
            Self::If => Self::Or,
            Self::Or => Self::And,
            Self::And => Self::Not,
            Self::Not => Self::Comparison,
            Self::Comparison => Self::Sum,
            Self::Sum => Self::Product,
            Self::Product => Self::Power,
            Self::Power => Self::Pipe,
            Self::Pipe | Self::Sign => Self::Sign,
        }
    }
}

pub(crate) fn binary_operator(symbol: &str) -> Option<BinaryOperator> {
    use BinaryOperator::*;
    let all = [
        Equal,
        NotEqual,
        Less,
        LessOrEqual,
        Greater,
        GreaterOrEqual,
        Matches,
        NotMatches,
        Add,
        Subtract,
        Multiply,
        Divide,
        Modulo,
        Power,
    ];
    all.into_iter().find(|operator| operator.symbol() == symbol)
}

pub(crate) fn precedence(operator: BinaryOperator) -> Precedence {
    use BinaryOperator::*;
    match operator {
        Power => Precedence::Power,
        Multiply | Divide | Modulo => Precedence::Product,
        Add | Subtract => Precedence::Sum,
        Equal | NotEqual | Less | LessOrEqual | Greater | GreaterOrEqual | Matches | NotMatches => {
            Precedence::Comparison
        }
    }
}

impl Parser<'_> {
    pub(super) fn expression(&mut self) -> Result<Expr> {
        self.binding(Precedence::If)
    }

    /// An expression whose operators are at least as tight as `loosest`. All recursion passes through here.
    fn binding(&mut self, loosest: Precedence) -> Result<Expr> {
        if self.depth == MAX_DEPTH {
            return Err(SyntaxError::new(self.token.span, too_deep()));
        }
        self.depth += 1;
        let sibling_height = std::mem::take(&mut self.height);
        let mut expr = self.prefixed(loosest)?;
        while let Some(level) = self.infix_precedence().filter(|level| *level >= loosest) {
            expr = self.chain(expr, level)?;
        }
        self.height = self.height.max(sibling_height);
        self.depth -= 1;
        Ok(expr)
    }

    /// Makes an expression of everything from `start` on that was consumed.
    pub(super) fn node(&mut self, start: Span, kind: ExprKind) -> Result<Expr> {
        if self.height == MAX_DEPTH {
            return Err(SyntaxError::new(start, too_deep()));
        }
        self.height += 1;
        Ok(Expr {
            span: start.to(self.previous),
            kind,
        })
    }

    /// An operand, with a prefix operator or `if` where `loosest` allows one.
    fn prefixed(&mut self, loosest: Precedence) -> Result<Expr> {
        let (operator, level) = match self.token.kind {
            TokenKind::Symbol("if") if loosest == Precedence::If => return self.conditional(),
            TokenKind::Symbol("not") if loosest <= Precedence::Not => {
                (UnaryOperator::Not, Precedence::Not)
            }
            TokenKind::Symbol("exists") if loosest <= Precedence::Not => {
                (UnaryOperator::Exists, Precedence::Not)
            }
            TokenKind::Symbol("-") => (UnaryOperator::Minus, Precedence::Sign),
            TokenKind::Symbol("+") => (UnaryOperator::Plus, Precedence::Sign),
            _ => return self.operand(),
        };
        let start = self.advance()?;
        let operand = Box::new(self.binding(level)?);
        self.node(start, ExprKind::Unary { operator, operand })
    }

    fn conditional(&mut self) -> Result<Expr> {
        let start = self.token.span;
        let mut branches = Vec::new();
        while self.eat("if")? {
            let test = self.expression()?;
            self.expect("then")?;
            branches.push((test, self.expression()?));
            self.expect("else")?;
        }
        let otherwise = Box::new(self.expression()?);
        self.node(
            start,
            ExprKind::If {
                branches,
                otherwise,
            },
        )
    }

    fn binary_operator(&self) -> Option<BinaryOperator> {
        match self.token.kind {
            TokenKind::Symbol(symbol) => binary_operator(symbol),
            _ => None,
        }
    }

    fn infix_precedence(&self) -> Option<Precedence> {
        match self.token.kind {
            TokenKind::Symbol("or") => Some(Precedence::Or),
            TokenKind::Symbol("and") => Some(Precedence::And),
            TokenKind::Symbol("|>") => Some(Precedence::Pipe),
            _ => self.binary_operator().map(precedence),
        }
    }

    /// Reads all the operators of one precedence that follow `first`.
    fn chain(&mut self, first: Expr, level: Precedence) -> Result<Expr> {
        let start = first.span;
        let kind = match level {
            Precedence::Or | Precedence::And => {
                let operator = if level == Precedence::Or {
                    LogicalOperator::Or
                } else {
                    LogicalOperator::And
                };
                let mut operands = vec![first];
                while self.eat(operator.symbol())? {
                    operands.push(self.binding(level.tighter())?);
                }
                ExprKind::Logical { operator, operands }
            }
            Precedence::Pipe => {
                let mut calls = Vec::new();
                while self.eat("|>")? {
                    calls.push(self.piped_call()?);
                }
                ExprKind::Pipe {
                    input: Box::new(first),
                    calls,
                }
            }
            _ => {
                let mut rest = Vec::new();
                while let Some(operator) = self
                    .binary_operator()
                    .filter(|operator| precedence(*operator) == level)
                {
                    self.advance()?;
                    rest.push((operator, self.binding(level.tighter())?));
                }
                ExprKind::Binary {
                    first: Box::new(first),
                    rest,
                }
            }
        };
        self.node(start, kind)
    }

    fn piped_call(&mut self) -> Result<Call> {
        let expr = self.binding(Precedence::Sign)?;
        match expr.kind {
            // The spans differ if the call stands in parentheses.
            ExprKind::Call(call) if call.span == expr.span => Ok(*call),
            _ => Err(SyntaxError::new(
                expr.span,
                "expected a call of a function after |>",
            )),
        }
    }
}
