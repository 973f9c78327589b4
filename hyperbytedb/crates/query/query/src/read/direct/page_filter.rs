//! Skips the pages of a file in which no row can match a condition, judging by their lowest and highest values.
//!
//! Only comparisons of a numeric field with a number are used, joined by `AND` and `OR`. The remaining rows are still
//! checked against the whole condition, so keeping too many pages only costs time. Two rules of `FieldComparison` make
//! skipping safe: a comparison with null is false, and numbers are compared as floats if either side is a float, and
//! exactly otherwise. Converting integers to floats preserves their order, so bounds remain bounds.

use points::FieldType;
use storage::{ColumnId, FilePart, PageBounds, ReadView, StorageError};

use crate::read::layout::ColumnLayout;
use crate::scan::{Comparison, Condition, FieldComparison, Number};

/// A condition on the bounds of pages. It may accept rows that the query's condition rejects, but never the reverse.
pub enum PageFilter {
    Compare(ColumnId, BoundsTest),
    All(Vec<PageFilter>),
    Any(Vec<PageFilter>),
}

/// A comparison with a column on the left and a constant on the right.
#[derive(Debug, Clone, Copy)]
pub struct BoundsTest {
    op: Comparison,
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
    pub fn new(condition: &Condition, layout: &ColumnLayout) -> Option<Self> {
        let child = |child| Self::new(child, layout);
        match condition {
            Condition::Tags(_) | Condition::Computed(_) => None,
            Condition::Field(comparison) => Self::comparison(comparison, layout),
            Condition::All(parts) => {
                let filters: Vec<Self> = parts.iter().filter_map(child).collect();
                (!filters.is_empty()).then_some(Self::All(filters))
            }
            Condition::Any(parts) => parts
                .iter()
                .map(child)
                .collect::<Option<_>>()
                .map(Self::Any),
        }
    }

    fn comparison(comparison: &FieldComparison, layout: &ColumnLayout) -> Option<Self> {
        let field = &comparison.field;
        let constant = match comparison.number {
            Number::Float(value) => Constant::Float(value),
            Number::Integer(value) => Constant::Integer(i128::from(value)),
            Number::Unsigned(value) => Constant::Integer(i128::from(value)),
        };
        let constant = match field.field_type {
            FieldType::Float => Constant::Float(constant.to_float()),
            FieldType::Integer | FieldType::Unsigned => constant,
            FieldType::String | FieldType::Boolean => return None,
        };
        // A row takes its value from any one of the field's columns.
        let columns = &layout.fields[layout.field_index(&field.name, field.field_type)?].columns;
        let op = comparison.operator;
        let test = BoundsTest { op, constant };
        let filters = columns.iter().map(|id| Self::Compare(*id, test));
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

impl Constant {
    fn to_float(self) -> f64 {
        match self {
            Self::Float(value) => value,
            Self::Integer(value) => value as f64,
        }
    }
}

impl BoundsTest {
    /// Returns false if no value in a page with these bounds can match.
    fn may_match(self, bounds: PageBounds) -> bool {
        match (bounds, self.constant) {
            // NaN differs from every number, and the bounds do not say whether the page has one.
            (PageBounds::Float(..), _) if self.op == Comparison::NotEqual => true,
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
fn may_hold<T: PartialOrd + Copy>(op: Comparison, (low, high): (T, T), value: T) -> bool {
    match op {
        Comparison::Equal => low <= value && value <= high,
        Comparison::NotEqual => low != value || high != value,
        Comparison::Less => low < value,
        Comparison::LessOrEqual => low <= value,
        Comparison::Greater => high > value,
        Comparison::GreaterOrEqual => high >= value,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn float_page_is_kept_for_inequality_because_it_may_hold_nan() {
        let differs = BoundsTest {
            op: Comparison::NotEqual,
            constant: Constant::Float(1.0),
        };
        assert!(differs.may_match(PageBounds::Float(1.0, 1.0)));
        assert!(!differs.may_match(PageBounds::Integer(1, 1)));
    }

    #[test]
    fn large_integers_are_rounded_only_when_compared_with_a_float() {
        let odd = (1_i128 << 53) + 1;
        let equals = |constant| BoundsTest {
            op: Comparison::Equal,
            constant,
        };
        let page = PageBounds::Integer(odd, odd);
        assert!(equals(Constant::Float((odd - 1) as f64)).may_match(page));
        assert!(!equals(Constant::Integer(odd - 1)).may_match(page));
    }
}
