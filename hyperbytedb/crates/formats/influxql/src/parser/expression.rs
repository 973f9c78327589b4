//! Parses expressions: operators, calls, references and literals.

use re2_syntax::translate_regex;

use super::{ParseError, Parser, Result, source};
use crate::ast::{BinaryOp, DataType, Expr, WildcardKind};
use crate::chain::{ExprWithDepth, MAX_EXPR_DEPTH, balance};
use crate::duration::{parse_duration, parse_months};
use crate::lexer::Lexeme;
use crate::token::{Keyword, Token};

impl Parser<'_> {
    pub(super) fn parse_expr(&mut self) -> Result<Expr> {
        self.parse_expr_with_depth().map(|parsed| parsed.expr)
    }

    /// Parses one chain of operands and operators. `AND` and `OR` are collected and balanced at the end; other
    /// operators are folded from the left immediately.
    fn parse_expr_with_depth(&mut self) -> Result<ExprWithDepth> {
        let mut chain = OperatorChain::default();
        let mut operand = self.parse_operand()?;
        loop {
            let lexeme = self.next_significant();
            let Token::Operator(op) = lexeme.token else {
                self.put_back();
                return chain.finish(operand).check_depth(&lexeme);
            };
            chain.push(operand, op);
            chain.current_depth().check_limit(&lexeme)?;
            operand = if op.expects_regex() {
                ExprWithDepth::leaf(Expr::Regex(self.require_regex()?))
            } else {
                parenthesise_product(self.parse_operand()?, op)
            };
        }
    }

    pub(super) fn require_regex(&mut self) -> Result<String> {
        match self.parse_regex()? {
            Some(regex) => Ok(regex),
            None => {
                let lexeme = self.next_significant();
                Err(ParseError::unexpected(&lexeme, &["regex"]))
            }
        }
    }

    fn parse_operand(&mut self) -> Result<ExprWithDepth> {
        let lexeme = self.next_significant();
        match lexeme.token {
            Token::LeftParen => {
                let inner = self.parse_nested(MAX_EXPR_DEPTH, Self::parse_expr_with_depth)?;
                self.require_token(Token::RightParen)?;
                Ok(inner.wrap(|expr| Expr::Paren(Box::new(expr))))
            }
            Token::Ident => {
                if self.next().token == Token::LeftParen {
                    return self
                        .parse_nested(MAX_EXPR_DEPTH, |parser| parser.parse_call(&lexeme.text));
                }
                self.put_back();
                self.put_back();
                self.parse_reference().map(ExprWithDepth::leaf)
            }
            Token::Word(Keyword::Distinct) => self.parse_distinct(),
            Token::Operator(BinaryOp::Mul) => self.parse_wildcard().map(ExprWithDepth::leaf),
            Token::Operator(BinaryOp::Add) => self.parse_signed(1),
            Token::Operator(BinaryOp::Sub) => self.parse_signed(-1),
            Token::BoundParameter => Err(unbound_parameter_error(&lexeme)),
            Token::Duration if self.allow_months => match parse_months(&lexeme.text) {
                Some(months) => Ok(ExprWithDepth::leaf(Expr::Months(months))),
                None => parse_literal(lexeme).map(ExprWithDepth::leaf),
            },
            _ => parse_literal(lexeme).map(ExprWithDepth::leaf),
        }
    }

    /// Parses the operand after a sign. Literals include the sign; any other operand is multiplied by -1.
    fn parse_signed(&mut self, sign: i64) -> Result<ExprWithDepth> {
        let lexeme = self.next_significant();
        if !matches!(
            lexeme.token,
            Token::Number | Token::Integer | Token::Duration | Token::LeftParen | Token::Ident
        ) {
            let expected = ["identifier", "number", "duration", "("];
            return Err(ParseError::unexpected(&lexeme, &expected));
        }
        self.put_back();
        let operand = self.parse_operand()?;
        Ok(match &operand.expr {
            Expr::Number(value) => ExprWithDepth::leaf(Expr::Number(value * sign as f64)),
            Expr::Integer(value) => ExprWithDepth::leaf(Expr::Integer(value.wrapping_mul(sign))),
            Expr::Duration(value) => ExprWithDepth::leaf(Expr::Duration(value.wrapping_mul(sign))),
            Expr::Unsigned(value) if sign < 0 => ExprWithDepth::leaf(negate_unsigned(*value)?),
            Expr::Unsigned(_) => operand,
            _ => ExprWithDepth::leaf(Expr::Integer(sign)).join(BinaryOp::Mul, operand),
        })
    }

    fn parse_distinct(&mut self) -> Result<ExprWithDepth> {
        let lexeme = self.next();
        match lexeme.token {
            Token::LeftParen => {
                self.parse_nested(MAX_EXPR_DEPTH, |parser| parser.parse_call("distinct"))
            }
            Token::Whitespace => self
                .parse_ident()
                .map(|name| ExprWithDepth::leaf(Expr::Distinct(name))),
            _ => Err(ParseError::unexpected(&lexeme, &["(", "identifier"])),
        }
    }

    fn parse_wildcard(&mut self) -> Result<Expr> {
        if self.next().token != Token::DoubleColon {
            self.put_back();
            return Ok(Expr::Wildcard(WildcardKind::Any));
        }
        let lexeme = self.next();
        match lexeme.token {
            Token::Word(Keyword::Field) => Ok(Expr::Wildcard(WildcardKind::Field)),
            Token::Word(Keyword::Tag) => Ok(Expr::Wildcard(WildcardKind::Tag)),
            _ => Err(ParseError::unexpected(&lexeme, &["field", "tag"])),
        }
    }

    fn parse_reference(&mut self) -> Result<Expr> {
        let (name, cast) = self.parse_name_and_cast()?;
        Ok(Expr::VarRef { name, cast })
    }

    /// `name`, `a.b.name`, `name::type`.
    pub(super) fn parse_name_and_cast(&mut self) -> Result<(String, Option<DataType>)> {
        let name = self.parse_segments()?.join(".");
        if self.next().token != Token::DoubleColon {
            self.put_back();
            return Ok((name, None));
        }
        let lexeme = self.next();
        let cast = match lexeme.token {
            Token::Word(Keyword::Field) => DataType::AnyField,
            Token::Word(Keyword::Tag) => DataType::Tag,
            Token::Ident => match lexeme.text.to_ascii_lowercase().as_str() {
                "float" => DataType::Float,
                "integer" => DataType::Integer,
                "unsigned" => DataType::Unsigned,
                "string" => DataType::String,
                "boolean" => DataType::Boolean,
                _ => {
                    let expected = [
                        "float", "integer", "unsigned", "string", "boolean", "field", "tag",
                    ];
                    return Err(ParseError::unexpected(&lexeme, &expected));
                }
            },
            _ => {
                let expected = ["float", "integer", "string", "boolean", "field", "tag"];
                return Err(ParseError::unexpected(&lexeme, &expected));
            }
        };
        Ok((name, Some(cast)))
    }

    /// Parses the arguments of a call after its opening parenthesis.
    fn parse_call(&mut self, name: &str) -> Result<ExprWithDepth> {
        let mut args = Vec::new();
        let mut depth = 0;
        loop {
            if let Some(regex) = self.parse_regex()? {
                args.push(Expr::Regex(regex));
            } else {
                if args.is_empty() {
                    if self.next().token == Token::RightParen {
                        break;
                    }
                    self.put_back();
                }
                let arg = self.parse_expr_with_depth()?;
                depth = depth.max(arg.depth);
                args.push(arg.expr);
            }
            if self.accept_token(Token::Comma) {
                continue;
            }
            let lexeme = self.next();
            if lexeme.token != Token::RightParen {
                return Err(ParseError::unexpected(&lexeme, &[")"]));
            }
            break;
        }
        let name = name.to_lowercase();
        Ok(ExprWithDepth {
            expr: Expr::Call { name, args },
            depth: depth + 1,
        })
    }

    /// Parses a regular expression if one follows.
    pub(super) fn parse_regex(&mut self) -> Result<Option<String>> {
        if self.lexer.peek().is_some_and(source::is_whitespace) {
            self.skip_whitespace();
        }
        match self.lexer.peek() {
            Some('$') => {
                // A parameter may contain a regular expression.
                let token = self.next().token;
                self.put_back();
                if token != Token::Regex {
                    return Ok(None);
                }
            }
            // InfluxDB would try to parse a comment as a regular expression here.
            Some('/') if !self.lexer.at_block_comment() => {}
            _ => return Ok(None),
        }
        let lexeme = self.next_regex();
        match lexeme.token {
            Token::Regex => validate_regex(lexeme).map(Some),
            Token::BadEscape => Err(ParseError::with_position(
                lexeme.position,
                format!("bad escape: {}", lexeme.text),
            )),
            Token::BadRegex => Err(ParseError::with_position(
                lexeme.position,
                format!("bad regex: {}", lexeme.text),
            )),
            _ => Err(ParseError::unexpected(&lexeme, &["regex"])),
        }
    }
}

/// The operands and operators parsed so far, waiting for the next operand.
#[derive(Default)]
struct OperatorChain {
    /// The operands of comparisons and arithmetic, in ascending order of precedence.
    operand_stack: Vec<(ExprWithDepth, BinaryOp)>,
    conjuncts: Vec<ExprWithDepth>,
    disjuncts: Vec<ExprWithDepth>,
}

impl OperatorChain {
    fn push(&mut self, operand: ExprWithDepth, op: BinaryOp) {
        let folded = self.fold(operand, op.precedence());
        match op {
            BinaryOp::And => self.conjuncts.push(folded),
            BinaryOp::Or => {
                let conjunction = self.take_conjunction(folded);
                self.disjuncts.push(conjunction);
            }
            _ => self.operand_stack.push((folded, op)),
        }
    }

    fn finish(mut self, operand: ExprWithDepth) -> ExprWithDepth {
        let folded = self.fold(operand, 0);
        let conjunction = self.take_conjunction(folded);
        let mut disjuncts = self.disjuncts;
        disjuncts.push(conjunction);
        balance(BinaryOp::Or, disjuncts)
    }

    /// Joins all operands to the left of `operand` whose operators have at least the given precedence.
    fn fold(&mut self, mut operand: ExprWithDepth, precedence: u8) -> ExprWithDepth {
        while let Some((left, op)) = self
            .operand_stack
            .pop_if(|(_, op)| op.precedence() >= precedence)
        {
            operand = left.join(op, operand);
        }
        operand
    }

    fn take_conjunction(&mut self, last: ExprWithDepth) -> ExprWithDepth {
        let mut conjuncts = std::mem::take(&mut self.conjuncts);
        conjuncts.push(last);
        balance(BinaryOp::And, conjuncts)
    }

    /// The depth of the latest left operand, so that the parser can reject an overly deep chain early.
    fn current_depth(&self) -> ExprDepth {
        ExprDepth(
            self.operand_stack
                .last()
                .map_or(0, |(operand, _)| operand.depth),
        )
    }
}

struct ExprDepth(usize);

impl ExprDepth {
    fn check_limit(self, lexeme: &Lexeme) -> Result<()> {
        if self.0 <= MAX_EXPR_DEPTH {
            return Ok(());
        }
        let message = format!("expression is more than {MAX_EXPR_DEPTH} operators deep");
        Err(ParseError::with_position(lexeme.position, message))
    }
}

impl ExprWithDepth {
    fn check_depth(self, lexeme: &Lexeme) -> Result<ExprWithDepth> {
        ExprDepth(self.depth).check_limit(lexeme)?;
        Ok(self)
    }
}

/// Parenthesises a signed operand that the parser has turned into a product. `a / -b` is parsed as `a / (-1 * b)`,
/// which would change its meaning if it were printed without the parentheses.
fn parenthesise_product(operand: ExprWithDepth, op: BinaryOp) -> ExprWithDepth {
    if op.precedence() == BinaryOp::Mul.precedence() && matches!(operand.expr, Expr::Binary { .. })
    {
        operand.wrap(|expr| Expr::Paren(Box::new(expr)))
    } else {
        operand
    }
}

/// Builds the error for an unbound parameter. Parameters with a valid value have already been substituted.
fn unbound_parameter_error(lexeme: &Lexeme) -> ParseError {
    let name = lexeme.text.strip_prefix('$').unwrap_or(&lexeme.text);
    ParseError::without_position(if name.is_empty() {
        "empty bound parameter".to_string()
    } else {
        format!("missing parameter: {name}")
    })
}

fn negate_unsigned(value: u64) -> Result<Expr> {
    if value == i64::MIN.unsigned_abs() {
        return Ok(Expr::Integer(i64::MIN));
    }
    let message = format!("constant -{value} underflows int64");
    Err(ParseError::without_position(message))
}

fn parse_literal(lexeme: Lexeme) -> Result<Expr> {
    let position = lexeme.position;
    Ok(match lexeme.token {
        Token::String => Expr::String(lexeme.text),
        Token::True => Expr::Boolean(true),
        Token::False => Expr::Boolean(false),
        Token::Regex => Expr::Regex(validate_regex(lexeme)?),
        Token::Number => match lexeme.text.parse::<f64>() {
            Ok(value) if value.is_finite() => Expr::Number(value),
            _ => {
                return Err(ParseError::with_position(
                    position,
                    "unable to parse number",
                ));
            }
        },
        Token::Integer => match (lexeme.text.parse(), lexeme.text.parse()) {
            (Ok(value), _) => Expr::Integer(value),
            (_, Ok(value)) => Expr::Unsigned(value),
            _ => {
                return Err(ParseError::with_position(
                    position,
                    "unable to parse integer",
                ));
            }
        },
        Token::Duration => Expr::Duration(
            parse_duration(&lexeme.text)
                .map_err(|e| ParseError::without_position(e.to_string()))?,
        ),
        _ => {
            let expected = ["identifier", "string", "number", "bool"];
            return Err(ParseError::unexpected(&lexeme, &expected));
        }
    })
}

fn validate_regex(lexeme: Lexeme) -> Result<String> {
    match translate_regex(&lexeme.text) {
        Ok(_) => Ok(lexeme.text),
        Err(error) => Err(ParseError::with_position(
            lexeme.position,
            error.to_string(),
        )),
    }
}
