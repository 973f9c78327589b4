//! Keeps a delete within the policy that the parameter `rp` names.
//!
//! InfluxDB ignores `rp` for deletes, so a client that works in one policy would also empty the archive beside it. Such a
//! delete is refused instead of being narrowed silently, because its sender may have meant all policies.

use influxql::quote_ident;
use query::context::QueryContext;
use query::error::QueryError;
use storage::{
    Engine, MeasurementScope, PointOrder, Schema, SeriesFilter, SeriesPredicate, Table, TimeSpan,
};

use super::{DeleteScope, PlannedDelete, check_node_is_complete, tables_in_scopes};

/// The memory for the search of a single point.
const SEARCH_MEMORY_BYTES: usize = 16 << 20;

/// The policies that the parameter `rp` or the statement names.
pub(super) struct NamedPolicies<'a> {
    request_policy: &'a str,
    named: Vec<NamedPolicy>,
}

/// The real names of a database and one of its policies.
struct NamedPolicy {
    database: String,
    policy: String,
    /// The measurements for which a source names the policy; `None` for that of `rp`.
    measurements: Option<MeasurementScope>,
}

impl<'a> NamedPolicies<'a> {
    /// Returns `None` if the request has no `rp`, or each of the statement's `scopes` names its own policy.
    pub(super) fn find(
        scopes: &[DeleteScope],
        context: &'a QueryContext,
        schema: &Schema,
    ) -> Option<Self> {
        let request_policy = context.policy.as_deref()?;
        if scopes.iter().all(|(policy, _)| policy.is_some()) {
            return None;
        }

        let named = scopes
            .iter()
            .filter_map(|(policy, measurements)| {
                Some((policy.as_deref()?, Some(measurements.clone())))
            })
            .chain([(request_policy, None)])
            .filter_map(|(policy, measurements)| {
                let bucket = schema.resolve_names(&context.database, Some(policy))?;
                Some(NamedPolicy {
                    database: bucket.database.name.clone(),
                    policy: bucket.policy.name.clone(),
                    measurements,
                })
            })
            .collect();
        Some(Self {
            request_policy,
            named,
        })
    }

    fn is_named(&self, policy: &str, delete: &PlannedDelete) -> bool {
        self.named.iter().any(|named| {
            named.database == delete.database
                && named.policy == policy
                && named
                    .measurements
                    .as_ref()
                    .is_none_or(|only| *only == delete.measurements)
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
                .partition(|name| self.is_named(name, delete))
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
    let measurements = MeasurementScope::One(measurement.to_string());
    let scopes = [(None, measurements.clone())];
    let Some(named) = engine.with_schema(|schema| NamedPolicies::find(&scopes, context, schema))
    else {
        return Ok(());
    };
    let delete = PlannedDelete {
        database: context.database.clone(),
        policy: None,
        measurements,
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
