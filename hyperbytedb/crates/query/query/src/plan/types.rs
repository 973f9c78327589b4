//! The columns of a statement's sources, and their types.

use std::collections::{BTreeMap, BTreeSet};

use influxql::ast::{DataType, Expr};
use influxql::ensure_stack;

use super::{PlanSource, companion_args};
use crate::error::QueryError;
use crate::expression::column_type;
use crate::system_names::{MEASUREMENT_KEY, listing_statement};

/// The fields and tags of all sources of a statement.
pub(super) struct SourceColumns {
    /// If a field has several types, the type with the lowest [`precedence`] value is used.
    pub fields: BTreeMap<String, DataType>,
    pub tags: BTreeSet<String>,
    /// The extra columns of `top()` and `bottom()` in subqueries. As in InfluxDB, they can be referenced by name, but
    /// wildcards do not include them.
    companions: BTreeMap<String, DataType>,
}

/// Ranks the types of a field that has several. The type with the lowest rank is used.
fn precedence(data_type: DataType) -> u8 {
    match data_type {
        DataType::Float => 0,
        DataType::Integer => 1,
        DataType::Unsigned => 2,
        DataType::String => 3,
        DataType::Boolean => 4,
        DataType::AnyField => 5,
        DataType::Tag => 6,
    }
}

impl SourceColumns {
    pub(super) fn from_sources(sources: &[PlanSource]) -> SourceColumns {
        let mut columns = SourceColumns {
            fields: BTreeMap::new(),
            tags: BTreeSet::new(),
            companions: BTreeMap::new(),
        };
        for source in sources {
            match source {
                PlanSource::Table(table) => {
                    for (name, field_type) in &table.info.fields {
                        columns.add(name, column_type(*field_type));
                    }
                    columns.tags.extend(table.info.tag_keys.iter().cloned());
                }
                PlanSource::Subquery(inner) => {
                    for item in &inner.fields {
                        if let Some(data_type) = item.data_type {
                            columns.add(&item.name, data_type);
                        }
                        for companion in companion_args(&item.expr) {
                            if let Expr::VarRef {
                                name,
                                cast: Some(data_type),
                            } = companion
                            {
                                columns.companions.insert(name.clone(), *data_type);
                            }
                        }
                    }
                    columns.tags.extend(inner.dimensions.iter().cloned());
                }
            }
        }
        columns
    }

    fn add(&mut self, name: &str, data_type: DataType) {
        let existing = self.fields.get(name).copied();
        if existing.is_none_or(|existing| precedence(data_type) < precedence(existing)) {
            self.fields.insert(name.to_owned(), data_type);
        }
    }

    /// Resolves the type of a name. Fields shadow the extra columns of `top()` and `bottom()`, which shadow tags.
    fn data_type(&self, name: &str) -> Option<DataType> {
        let companion = || self.companions.get(name);
        let column_type = self.fields.get(name).or_else(companion).copied();
        let tag = || self.tags.contains(name).then_some(DataType::Tag);
        column_type.or_else(tag)
    }

    /// Refuses a system name such as `_tagKey` that is no column of a source. InfluxDB would read it from its index, so
    /// treating it as a missing column would give a wrong result. In a condition, `_name` is supported.
    pub(super) fn check_system_names(
        &self,
        expr: &Expr,
        is_condition: bool,
    ) -> Result<(), QueryError> {
        let mut result = Ok(());
        expr.walk(&mut |part| {
            if let Expr::VarRef { name, .. } = part
                && let Some(statement) = listing_statement(name)
                && !(is_condition && name == MEASUREMENT_KEY)
                && self.data_type(name).is_none()
            {
                result = Err(QueryError::Invalid(format!(
                    "SELECT cannot read the system column {name}; use {statement}"
                )));
            }
        });
        result
    }

    /// Sets the type of each reference that has no explicit cast.
    pub(super) fn resolve(&self, expr: &mut Expr) {
        match expr {
            Expr::VarRef { name, cast } => match (*cast, self.data_type(name)) {
                (None, resolved) => *cast = resolved,
                (Some(DataType::AnyField), Some(DataType::Tag)) => {}
                (Some(DataType::AnyField), resolved) => *cast = resolved,
                _ => {}
            },
            Expr::Call { args, .. } => {
                ensure_stack(|| args.iter_mut().for_each(|arg| self.resolve(arg)));
            }
            Expr::Binary { lhs, rhs, .. } => ensure_stack(|| {
                self.resolve(lhs);
                self.resolve(rhs);
            }),
            Expr::Paren(inner) => ensure_stack(|| self.resolve(inner)),
            _ => {}
        }
    }
}
