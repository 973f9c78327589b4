//! Finds the columns that a function reads of its row.
//!
//! The planner uses this to prove that a function ignores `_time` and `_value`, or reads only tags. The analysis is
//! conservative: any use of `r` other than `r.name` counts as reading every column.

use super::{Expr, Kind, Lambda, ParameterMode};
use crate::value::Name;

/// What a function does with its parameter `r`.
#[derive(Default)]
pub(crate) struct RowUses {
    /// Every `name` of `r.name`, with repetitions.
    pub members: Vec<Name>,
    /// Whether the row is also used as a whole, so that any column may be read.
    pub is_whole: bool,
}

/// A variable of one function.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Variable {
    Local(usize),
    Captured(usize),
}

impl Variable {
    fn named_by(expr: &Expr) -> Option<Self> {
        match expr.kind {
            Kind::Local(index) => Some(Self::Local(index)),
            Kind::Captured(index) => Some(Self::Captured(index)),
            _ => None,
        }
    }
}

impl Lambda {
    /// The uses of `r` anywhere in the body, also in the functions that are written there.
    pub fn row_uses(&self) -> RowUses {
        self.row_uses_with([&self.result])
    }

    /// Like [`Lambda::row_uses`], with only some parts of the result.
    pub fn row_uses_with<'e>(&'e self, parts: impl IntoIterator<Item = &'e Expr>) -> RowUses {
        let mut uses = RowUses::default();
        if let Some(row) = self.parameters.iter().position(|(name, _)| &**name == "r") {
            let statements = self.statements.iter().map(|statement| &statement.value);
            statements
                .chain(parts)
                .for_each(|expr| uses.add(expr, Variable::Local(row)));
        }
        uses
    }

    fn is_default(&self, capture: usize) -> bool {
        self.parameters
            .iter()
            .any(|(_, mode)| *mode == ParameterMode::Default(capture))
    }
}

impl RowUses {
    fn add_body(&mut self, lambda: &Lambda, row: Variable) {
        let statements = lambda.statements.iter().map(|statement| &statement.value);
        statements
            .chain([&lambda.result])
            .for_each(|expr| self.add(expr, row));
    }

    /// Adds the uses of `row` in an expression, and follows it into the functions that capture it.
    fn add(&mut self, expr: &Expr, row: Variable) {
        let is_row = |expr: &Expr| Variable::named_by(expr) == Some(row);
        crate::with_stack(|| match &expr.kind {
            _ if is_row(expr) => self.is_whole = true,
            Kind::Member { object, name } if is_row(object) => self.members.push(name.clone()),
            Kind::Function(inner) => {
                for (index, capture) in inner.captures.iter().enumerate() {
                    if !is_row(capture) {
                        self.add(capture, row);
                    } else if inner.is_default(index) {
                        self.is_whole = true;
                    } else {
                        self.add_body(inner, Variable::Captured(index));
                    }
                }
            }
            _ => expr
                .children()
                .into_iter()
                .for_each(|inner| self.add(inner, row)),
        });
    }
}
