//! Expressions over columns, evaluated a whole column at a time by the rules of InfluxQL: integers and floats mix, a
//! division by zero yields 0, and values that cannot be compared are not equal. Unlike in InfluxDB, integers never wrap
//! around.

mod binary;
pub mod column;
mod integer;
pub(crate) mod math;
mod pattern;
mod types;
pub mod value;

use arrow_array::{Array, ArrayRef, BooleanArray};
use arrow_buffer::BooleanBuffer;
use influxql::ast::{BinaryOp, DataType, Expr};
use influxql::ensure_stack;

use self::column::Column;
use self::math::MathFunction;
use self::value::Value;
use crate::error::QueryError;
use crate::scan::{Comparison, FieldComparison, Number};
use crate::scan_budget::ScanBudget;
use binary::evaluate_binary;
pub use pattern::{TextPattern, compile as compile_regex};
pub(crate) use types::{call_type, column_type, expression_type, type_name};

/// The names of the calls that [`integer_cast`] builds. Statements cannot call them.
const INTEGER_CAST: &str = "to_integer";
const UNSIGNED_CAST: &str = "to_unsigned";

/// Converts a number to a signed or unsigned integer. The cast of a reference cannot express this in a scan's filter,
/// where it names the type to read.
pub(crate) fn integer_cast(number: Expr, to: DataType) -> Expr {
    let name = match to {
        DataType::Unsigned => UNSIGNED_CAST,
        _ => INTEGER_CAST,
    };
    Expr::Call {
        name: name.to_owned(),
        args: vec![number],
    }
}

/// Returns which of a field's `values` meet a comparison.
pub(crate) fn compare_with_number(
    values: &ArrayRef,
    comparison: &FieldComparison,
) -> BooleanBuffer {
    let op = match comparison.operator {
        Comparison::Equal => BinaryOp::Eq,
        Comparison::NotEqual => BinaryOp::NotEq,
        Comparison::Less => BinaryOp::Lt,
        Comparison::LessOrEqual => BinaryOp::LtEq,
        Comparison::Greater => BinaryOp::Gt,
        Comparison::GreaterOrEqual => BinaryOp::GtEq,
    };
    let number = Operand::Scalar(match comparison.number {
        Number::Float(value) => Value::Float(value),
        Number::Integer(value) => Value::Integer(value),
        Number::Unsigned(value) => Value::Unsigned(value),
    });
    let len = values.len();
    let column = Operand::Column(Column::from_array(values).unwrap_or(Column::Null(len)));
    let mut evaluation = Evaluation::new(len, IntegerResults::Always);
    match evaluate_binary(op, &column, &number, false, &mut evaluation) {
        Operand::Column(Column::Boolean(mask)) => mask.into_parts().0,
        _ => BooleanBuffer::new_unset(len),
    }
}

/// An expression whose references are indices into a row of columns.
#[derive(Debug)]
pub struct Expression {
    node: ExprNode,
    integers: IntegerResults,
}

/// When arithmetic on integers gives an integer, and not a float.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum IntegerResults {
    /// As in a condition.
    Always,
    /// As in a select list, where the quotient of two integers is a float, unless either comes from unsigned values.
    ExceptQuotients,
    /// For the rows of a condition that overflow.
    Never,
}

/// The state of one evaluation of an expression.
struct Evaluation {
    /// The number of rows.
    len: usize,
    integers: IntegerResults,
    overflow: Option<Overflow>,
}

/// The rows in which an integer has not fit its type, and has become null.
struct Overflow {
    first_operation: &'static str,
    rows: BooleanBuffer,
}

impl Evaluation {
    fn new(len: usize, integers: IntegerResults) -> Self {
        Self {
            len,
            integers,
            overflow: None,
        }
    }

    fn add_overflow(&mut self, operation: &'static str, rows: BooleanBuffer) {
        if let Some(overflow) = &mut self.overflow {
            overflow.rows = &overflow.rows | &rows;
        } else if rows.count_set_bits() > 0 {
            self.overflow = Some(Overflow {
                first_operation: operation,
                rows,
            });
        }
    }
}

#[derive(Debug)]
enum ExprNode {
    Column(usize),
    Literal(Value),
    Regex(TextPattern),
    Math(MathFunction, Vec<ExprNode>),
    Cast(DataType, Box<ExprNode>),
    Binary {
        op: BinaryOp,
        /// The left and right operands.
        operands: Box<(ExprNode, ExprNode)>,
        /// Whether an operand comes from unsigned values, even if it is signed. Only set in a select list.
        is_from_unsigned: bool,
    },
}

impl Drop for ExprNode {
    /// Drops the nodes iteratively, because a long expression can nest deeply enough to overflow the stack.
    fn drop(&mut self) {
        let mut children = Vec::new();
        self.take_children(&mut children);
        while let Some(mut child) = children.pop() {
            child.take_children(&mut children);
        }
    }
}

/// An operand: a column or a constant.
#[derive(Debug, Clone)]
pub(super) enum Operand {
    Column(Column),
    Scalar(Value),
}

impl Operand {
    pub(super) fn into_column(self, len: usize) -> Column {
        match self {
            Operand::Column(column) => column,
            Operand::Scalar(value) => Column::repeated(&value, len),
        }
    }
}

/// Returns the index of a referenced column; `None` means that the column is null in every row.
pub type ColumnLookup<'a> = dyn FnMut(&str, Option<DataType>) -> Option<usize> + 'a;

impl Expression {
    /// Compiles an item of a select list. `from_unsigned` tells for each column whether it comes from unsigned values.
    ///
    /// # Errors
    /// [`QueryError::Invalid`] for an expression that cannot be computed per row: wildcards, aggregates that were not
    /// replaced, invalid regular expressions.
    pub fn compile_select(
        expr: &Expr,
        from_unsigned: &[bool],
        lookup: &mut ColumnLookup<'_>,
    ) -> Result<Expression, QueryError> {
        let mut node = ExprNode::build(expr, lookup)?;
        node.mark_unsigned(from_unsigned);
        Ok(Expression {
            node,
            integers: IntegerResults::ExceptQuotients,
        })
    }

    /// Compiles a condition.
    ///
    /// # Errors
    /// As [`Expression::compile_select`].
    pub fn compile_condition(
        expr: &Expr,
        lookup: &mut ColumnLookup<'_>,
    ) -> Result<Expression, QueryError> {
        Ok(Expression {
            node: ExprNode::build(expr, lookup)?,
            integers: IntegerResults::Always,
        })
    }

    /// Computes the column for `len` rows.
    ///
    /// # Errors
    /// When an integer does not fit its type; see [`ScanBudget::report_overflow`].
    pub fn evaluate(
        &self,
        columns: &[Column],
        len: usize,
        budget: &ScanBudget,
    ) -> Result<Column, QueryError> {
        let mut evaluation = Evaluation::new(len, self.integers);
        let result = self.node.evaluate(columns, &mut evaluation);
        if let Some(overflow) = evaluation.overflow {
            budget.report_overflow(QueryError::IntegerOverflow(overflow.first_operation))?;
        }
        Ok(result.into_column(len))
    }

    /// Computes a mask without nulls; it is true where the value is true.
    ///
    /// A row in which an integer overflows is tested with floats. An error would depend on how the points are stored,
    /// because readers also test rows that another part of the condition excludes.
    #[must_use]
    pub fn evaluate_mask(&self, columns: &[Column], len: usize) -> BooleanArray {
        let mut evaluation = Evaluation::new(len, self.integers);
        let mut mask = self.true_rows(columns, &mut evaluation);
        if let Some(Overflow { rows, .. }) = evaluation.overflow {
            let by_floats =
                self.true_rows(columns, &mut Evaluation::new(len, IntegerResults::Never));
            mask = &(&mask & &!&rows) | &(&by_floats & &rows);
        }
        BooleanArray::new(mask, None)
    }

    fn true_rows(&self, columns: &[Column], evaluation: &mut Evaluation) -> BooleanBuffer {
        let result = self.node.evaluate(columns, evaluation);
        binary::boolean_masks(&result, evaluation.len).0
    }
}

impl ExprNode {
    fn take_children(&mut self, children: &mut Vec<ExprNode>) {
        let mut take =
            |child: &mut ExprNode| children.push(std::mem::replace(child, ExprNode::Column(0)));
        match self {
            ExprNode::Math(_, args) => args.iter_mut().for_each(take),
            ExprNode::Cast(_, number) => take(number),
            ExprNode::Binary { operands, .. } => {
                take(&mut operands.0);
                take(&mut operands.1);
            }
            ExprNode::Column(_) | ExprNode::Literal(_) | ExprNode::Regex(_) => {}
        }
    }

    /// Marks the operators that depend on one of the marked `columns`. Returns true if this node does.
    fn mark_unsigned(&mut self, columns: &[bool]) -> bool {
        let mark = |child: &mut ExprNode| ensure_stack(|| child.mark_unsigned(columns));
        match self {
            ExprNode::Column(index) => columns[*index],
            ExprNode::Math(_, args) => args.iter_mut().fold(false, |any, arg| any | mark(arg)),
            ExprNode::Binary {
                operands,
                is_from_unsigned,
                ..
            } => {
                *is_from_unsigned = mark(&mut operands.0) | mark(&mut operands.1);
                *is_from_unsigned
            }
            ExprNode::Literal(_) | ExprNode::Regex(_) | ExprNode::Cast(..) => false,
        }
    }

    fn build(expr: &Expr, lookup: &mut ColumnLookup<'_>) -> Result<ExprNode, QueryError> {
        Ok(match expr {
            Expr::VarRef { name, cast } => match lookup(name, *cast) {
                Some(index) => ExprNode::Column(index),
                None => ExprNode::Literal(Value::Null),
            },
            Expr::Number(v) => ExprNode::Literal(Value::Float(*v)),
            Expr::Integer(v) | Expr::Duration(v) => ExprNode::Literal(Value::Integer(*v)),
            Expr::Unsigned(v) => ExprNode::Literal(Value::Unsigned(*v)),
            Expr::String(v) => ExprNode::Literal(Value::String(v.clone())),
            Expr::Boolean(v) => ExprNode::Literal(Value::Boolean(*v)),
            Expr::Regex(pattern) => ExprNode::Regex(TextPattern::new(pattern)?),
            Expr::Paren(inner) => ensure_stack(|| ExprNode::build(inner, lookup))?,
            Expr::Binary { op, lhs, rhs } => ExprNode::Binary {
                op: *op,
                operands: Box::new((
                    ensure_stack(|| ExprNode::build(lhs, lookup))?,
                    ensure_stack(|| ExprNode::build(rhs, lookup))?,
                )),
                is_from_unsigned: false,
            },
            Expr::Call { name, args }
                if let (INTEGER_CAST | UNSIGNED_CAST, [number]) = (name.as_str(), &args[..]) =>
            {
                let to = match name.as_str() {
                    UNSIGNED_CAST => DataType::Unsigned,
                    _ => DataType::Integer,
                };
                let number = ensure_stack(|| ExprNode::build(number, lookup))?;
                ExprNode::Cast(to, Box::new(number))
            }
            Expr::Call { name, args } => {
                let function = MathFunction::from_name(name)
                    .ok_or_else(|| QueryError::Invalid(format!("undefined function {name}()")))?;
                let args = args
                    .iter()
                    .map(|arg| ensure_stack(|| ExprNode::build(arg, lookup)))
                    .collect::<Result<_, _>>()?;
                ExprNode::Math(function, args)
            }
            Expr::Distinct(_) | Expr::Wildcard(_) | Expr::BoundParameter(_) | Expr::Months(_) => {
                return Err(QueryError::Invalid("invalid expression".to_owned()));
            }
        })
    }

    fn evaluate(&self, columns: &[Column], evaluation: &mut Evaluation) -> Operand {
        let len = evaluation.len;
        match self {
            ExprNode::Column(index) => match columns.get(*index) {
                Some(column) => Operand::Column(column.clone()),
                None => Operand::Scalar(Value::Null),
            },
            ExprNode::Literal(value) => Operand::Scalar(value.clone()),
            // A pattern is only valid on the right side of =~ and !~; see below.
            ExprNode::Regex(_) => Operand::Scalar(Value::Null),
            ExprNode::Math(function, args) => {
                let args: Vec<Operand> = args
                    .iter()
                    .map(|arg| ensure_stack(|| arg.evaluate(columns, evaluation)))
                    .collect();
                function.evaluate(&args, evaluation)
            }
            ExprNode::Cast(to, number) => {
                let number = ensure_stack(|| number.evaluate(columns, evaluation));
                Operand::Column(number.into_column(len).cast(*to))
            }
            ExprNode::Binary {
                op,
                operands,
                is_from_unsigned,
            } => {
                let (lhs, rhs) = &**operands;
                let left = ensure_stack(|| lhs.evaluate(columns, evaluation));
                if let ExprNode::Regex(pattern) = rhs {
                    return binary::evaluate_regex(*op, &left, pattern, len);
                }
                let right = ensure_stack(|| rhs.evaluate(columns, evaluation));
                evaluate_binary(*op, &left, &right, *is_from_unsigned, evaluation)
            }
        }
    }
}
