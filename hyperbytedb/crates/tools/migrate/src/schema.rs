//! Describes the selected part of InfluxDB's schema for the node.

use std::collections::BTreeSet;

use influxdb_files::{Database, RetentionPolicy, User};
use migration_protocol::{MigrationStatus, SourceDatabase, SourceUser, SyncRequest};
use storage::{PolicyChange, Privilege, Subscription};

use super::absent::AbsentDatabases;
use super::selection::MigrationSelection;
use super::source::MigrationSource;
use super::{MigrationArgs, PROBE_DATABASE, SUBSCRIPTION, SchemaPart, continuous_queries};

/// Builds the request that syncs the node's schema with the source.
pub fn sync_request(
    args: &MigrationArgs,
    selection: &MigrationSelection,
    source: &MigrationSource,
    status: &MigrationStatus,
) -> SyncRequest {
    let schema = source.schema();
    let has_pending_queries: BTreeSet<&str> = status
        .linked_databases()
        .filter_map(|(_, name, database)| (!database.queries.is_empty()).then_some(name))
        .collect();
    let databases = schema.databases.iter().filter_map(|database| {
        let name = selection.target_name(&database.name)?;
        let mut description = describe_database(database, name, selection);
        // Skipping the queries must not discard those that an earlier step has included.
        let is_included = args.includes(SchemaPart::Cqs) || has_pending_queries.contains(name);
        let queries = database.continuous_queries.iter().filter(|_| is_included);
        description.queries = Some(
            queries
                .map(|query| continuous_queries::create_query_statement(query, selection))
                .collect(),
        );
        Some(description)
    });

    let probes = status
        .linked_databases()
        .filter(|(source_name, ..)| *source_name == PROBE_DATABASE)
        .map(|(_, name, _)| name.to_string());
    let absent = AbsentDatabases::for_run(source, selection, status);

    let (users, organization) = match source.v2().map(|v2| v2.describe(selection, status)) {
        Some(v2) => (v2.users, Some(v2.organization)),
        None => (schema.users.iter().map(describe_user).collect(), None),
    };

    SyncRequest {
        source_marks: source.identity_markers(&status.source_marks),
        as_of_ns: source.as_of_ns(),
        is_run: true,
        is_final: false,
        is_partial: selection.is_partial(),
        is_from_directory: source.is_directory(),
        is_forced: false,
        databases: databases.collect(),
        removed_databases: absent.removed.into_iter().chain(probes).collect(),
        kept_databases: absent.kept,
        recreated_databases: Vec::new(),
        has_other_values: false,
        saved_removals: None,
        policy: selection.policy.clone(),
        includes_subscriptions: args.includes(SchemaPart::Subscriptions),
        users: args.includes(SchemaPart::Users).then_some(users),
        organization,
    }
}

fn describe_database(
    database: &Database,
    name: &str,
    selection: &MigrationSelection,
) -> SourceDatabase {
    let policies = database
        .policies
        .iter()
        .filter(|policy| selection.includes_policy(&policy.name));
    let subscriptions = policies.clone().flat_map(|policy| {
        let subscriptions = policy.subscriptions.iter();
        let subscriptions = subscriptions.filter(|subscription| subscription.name != SUBSCRIPTION);
        subscriptions.map(|subscription| Subscription {
            name: subscription.name.clone(),
            policy: policy.name.clone(),
            mode: subscription.mode.clone(),
            destinations: subscription.destinations.clone(),
        })
    });
    SourceDatabase {
        name: name.to_string(),
        source_name: database.name.clone(),
        default_policy: database.default_policy.clone(),
        policies: policies
            .map(|policy| (policy.name.clone(), policy_options(policy)))
            .collect(),
        subscriptions: subscriptions.collect(),
        queries: None,
    }
}

fn policy_options(policy: &RetentionPolicy) -> PolicyChange {
    PolicyChange {
        duration_ns: Some(policy.duration),
        replication: Some(u64::from(policy.replication.max(1))),
        shard_duration_ns: Some(policy.shard_duration).filter(|duration| *duration > 0),
        future_limit_ns: policy.future_write_limit,
        past_limit_ns: policy.past_write_limit,
        ..PolicyChange::default()
    }
}

fn describe_user(user: &User) -> SourceUser {
    let privileges = user.privileges.iter().map(|(database, privilege)| {
        let privilege = match privilege {
            influxdb_files::Privilege::None => Privilege::None,
            influxdb_files::Privilege::Read => Privilege::Read,
            influxdb_files::Privilege::Write => Privilege::Write,
            influxdb_files::Privilege::All => Privilege::All,
        };
        (database.clone(), privilege)
    });
    SourceUser {
        name: user.name.clone(),
        hash: Some(user.hash.clone()).filter(|hash| !hash.is_empty()),
        is_admin: user.is_admin,
        privileges: privileges.collect(),
        ..SourceUser::default()
    }
}
