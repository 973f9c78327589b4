//! Changes of the organization: its buckets, tokens, mappings, tasks, streams and secrets.

use crate::catalog::CatalogTransaction;
use crate::catalog::bucket::{BucketLabel, NewBucket};
use crate::catalog::database::{Database, Policy};
use crate::catalog::organization::{Mapping, OrganizationChange, OrganizationProfile, Token};
use crate::catalog::permission::ResourceId;
use crate::catalog::record::{PolicyName, User};
use crate::catalog::secret::{SecretChange, Secrets};
use crate::catalog::stream::{StreamChange, Streams};
use crate::catalog::task::{Task, TaskChange};
use crate::clock::Version;
use crate::ddl::ChangeContext;
use crate::ddl::database::empty_database;
use crate::error::{OrganizationError, Result, StorageError};
use crate::state::EngineState;
use crate::table::schema::Schema;

/// The maximum number of tokens, and also that of mappings.
const MAX_RECORDS: usize = 10_000;

/// A record that a change writes or removes.
enum Edit {
    Profile(OrganizationProfile),
    Database(Box<Database>),
    User(User),
    Token(Token),
    RemoveToken(ResourceId),
    Mapping(Mapping),
    RemoveMapping(ResourceId),
    Task(Box<Task>),
    RemoveTask(u64),
    Streams(Streams),
    Secrets(Secrets),
}

pub(crate) fn change_organization(
    state: &EngineState,
    context: &ChangeContext<'_>,
    change: &OrganizationChange,
) -> Result<()> {
    commit(state, context, |schema, version| {
        plan(schema, change, version)
    })
}

pub(crate) fn change_task(
    state: &EngineState,
    context: &ChangeContext<'_>,
    id: u64,
    change: &TaskChange,
) -> Result<()> {
    commit(state, context, |schema, _| {
        let tasks = &schema.organization.tasks;
        let task = change.apply(id, tasks.get(&id).cloned(), tasks.len())?;
        Ok(vec![task.map_or(Edit::RemoveTask(id), |task| {
            Edit::Task(Box::new(task))
        })])
    })
}

pub(crate) fn change_streams(
    state: &EngineState,
    context: &ChangeContext<'_>,
    change: &StreamChange,
) -> Result<()> {
    commit(state, context, |schema, version| {
        Ok(vec![Edit::Streams(super::stream::plan(
            schema, change, version,
        )?)])
    })
}

pub(crate) fn change_secrets(
    state: &EngineState,
    context: &ChangeContext<'_>,
    change: &SecretChange,
) -> Result<()> {
    commit(state, context, |schema, _| {
        let secrets = change.apply(schema.organization.secrets.as_ref())?;
        Ok(vec![Edit::Secrets(secrets)])
    })
}

/// Checks that a change could be applied now.
pub(crate) fn check(state: &EngineState, change: &OrganizationChange) -> Result<()> {
    let version = state.clock.next();
    plan(&state.schema.read(), change, version).map(drop)
}

fn commit(
    state: &EngineState,
    context: &ChangeContext<'_>,
    plan: impl FnOnce(&Schema, Version) -> Result<Vec<Edit>>,
) -> Result<()> {
    let _positions = state.positions.lock();
    let version = state.assign_version(context.version);
    let edits = {
        let schema = state.schema.read();
        let mut edits = plan(&schema, version)?;
        if schema.organization.is_unused() {
            edits.insert(0, Edit::Profile(OrganizationProfile::default()));
        }
        edits
    };
    let mut transaction = CatalogTransaction::default();
    for edit in &edits {
        edit.write(&mut transaction);
    }
    context.commit(state, transaction)?;
    let mut schema = state.schema.write();
    for edit in edits {
        edit.publish(&mut schema);
    }
    Ok(())
}

impl Edit {
    fn write(&self, transaction: &mut CatalogTransaction) {
        match self {
            Edit::Profile(profile) => transaction.put_profile(profile),
            Edit::Database(database) => transaction.update_database(database),
            Edit::User(user) => transaction.put_user(user),
            Edit::Token(token) => transaction.put_token(token),
            Edit::RemoveToken(id) => transaction.remove_token(*id),
            Edit::Mapping(mapping) => transaction.put_mapping(mapping),
            Edit::RemoveMapping(id) => transaction.remove_mapping(*id),
            Edit::Task(task) => transaction.put_task(task),
            Edit::RemoveTask(id) => transaction.remove_task(*id),
            Edit::Streams(streams) => transaction.put_streams(streams),
            Edit::Secrets(secrets) => transaction.put_secrets(secrets),
        }
    }

    fn publish(self, schema: &mut Schema) {
        let organization = &mut schema.organization;
        match self {
            Edit::Profile(profile) => organization.profile = Some(profile),
            Edit::Database(database) => schema.set_database(*database),
            Edit::User(user) => match schema.users.iter().position(|old| old.name == user.name) {
                Some(index) => schema.users[index] = user,
                None => schema.users.push(user),
            },
            Edit::Token(token) => {
                organization.tokens.retain(|_, old| old.id != token.id);
                organization.tokens.insert(token.hash.clone(), token);
            }
            Edit::RemoveToken(id) => organization.tokens.retain(|_, token| token.id != id),
            Edit::Mapping(mapping) => {
                organization.remove_mapping(mapping.id);
                organization.insert_mapping(mapping);
            }
            Edit::RemoveMapping(id) => organization.remove_mapping(id),
            Edit::Streams(streams) => organization.streams = Some(streams),
            Edit::Secrets(secrets) => organization.secrets = Some(secrets),
            Edit::Task(task) => {
                organization.tasks.insert(task.id, *task);
            }
            Edit::RemoveTask(id) => {
                organization.tasks.remove(&id);
            }
        }
    }
}

fn plan(schema: &Schema, change: &OrganizationChange, version: Version) -> Result<Vec<Edit>> {
    let find_token = |id: &ResourceId| {
        let token = schema.organization.token(*id);
        token.ok_or(OrganizationError::TokenNotFound)
    };

    Ok(match change {
        OrganizationChange::SetUp {
            name,
            password_hash,
            token,
            bucket,
        } => {
            let admin = User::new(&token.user, password_hash, true, version);
            let mut edits = set_up(schema, name, admin)?;
            edits.push(put_token(schema, token)?);
            if let Some(bucket) = bucket {
                edits.push(create_bucket(schema, bucket, version)?);
            }
            edits
        }
        OrganizationChange::SetProfile(profile) => vec![Edit::Profile(profile.clone())],
        OrganizationChange::CreateBucket(bucket) => vec![create_bucket(schema, bucket, version)?],
        OrganizationChange::LabelBucket {
            database,
            policy,
            label,
        } => vec![label_bucket(
            schema,
            PolicyName { database, policy },
            label,
        )?],
        OrganizationChange::PutToken(token) => {
            schema.user(&token.user)?;
            vec![put_token(schema, token)?]
        }
        OrganizationChange::UpdateToken {
            id,
            is_active,
            description,
            updated_ns,
        } => {
            let token = find_token(id)?;
            vec![Edit::Token(Token {
                is_active: is_active.unwrap_or(token.is_active),
                description: description.as_ref().unwrap_or(&token.description).clone(),
                updated_ns: *updated_ns,
                ..token.clone()
            })]
        }
        OrganizationChange::DropToken(id) => vec![Edit::RemoveToken(find_token(id)?.id)],
        OrganizationChange::PutMapping(mapping) => put_mapping(schema, mapping)?,
        OrganizationChange::DropMapping(id) => {
            if !schema.mappings().any(|(mapping, _)| mapping.id == *id) {
                return Err(OrganizationError::MappingNotFound.into());
            }
            vec![Edit::RemoveMapping(*id)]
        }
        OrganizationChange::SetUserPermissions {
            user,
            id,
            permissions,
            login,
        } => vec![Edit::User(User {
            given_id: *id,
            permissions: permissions.clone(),
            login: login.clone(),
            ..schema.user(user)?.clone()
        })],
    })
}

fn set_up(schema: &Schema, name: &str, admin: User) -> Result<Vec<Edit>> {
    if schema.has_admin() {
        return Err(OrganizationError::AlreadySetUp.into());
    }
    if schema.user(&admin.name).is_ok() {
        return Err(StorageError::UserExists);
    }
    let profile = OrganizationProfile {
        id: schema.organization.id(),
        name: Some(name.to_string()),
    };
    Ok(vec![Edit::Profile(profile), Edit::User(admin)])
}

fn create_bucket(schema: &Schema, new: &NewBucket, version: Version) -> Result<Edit> {
    if schema.bucket_by_id(new.label.id).is_some() {
        return Err(OrganizationError::IdTaken(new.label.id.to_string()).into());
    }
    // A new database would receive the writes that are still forwarded from its name to a renamed one.
    let target = schema.write_target(&new.database, version.time_ns());
    if target.is_ok_and(|target| target.name != new.database) {
        return Err(OrganizationError::NameForwarded(new.database.clone()).into());
    }
    let mut database = match schema.databases.get(&new.database) {
        Some(database) => database.clone(),
        None => empty_database(schema, &new.database, version),
    };
    let is_plain = new.label.has_plain_name;
    let rival = database.buckets().find(|bucket| {
        bucket.policy.name == new.policy || is_plain && bucket.occupies_plain_name()
    });
    if let Some(rival) = rival {
        return Err(OrganizationError::BucketExists(rival.name()).into());
    }
    if is_plain || database.policies.is_empty() {
        database.default_policy.clone_from(&new.policy);
    }
    database.policies.push(Policy {
        bucket: Some(new.label.clone()),
        ..Policy::new(&new.policy, &new.options, version)?
    });
    Ok(Edit::Database(Box::new(database)))
}

fn label_bucket(schema: &Schema, name: PolicyName<'_>, label: &BucketLabel) -> Result<Edit> {
    let holder = schema.bucket_by_id(label.id);
    if holder.is_some_and(|holder| holder.policy_name() != name) {
        return Err(OrganizationError::IdTaken(label.id.to_string()).into());
    }
    let mut database = schema.database(name.database)?.clone();
    let labelled = database
        .policies
        .iter_mut()
        .find(|it| it.name == name.policy)
        .ok_or_else(|| StorageError::PolicyNotFound(name.policy.to_string()))?;
    labelled.bucket = Some(label.clone());
    Ok(Edit::Database(Box::new(database)))
}

fn put_token(schema: &Schema, token: &Token) -> Result<Edit> {
    let organization = &schema.organization;
    let same_hash = organization.tokens.get(&token.hash);
    if same_hash.is_some_and(|other| other.id != token.id) {
        return Err(OrganizationError::TokenExists.into());
    }
    if organization.tokens.len() >= MAX_RECORDS && organization.token(token.id).is_none() {
        return Err(OrganizationError::TooMany("tokens", MAX_RECORDS).into());
    }
    Ok(Edit::Token(token.clone()))
}

fn put_mapping(schema: &Schema, new: &Mapping) -> Result<Vec<Edit>> {
    if schema.bucket_by_id(new.bucket).is_none() {
        return Err(OrganizationError::BucketNotFound.into());
    }
    let mut edits = Vec::new();
    let mut count = 0;
    let mappings = schema.organization.mappings.values().flatten();
    for other in mappings.filter(|other| other.id != new.id) {
        if schema.bucket_by_id(other.bucket).is_none() {
            edits.push(Edit::RemoveMapping(other.id));
            continue;
        }
        count += 1;
        if other.database == new.database && other.policy == new.policy {
            return Err(OrganizationError::MappingExists.into());
        }
        if other.database == new.database && other.is_default && new.is_default {
            edits.push(Edit::Mapping(Mapping {
                is_default: false,
                ..other.clone()
            }));
        }
    }
    if count >= MAX_RECORDS {
        return Err(OrganizationError::TooMany("mappings", MAX_RECORDS).into());
    }
    edits.push(Edit::Mapping(new.clone()));
    Ok(edits)
}
