//! Resolves the sources in a `FROM` clause to tables.

use influxql::ast::{Measurement, MeasurementName, Source as AstSource};
use storage::FieldSelection;

use super::{PlanSource, Planner, SourceTable};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::expression::TextPattern;
use crate::scan::TableName;
use crate::schema::{SchemaView, TableInfo};
use crate::shard::WEEK_NS;

impl Planner<'_> {
    pub(super) fn resolve_sources(
        &mut self,
        sources: &[AstSource],
        selection: FieldSelection<'_>,
    ) -> Result<Vec<PlanSource>, QueryError> {
        let mut out = Vec::new();
        for source in sources {
            if sources.len() > 1 {
                self.budget.check()?;
            }
            match source {
                AstSource::Subquery(inner) => {
                    out.push(PlanSource::Subquery(Box::new(
                        self.plan_select(inner, false)?,
                    )));
                }
                AstSource::Measurement(measurement) => {
                    for name in resolve_tables(measurement, self.schema, self.context)? {
                        self.schema.check_complete(&name)?;
                        if let Some(table) = self.resolve_table(name, selection)? {
                            self.budget.add_table(&table)?;
                            out.push(PlanSource::Table(table));
                        }
                    }
                }
            }
        }
        Ok(out)
    }

    /// `None` if the measurement does not exist.
    fn resolve_table(
        &self,
        name: TableName,
        selection: FieldSelection<'_>,
    ) -> Result<Option<SourceTable>, QueryError> {
        let Some(info) = self.schema.table(&name, selection) else {
            return Ok(None);
        };

        let fields = self
            .schema
            .fields_in(&name, self.time, selection, self.context)?;
        let policies = self.schema.policies(&name.database).unwrap_or_default();
        let policy = policies.iter().find(|policy| policy.name == name.policy);
        Ok(Some(SourceTable {
            shard_duration_ns: policy.map_or(WEEK_NS, |policy| policy.shard_duration_ns),
            name,
            info: TableInfo {
                fields,
                other_types: info.other_types,
                tag_keys: info.tag_keys,
            },
        }))
    }
}

/// The database and retention policy of a measurement.
///
/// # Errors
/// [`QueryError::DatabaseRequired`], [`QueryError::DatabaseNotFound`], [`QueryError::PolicyNotFound`].
pub fn resolve_policy(
    measurement: &Measurement,
    schema: &dyn SchemaView,
    context: &QueryContext,
) -> Result<(String, String), QueryError> {
    let non_empty = |name: &Option<String>| name.clone().filter(|name| !name.is_empty());
    let database = non_empty(&measurement.database).unwrap_or_else(|| context.database.clone());
    if database.is_empty() {
        return Err(QueryError::DatabaseRequired);
    }
    let policies = schema
        .policies(&database)
        .ok_or_else(|| QueryError::DatabaseNotFound(database.clone()))?;
    let requested_policy =
        non_empty(&measurement.retention_policy).or_else(|| non_empty(&context.policy));
    let policy = match requested_policy {
        Some(name) if policies.iter().any(|policy| policy.name == name) => name,
        Some(name) => return Err(QueryError::PolicyNotFound(name)),
        None => policies
            .iter()
            .find(|policy| policy.default)
            .map(|policy| policy.name.clone())
            .ok_or_else(|| {
                QueryError::Invalid(format!("default retention policy not set for: {database}"))
            })?,
    };
    Ok((database, policy))
}

/// The tables of a measurement; a pattern may match several.
pub(crate) fn resolve_tables(
    measurement: &Measurement,
    schema: &dyn SchemaView,
    context: &QueryContext,
) -> Result<Vec<TableName>, QueryError> {
    let (database, policy) = resolve_policy(measurement, schema, context)?;
    let names = match &measurement.name {
        MeasurementName::Name(name) => vec![name.clone()],
        MeasurementName::Regex(pattern) => {
            let pattern = TextPattern::new(pattern)?;
            let mut names = schema.measurements(&database, Some(&policy));
            names.retain(|name| pattern.is_match(name));
            names
        }
        MeasurementName::BackReference => {
            return Err(QueryError::Invalid(
                "error parsing query: :MEASUREMENT is only allowed in INTO".to_owned(),
            ));
        }
    };
    Ok(names
        .into_iter()
        .map(|measurement| TableName {
            database: database.clone(),
            policy: policy.clone(),
            measurement,
        })
        .collect())
}
