//! The first set-up of InfluxDB 2.x, and the names of its buckets.

use auth::{generate_id, generate_token, hash_password, hash_token};
use change_log::Actor;
use replication::{ReplicationError, SchemaChanger};
use storage::{
    BucketLabel, DEFAULT_POLICY, Engine, NewBucket, OrganizationChange, Permission, PolicyChange,
    ResourceId, SchemaChange, Token,
};

use crate::statements::check_name;

/// A name that no bucket may be given.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidBucketName {
    #[error("bucket name {0} is invalid. Buckets may not start with underscore")]
    Reserved(String),
    #[error(
        "bucket name {0:?} is invalid: it must be `name` or `database/policy`, without further slashes, backslashes or \
         control characters"
    )]
    Malformed(String),
}

/// Splits the name of a bucket into its database and, unless the name is plain, its policy.
///
/// # Errors
/// When no bucket may be given this name.
pub fn split_bucket_name(name: &str) -> Result<(&str, Option<&str>), InvalidBucketName> {
    if name.starts_with('_') {
        return Err(InvalidBucketName::Reserved(name.to_string()));
    }
    let (database, policy) = match name.split_once('/') {
        Some((database, policy)) => (database, Some(policy)),
        None => (name, None),
    };
    let checked = check_name(database).and_then(|()| policy.map_or(Ok(()), check_name));
    checked.map_err(|_| InvalidBucketName::Malformed(name.to_string()))?;
    Ok((database, policy))
}

/// Describes a bucket that is to be created, with a random id.
///
/// # Errors
/// When no bucket may be given this name.
pub fn new_bucket(name: &str, options: PolicyChange) -> Result<NewBucket, InvalidBucketName> {
    let (database, policy) = split_bucket_name(name)?;
    Ok(NewBucket {
        database: database.to_string(),
        policy: policy.unwrap_or(DEFAULT_POLICY).to_string(),
        options,
        label: BucketLabel {
            id: generate_id(),
            has_plain_name: policy.is_none(),
            description: String::new(),
        },
    })
}

/// What the first set-up creates.
pub struct Setup {
    pub user: String,
    /// Without one, the admin can use only the token until a password is set.
    pub password: Option<String>,
    pub organization: String,
    /// A bucket with this name that exists already is kept as it is.
    pub bucket: NewBucket,
    /// The text of the operator token; generated if `None`.
    pub token: Option<String>,
}

/// The result of the first set-up.
pub struct SetupOutcome {
    /// The text of the operator token.
    pub token: String,
    pub token_id: ResourceId,
    pub bucket_id: ResourceId,
}

/// Creates the first admin, the operator token and a bucket, and names the organization, all in one change. Blocks the
/// calling thread. `before_change` is called once the change is known to be valid.
///
/// # Errors
/// When there is an admin, the bucket's options are invalid, or the cluster cannot agree on the change now.
pub fn set_up(
    setup: Setup,
    engine: &Engine,
    changes: &SchemaChanger,
    actor: &Actor,
    before_change: impl FnOnce() -> Result<(), ReplicationError>,
) -> Result<SetupOutcome, ReplicationError> {
    let text = setup.token.unwrap_or_else(generate_token);
    let password = setup.password.unwrap_or_else(generate_token);
    let password_hash = hash_password(&password).map_err(|error| {
        ReplicationError::Unavailable(format!("cannot hash the password: {error}"))
    })?;

    let token_id = generate_id();
    let now_ns = engine.now_ns();
    let token = Token {
        id: token_id,
        hash: hash_token(&text),
        description: format!("{}'s Token", setup.user),
        user: setup.user,
        is_limited_by_user: true,
        is_active: true,
        permissions: Permission::operator().collect(),
        created_ns: now_ns,
        updated_ns: now_ns,
    };

    let new = setup.bucket;
    let existing = engine.with_schema(|schema| {
        let mut buckets = schema.databases.get(&new.database)?.buckets();
        let bucket = buckets.find(|bucket| {
            bucket.policy.name == new.policy
                || new.label.has_plain_name && bucket.occupies_plain_name()
        });
        Some(bucket?.id())
    });
    let bucket_id = existing.unwrap_or(new.label.id);

    let change = OrganizationChange::SetUp {
        name: setup.organization,
        password_hash,
        token,
        bucket: existing.is_none().then(|| Box::new(new)),
    };
    engine.check_change(&change)?;
    before_change()?;
    changes.apply(&SchemaChange::Organization(change), actor)?;

    Ok(SetupOutcome {
        token: text,
        token_id,
        bucket_id,
    })
}
