//! CREATE, ALTER and DROP RETENTION POLICY.

use crate::catalog::CatalogTransaction;
use crate::catalog::database::{Policy, PolicyChange};
use crate::catalog::record::TableName;
use crate::ddl::late_drops::record_newer_values;
use crate::ddl::shortening::describe_shortening;
use crate::ddl::{ChangeContext, discard_tables, mark_files_as_garbage, save_database};
use crate::error::{Result, StorageError};
use crate::state::EngineState;

/// Creates a retention policy. Creating the same one again is not an error.
pub(crate) fn create_policy(
    state: &EngineState,
    context: &ChangeContext<'_>,
    database: &str,
    name: &str,
    change: &PolicyChange,
) -> Result<()> {
    let _positions = state.positions.lock();
    let mut record = state.schema.read().database(database)?.clone();
    let policy = Policy::new(name, change, state.assign_version(context.version))?;
    match record
        .policies
        .iter()
        .find(|existing| existing.name == name)
    {
        Some(existing) if existing.has_same_options(&policy) => {
            if change.default && record.default_policy != name {
                return Err(StorageError::PolicyNotDefault);
            }
            return Ok(());
        }
        Some(_) => return Err(StorageError::PolicyConflict),
        None => record.policies.push(policy),
    }
    if change.default {
        record.default_policy = name.to_string();
    }
    save_database(state, context, record)
}

/// Changes a retention policy.
pub(crate) fn alter_policy(
    state: &EngineState,
    context: &ChangeContext<'_>,
    database: &str,
    name: &str,
    change: &PolicyChange,
) -> Result<()> {
    let positions = state.positions.lock();
    let mut record = state.schema.read().database(database)?.clone();
    let now_ns = state.assign_version(context.version).time_ns();
    let old_policies = record.policies.clone();
    record.alter_policy(name, change, now_ns)?;

    let mut shortened = None;
    for (old, new) in old_policies.iter().zip(&record.policies) {
        if new.cutoff(now_ns) > old.cutoff(now_ns) {
            state.expiry_holds.begin(new);
            shortened = Some((old, new.duration_ns));
        }
    }

    save_database(state, context, record)?;
    drop(positions);

    // Before the removal begins, which may end a shortage of space.
    if let Some((old, duration_ns)) = shortened {
        tracing::warn!("{}", describe_shortening(state, database, old, duration_ns));
    }
    state.retention.signal.notify();
    Ok(())
}

/// Drops a retention policy with its points. It is not an error if the policy does not exist.
pub(crate) fn drop_policy(
    state: &EngineState,
    context: &ChangeContext<'_>,
    database: &str,
    name: &str,
) -> Result<()> {
    let _positions = state.positions.lock();
    let mut record = match state.schema.read().databases.get(database) {
        Some(record) => record.clone(),
        None => return Ok(()),
    };

    record.policies.retain(|policy| policy.name != name);
    record
        .subscriptions
        .retain(|subscription| subscription.policy != name);

    let mut transaction = CatalogTransaction::default();
    transaction.update_database(&record);
    let stored_name = &record.stored_name().to_string();
    let is_in_policy = |table: &TableName| table.database == *stored_name && table.policy == name;
    {
        let schema = state.schema.read();
        let mut tables = schema.tables(Some(database));
        tables.retain(|table| is_in_policy(&table.stored_name));
        for table in &tables {
            transaction.remove_table(&table.stored_name);
        }
        mark_files_as_garbage(&mut transaction, &tables);
        let tombstones = schema.tombstones(stored_name).iter();
        for tombstone in
            tombstones.filter(|tombstone| tombstone.tombstone.policy.as_deref() == Some(name))
        {
            transaction.remove_tombstone(stored_name, tombstone.tombstone.seq);
        }
    }
    context.commit(state, transaction)?;

    let removed = {
        let mut schema = state.schema.write();
        schema.set_database(record);
        schema.drop_tombstones(stored_name, Some(name));
        schema.remove_tables(is_in_policy)
    };
    if let Some(version) = context.version {
        record_newer_values(state, &removed, |_| version);
    }
    discard_tables(state, &removed);
    Ok(())
}
