//! Keeps a delete within the policy that the parameter `rp` names.
//!
//! InfluxDB ignores `rp` for deletes, so a client that works in one policy would also empty the archive beside it. Such a
//! delete is refused instead of being narrowed silently, because its sender may have meant all policies.

use std::collections::BTreeSet;

use influxql::ast::Source;
use influxql::quote_ident;
use query::context::QueryContext;
use query::error::QueryError;
use storage::{
    Engine, MeasurementScope, PointOrder, Schema, SeriesFilter, SeriesPredicate, Table, TimeSpan,
};

use super::{PlannedDelete, check_node_is_complete, tables_in_scopes};

/// The memory for the search of a single point.
const SEARCH_MEMORY_BYTES: usize = 16 << 20;

/// The policies that the parameter `rp` or the statement names.
pub(super) struct NamedPolicies<'a> {
    request_policy: &'a str,
    /// The real names of the database and the policy.
    buckets: BTreeSet<(String, String)>,
}

impl<'a> NamedPolicies<'a> {
    /// Returns `None` if the request has no `rp`, or each source names its own policy.
    pub(super) fn find(
        sources: &[Source],
        context: &'a QueryContext,
        schema: &Schema,
    ) -> Option<Self> {
        let request_policy = context.policy.as_deref()?;
        let in_sources: Vec<&str> = sources
            .iter()
            .filter_map(|source| match source {
                Source::Measurement(measurement) => measurement.retention_policy.as_deref(),
                Source::Subquery(_) => None,
            })
            .collect();
        if !sources.is_empty() && in_sources.len() == sources.len() {
            return None;
        }

        let buckets = in_sources
            .into_iter()
            .chain([request_policy])
            .filter_map(|policy| schema.resolve_names(&context.database, Some(policy)))
            .map(|bucket| (bucket.database.name.clone(), bucket.policy.name.clone()))
            .collect();
        Some(Self {
            request_policy,
            buckets,
        })
    }

    /// The parts of a delete that lie in the named policies. The rest has no points here, but another member may have some.
    ///
    /// # Errors
    /// When the delete would remove a point of another policy.
    pub(super) fn confine(
        &self,
        delete: PlannedDelete,
        engine: &Engine,
    ) -> Result<Vec<PlannedDelete>, QueryError> {
        let (named, others) = self.split_policies(&delete, engine);
        if others.is_empty() {
            return Ok(vec![delete]);
        }
        self.check_no_points(&others, &delete, engine)?;

        let in_policy = |policy| PlannedDelete {
            policy: Some(policy),
            ..delete.clone()
        };
        Ok(named.into_iter().map(in_policy).collect())
    }

    /// The policies that a delete reaches: the named ones, and the others.
    fn split_policies(
        &self,
        delete: &PlannedDelete,
        engine: &Engine,
    ) -> (Vec<String>, Vec<String>) {
        let database = &delete.database;
        engine.with_schema(|schema| {
            schema
                .databases
                .get(database)
                .into_iter()
                .flat_map(|database| &database.policies)
                .map(|policy| policy.name.clone())
                .filter(|name| delete.policy.as_ref().is_none_or(|only| only == name))
                .partition(|name| self.buckets.contains(&(database.clone(), name.clone())))
        })
    }

    fn check_no_points(
        &self,
        policies: &[String],
        delete: &PlannedDelete,
        engine: &Engine,
    ) -> Result<(), QueryError> {
        let filter = delete.series.filter()?;
        for policy in policies {
            let scope = (Some(policy.clone()), delete.measurements.clone());
            for table in tables_in_scopes(&[scope], engine, &delete.database)? {
                if has_points(&table, &filter, delete.time, engine)? {
                    return Err(self.refusal(&table.name().measurement));
                }
            }
        }
        Ok(())
    }

    /// It does not name the other policy, which the user may have no right to see.
    fn refusal(&self, measurement: &str) -> QueryError {
        let policy = self.request_policy;
        QueryError::Invalid(format!(
            "the request names the retention policy {policy:?}, but this would also remove points of another one, so \
             nothing was removed: name the policy in the statement, as in `DELETE FROM {}.{}` with your condition, or \
             leave out the parameter rp to reach all policies",
            quote_ident(policy),
            quote_ident(measurement)
        ))
    }
}

/// Checks a `DROP MEASUREMENT`, which always reaches all policies.
///
/// # Errors
/// When the request names a policy, and another one has points of the measurement or this node cannot tell.
pub(in crate::statements) fn check_measurement_drop(
    measurement: &str,
    engine: &Engine,
    context: &QueryContext,
) -> Result<(), QueryError> {
    let Some(named) = engine.with_schema(|schema| NamedPolicies::find(&[], context, schema)) else {
        return Ok(());
    };
    let delete = PlannedDelete {
        database: context.database.clone(),
        policy: None,
        measurements: MeasurementScope::One(measurement.to_string()),
        series: SeriesPredicate::All,
        time: TimeSpan::ALL,
    };

    let (_, others) = named.split_policies(&delete, engine);
    if !others.is_empty() {
        check_node_is_complete(engine).map_err(|cause| {
            QueryError::Unavailable(format!(
                "only a complete node can tell whether other retention policies have this measurement: use one ({cause})"
            ))
        })?;
    }
    named.check_no_points(&others, &delete, engine)
}

fn has_points(
    table: &Table,
    series: &SeriesFilter,
    time: TimeSpan,
    engine: &Engine,
) -> Result<bool, QueryError> {
    let Some(snapshot) = engine.table_snapshot(&table.name(), time)? else {
        return Ok(false);
    };

    let mut is_found = false;
    snapshot.visit_points(
        Some(series),
        PointOrder::BySeries,
        SEARCH_MEMORY_BYTES,
        &mut |points| {
            is_found |= points.rows() > 0;
            !is_found
        },
    )?;
    Ok(is_found)
}
