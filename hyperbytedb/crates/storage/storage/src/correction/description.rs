//! Describes a database to the client that plans a correction.

use std::collections::BTreeMap;

use correction_protocol::{
    ContinuousQueryDescription, DatabaseDescription, FieldDescription, GroupDescription,
    PolicyDescription, TableDescription, Time,
};

use super::{StepTarget, spare_tombstones};
use crate::catalog::database::{Database, Policy, shard_group};
use crate::catalog::record::PolicyName;
use crate::error::{CorrectionError, Result};
use crate::file_records::read_with_exact_spans;
use crate::state::EngineState;
use crate::table::Table;
use crate::table::columns::FieldSelection;
use crate::table::schema::Schema;

pub(crate) fn policy_id(database: &Database, policy: &Policy) -> String {
    policy.created.max(database.created).to_string()
}

pub(crate) fn describe_database(state: &EngineState, name: &str) -> Result<DatabaseDescription> {
    let now_ns = state.clock.now_ns();
    let schema = state.schema.read();
    let database = schema.database(name)?;
    let mut description = DatabaseDescription {
        policies: database
            .policies
            .iter()
            .map(|policy| describe_policy(&schema, database, policy, now_ns))
            .collect(),
        old_names: old_names(database, now_ns),
        continuous_queries: schema.databases.values().flat_map(queries).collect(),
        is_clustered: state.replication.source.is_some(),
        has_raised_format: true,
        spare: spare_tombstones(&schema),
        obstacle: schema
            .open_migration()
            .is_ok()
            .then(|| CorrectionError::MigrationOpen.to_string()),
    };
    let tables = schema.tables(Some(name));
    drop(schema);

    for policy in &mut description.policies {
        policy.tables = tables
            .iter()
            .filter(|table| table.policy() == policy.name && table.series_count() > 0)
            .map(|table| describe_table(table))
            .collect();
    }
    Ok(description)
}

/// Describes the shard group of a time.
pub(crate) fn describe_group(
    state: &EngineState,
    target: &StepTarget,
    measurement: &str,
    time: i64,
) -> Result<GroupDescription> {
    let schema = state.schema.read();
    let database = schema.database(&target.database.name)?;
    let group = shard_group(
        time,
        database.policy(Some(&target.policy))?.shard_duration_ns,
    );
    let policy = PolicyName {
        database: &database.name,
        policy: &target.policy,
    };
    let Some(table) = schema.find_table(policy, measurement).cloned() else {
        return Ok(GroupDescription::default());
    };
    drop(schema);

    let inner = read_with_exact_spans(state, &table, &[group])?;
    let fields = inner
        .types_in(group, FieldSelection::All)
        .into_iter()
        .map(|(name, types)| {
            (
                name.to_string(),
                types.iter().map(ToString::to_string).collect(),
            )
        })
        .collect();
    Ok(GroupDescription { fields })
}

fn old_names(database: &Database, now_ns: i64) -> BTreeMap<String, String> {
    let names = &database.measurement_names;
    names
        .renames_from(0)
        .filter_map(|rename| {
            let new_name = names.forwarded(&rename.from, now_ns)?;
            Some((rename.from.clone(), new_name.to_string()))
        })
        .collect()
}

/// Leaves out the tables.
fn describe_policy(
    schema: &Schema,
    database: &Database,
    policy: &Policy,
    now_ns: i64,
) -> PolicyDescription {
    let cutoff = (policy.duration_ns != 0).then(|| policy.cutoff(now_ns));
    PolicyDescription {
        name: policy.name.clone(),
        id: policy_id(database, policy),
        is_default: policy.name == database.default_policy,
        has_subscriptions: database
            .subscriptions
            .iter()
            .any(|subscription| subscription.policy == policy.name),
        has_streams: schema.streams().any(|(_, bucket)| {
            bucket.database.name == database.name && bucket.policy.name == policy.name
        }),
        expired_before: cutoff.max(policy.expired_before_ns).map(Time),
        shard_duration_ns: Some(policy.shard_duration_ns),
        tables: Vec::new(),
    }
}

fn describe_table(table: &Table) -> TableDescription {
    let mut types: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (field, field_type) in table.fields().into_iter().chain(table.other_types()) {
        types.entry(field).or_default().push(field_type.to_string());
    }

    let fields = types.into_iter().map(|(name, types)| FieldDescription {
        is_declared: table.read().declared_type(&name).is_some(),
        name,
        types,
    });
    TableDescription {
        measurement: table.name().measurement.clone(),
        tag_keys: table.tag_keys(),
        fields: fields.collect(),
    }
}

fn queries(database: &Database) -> impl Iterator<Item = ContinuousQueryDescription> {
    database
        .continuous_queries
        .iter()
        .map(|query| ContinuousQueryDescription {
            database: database.name.clone(),
            name: query.name.clone(),
            text: query.text.clone(),
        })
}
