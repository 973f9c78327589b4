//! Skips the pages of a file in which no row can match a condition, judging by their lowest and highest values.
//!
//! Only comparisons of a numeric field with a number are used, joined by `AND` and `OR`. The remaining rows are still
//! checked against the whole condition, so keeping too many pages only costs time. Two rules of `expression` make
//! skipping safe: a comparison with null is false, and numbers are compared as floats if either side is a float, and
//! exactly otherwise. Converting integers to floats preserves their order, so bounds remain bounds.

use influxql::ast::{BinaryOp, Expr};
use points::FieldType;
use storage::{ColumnId, FilePart, PageBounds, ReadView, StorageError};

use crate::read::layout::{ColumnLayout, field_type};

/// Parts of a condition that are nested more deeply than this are not used to skip pages.
const MAX_DEPTH: usize = 200;

/// A condition on the bounds of pages. It may accept rows that the query's condition rejects, but never the reverse.
pub enum PageFilter {
    Compare(ColumnId, Comparison),
    All(Vec<PageFilter>),
    Any(Vec<PageFilter>),
}

/// A comparison with a column on the left and a constant on the right.
#[derive(Debug, Clone, Copy)]
pub struct Comparison {
    op: BinaryOp,
    constant: Constant,
}

/// A constant, in the type in which it is compared.
#[derive(Debug, Clone, Copy)]
enum Constant {
    Float(f64),
    Integer(i128),
}

impl PageFilter {
    /// Returns `None` if the condition allows no page to be skipped.
    pub fn new(condition: &Expr, layout: &ColumnLayout) -> Option<Self> {
        Self::within_depth(condition, layout, MAX_DEPTH)
    }

    fn within_depth(condition: &Expr, layout: &ColumnLayout, max_depth: usize) -> Option<Self> {
        let child = |child: &Expr| Self::within_depth(child, layout, max_depth.checked_sub(1)?);
        match condition {
            Expr::Paren(inner) => child(inner),
            Expr::Binary { op, lhs, rhs } => match op {
                BinaryOp::And => match (child(lhs), child(rhs)) {
                    (Some(left), Some(right)) => Some(Self::All(vec![left, right])),
                    (left, right) => left.or(right),
                },
                BinaryOp::Or => Some(Self::Any(vec![child(lhs)?, child(rhs)?])),
                _ => {
                    let mirrored = mirror(*op)?;
                    Self::comparison(lhs, *op, rhs, layout)
                        .or_else(|| Self::comparison(rhs, mirrored, lhs, layout))
                }
            },
            _ => None,
        }
    }

    fn comparison(
        field: &Expr,
        op: BinaryOp,
        number: &Expr,
        layout: &ColumnLayout,
    ) -> Option<Self> {
        let Expr::VarRef { name, cast } = field else {
            return None;
        };
        let field_type = field_type((*cast)?, name).ok()?;
        let constant = match number {
            Expr::Number(value) => Constant::Float(*value),
            Expr::Integer(value) => Constant::Integer(i128::from(*value)),
            Expr::Unsigned(value) => Constant::Integer(i128::from(*value)),
            _ => return None,
        };
        let constant = match field_type {
            FieldType::Float => Constant::Float(constant.to_float()),
            FieldType::Integer | FieldType::Unsigned => constant,
            FieldType::String | FieldType::Boolean => return None,
        };
        // A row takes its value from any one of the field's columns.
        let columns = &layout.fields[layout.field_index(name, field_type)?].columns;
        let comparison = Comparison { op, constant };
        let filters = columns.iter().map(|id| Self::Compare(*id, comparison));
        Some(Self::Any(filters.collect()))
    }

    /// Returns the rows of a part that may match.
    ///
    /// # Errors
    /// When the file is missing or corrupt.
    pub fn apply(&self, part: &FilePart, view: &ReadView) -> Result<FilePart, StorageError> {
        match self {
            Self::Compare(column, comparison) => {
                view.retain_pages(part, *column, &|bounds| comparison.may_match(bounds))
            }
            Self::All(filters) => {
                let mut part = part.clone();
                for filter in filters {
                    part = filter.apply(&part, view)?;
                }
                Ok(part)
            }
            Self::Any(filters) => {
                let mut matches = Vec::with_capacity(filters.len());
                for filter in filters {
                    let matching = filter.apply(part, view)?;
                    if matching.rows == part.rows {
                        return Ok(matching);
                    }
                    matches.push(matching);
                }
                Ok(part.within_any(&matches))
            }
        }
    }
}

/// The operator that gives the same result with swapped operands; `None` unless `op` is a comparison.
fn mirror(op: BinaryOp) -> Option<BinaryOp> {
    match op {
        BinaryOp::Eq | BinaryOp::NotEq => Some(op),
        BinaryOp::Lt => Some(BinaryOp::Gt),
        BinaryOp::LtEq => Some(BinaryOp::GtEq),
        BinaryOp::Gt => Some(BinaryOp::Lt),
        BinaryOp::GtEq => Some(BinaryOp::LtEq),
        _ => None,
    }
}

impl Constant {
    fn to_float(self) -> f64 {
        match self {
            Self::Float(value) => value,
            Self::Integer(value) => value as f64,
        }
    }
}

impl Comparison {
    /// Returns false if no value in a page with these bounds can match.
    fn may_match(self, bounds: PageBounds) -> bool {
        match (bounds, self.constant) {
            // NaN differs from every number, and the bounds do not say whether the page has one.
            (PageBounds::Float(..), _) if self.op == BinaryOp::NotEq => true,
            (PageBounds::Float(low, high), constant) => {
                may_hold(self.op, (low, high), constant.to_float())
            }
            (PageBounds::Integer(low, high), Constant::Float(value)) => {
                may_hold(self.op, (low as f64, high as f64), value)
            }
            (PageBounds::Integer(low, high), Constant::Integer(value)) => {
                may_hold(self.op, (low, high), value)
            }
        }
    }
}

/// Returns true if `x op value` holds for some `x` between the bounds.
fn may_hold<T: PartialOrd + Copy>(op: BinaryOp, (low, high): (T, T), value: T) -> bool {
    match op {
        BinaryOp::Eq => low <= value && value <= high,
        BinaryOp::NotEq => low != value || high != value,
        BinaryOp::Lt => low < value,
        BinaryOp::LtEq => low <= value,
        BinaryOp::Gt => high > value,
        BinaryOp::GtEq => high >= value,
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn float_page_is_kept_for_inequality_because_it_may_hold_nan() {
        let differs = Comparison {
            op: BinaryOp::NotEq,
            constant: Constant::Float(1.0),
        };
        assert!(differs.may_match(PageBounds::Float(1.0, 1.0)));
        assert!(!differs.may_match(PageBounds::Integer(1, 1)));
    }

    #[test]
    fn large_integers_are_rounded_only_when_compared_with_a_float() {
        let odd = (1_i128 << 53) + 1;
        let equals = |constant| Comparison {
            op: BinaryOp::Eq,
            constant,
        };
        let page = PageBounds::Integer(odd, odd);
        assert!(equals(Constant::Float((odd - 1) as f64)).may_match(page));
        assert!(!equals(Constant::Integer(odd - 1)).may_match(page));
    }
}
