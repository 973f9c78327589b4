//! `SHOW MEASUREMENTS` and `SHOW FIELD KEYS`.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use influxql::ast::{ShowClauses as ShowStatement, ShowMeasurements};
use storage::{FieldSelection, SeriesFilter};

use super::predicate::TagPredicate;
use super::{
    MeasurementFilter, ShowContext, paginate, result_chunk, source_measurements, string_column,
};
use crate::error::QueryError;
use crate::expression::column_type;
use crate::output::SeriesChunk;
use crate::scan::TableName;
use crate::schema::SeriesSelection;

impl ShowContext<'_> {
    pub(super) fn measurements(
        &self,
        statement: &ShowMeasurements,
    ) -> Result<Vec<SeriesChunk>, QueryError> {
        if statement.wildcard_database && !statement.wildcard_policy {
            let policy = if statement.retention_policy.is_some() {
                ".rp"
            } else {
                ""
            };
            return Err(QueryError::Invalid(format!(
                "query 'SHOW MEASUREMENTS ON *{policy}' not supported. use 'ON *.*' or specify a database"
            )));
        }

        let condition =
            self.condition_without_time(statement.condition.as_ref(), "SHOW MEASUREMENTS")?;
        let predicate = TagPredicate::for_measurements(condition.as_ref())?;
        let measurements = MeasurementFilter::new(statement.source.iter())?;

        let mut rows = Vec::new();
        for (database, policy) in self.listed_policies(statement)? {
            self.check()?;
            for name in self.matching_measurements(&database, policy.as_deref(), &measurements) {
                if predicate.is_always_true()
                    || predicate.matches_measurement(self, &database, &name)?
                {
                    rows.push((name, database.clone(), policy.clone().unwrap_or_default()));
                }
            }
        }

        let rows = paginate(rows, statement.limit, statement.offset);
        if rows.is_empty() {
            return Ok(Vec::new());
        }

        let names = string_column(rows.iter().map(|(name, ..)| name.as_str()));
        if !statement.wildcard_policy && statement.retention_policy.is_none() {
            return Ok(vec![result_chunk("measurements", &["name"], vec![names])]);
        }
        let databases = string_column(rows.iter().map(|(_, database, _)| database.as_str()));
        let policies = string_column(rows.iter().map(|(.., policy)| policy.as_str()));
        Ok(vec![result_chunk(
            "measurements",
            &["name", "database", "retention policy"],
            vec![names, databases, policies],
        )])
    }

    /// The databases and policies that `SHOW MEASUREMENTS` lists. Without a policy, the measurements of a whole
    /// database are listed together.
    fn listed_policies(
        &self,
        statement: &ShowMeasurements,
    ) -> Result<Vec<(String, Option<String>)>, QueryError> {
        let databases = if statement.wildcard_database {
            let mut names = self.schema.databases();
            names.retain(|name| self.context.access.can_read(name));
            names
        } else {
            vec![self.database(statement.database.as_deref())?]
        };
        if !statement.wildcard_policy {
            let policy = &statement.retention_policy;
            let targets = databases.into_iter().map(|name| (name, policy.clone()));
            return Ok(targets.collect());
        }
        let mut targets = Vec::new();
        for database in databases {
            let policies = self.schema.policies(&database);
            let policies = policies
                .ok_or_else(|| QueryError::Invalid(format!("unknown database {database}")))?;
            let policies = policies.into_iter().map(|policy| Some(policy.name));
            targets.extend(policies.map(|policy| (database.clone(), policy)));
        }
        Ok(targets)
    }

    pub(super) fn has_series(
        &self,
        database: &str,
        name: &str,
        predicate: &TagPredicate,
    ) -> Result<bool, QueryError> {
        let filter = predicate.series_filter(name);
        let selection = SeriesSelection::new(&filter, &self.budget);
        let mut keys = self.schema.series(database, name, selection, 1)?;
        Ok(keys.next().is_some())
    }

    pub(super) fn field_keys(
        &self,
        statement: &ShowStatement,
    ) -> Result<Vec<SeriesChunk>, QueryError> {
        let (database, policy) = self.policy(statement.database.as_deref(), &statement.sources)?;
        let measurements = MeasurementFilter::new(source_measurements(&statement.sources))?;
        let mut out = Vec::new();
        for name in self.matching_measurements(&database, Some(&policy), &measurements) {
            let table = table_name(&database, &policy, &name);
            let fields = self.schema.field_types(&table);
            let fields = paginate(fields, statement.limit, statement.offset);
            if fields.is_empty() {
                continue;
            }
            let types = fields.iter().map(|(_, field_type)| {
                crate::expression::type_name(Some(column_type(*field_type)))
            });
            let columns = vec![
                string_column(fields.iter().map(|(name, _)| name.as_str())),
                string_column(types),
            ];
            out.push(result_chunk(&name, &["fieldKey", "fieldType"], columns));
        }
        Ok(out)
    }

    /// Returns the filter that selects which series of a measurement are listed. Field names are loaded only if there
    /// is a condition.
    pub(super) fn listing_filter(
        &self,
        predicate: &TagPredicate,
        database: &str,
        name: &str,
    ) -> SeriesFilter {
        let fields = LazyCell::new(|| self.field_names(database, name));
        predicate.listing_filter(name, &|key| fields.contains(key))
    }

    /// The fields of a measurement in all policies.
    fn field_names(&self, database: &str, measurement: &str) -> BTreeSet<String> {
        let policies = self.schema.policies(database).unwrap_or_default();
        let fields = policies
            .iter()
            .flat_map(|policy| self.fields(database, &policy.name, measurement));
        fields.map(|(name, _)| name).collect()
    }

    fn fields(
        &self,
        database: &str,
        policy: &str,
        measurement: &str,
    ) -> Vec<(String, crate::scan::FieldType)> {
        self.schema
            .table(
                &table_name(database, policy, measurement),
                FieldSelection::All,
            )
            .map(|info| info.fields)
            .unwrap_or_default()
    }
}

pub(super) fn table_name(database: &str, policy: &str, measurement: &str) -> TableName {
    TableName {
        database: database.to_owned(),
        policy: policy.to_owned(),
        measurement: measurement.to_owned(),
    }
}
