//! The texts of the changes that InfluxDB 2.x adds: those of buckets, tokens, tasks, replication streams and secrets.

use influxql::{quote_ident, quote_string};
use storage::{
    Action, Bucket, NewBucket, OrganizationChange, Permission, PermissionScope, ResourceId, Schema,
    SecretChange, StreamChange, TaskChange,
};

use super::{durations, list};

pub(super) fn describe_organization(change: &OrganizationChange, schema: &Schema) -> String {
    match change {
        OrganizationChange::SetUp { name, token, .. } => format!(
            "SET UP ORGANIZATION {} WITH ADMIN {} AND TOKEN {}",
            quote_ident(name),
            quote_ident(&token.user),
            token.id
        ),
        OrganizationChange::SetProfile(_) => "ALTER ORGANIZATION".to_string(),
        OrganizationChange::CreateBucket(bucket) => describe_new_bucket(bucket),
        OrganizationChange::LabelBucket {
            database, policy, ..
        } => format!(
            "ALTER BUCKET {}.{} NAME OR DESCRIPTION",
            quote_ident(database),
            quote_ident(policy)
        ),
        OrganizationChange::PutToken(token) => format!(
            "CREATE TOKEN {} {} FOR {} WITH {}",
            token.id,
            quote_string(&token.description),
            quote_ident(&token.user),
            describe_permissions(&token.permissions, schema)
        ),
        OrganizationChange::UpdateToken { id, is_active, .. } => format!(
            "ALTER TOKEN {}{}",
            name_token(*id, schema),
            is_active.map_or("", status)
        ),
        OrganizationChange::DropToken(id) => format!("DROP TOKEN {}", name_token(*id, schema)),
        OrganizationChange::PutMapping(mapping) => format!(
            "SET MAPPING {} FROM {}.{} TO BUCKET {}",
            mapping.id,
            quote_ident(&mapping.database),
            quote_ident(&mapping.policy),
            name_bucket(mapping.bucket, schema)
        ),
        OrganizationChange::DropMapping(id) => format!("DROP MAPPING {id}"),
        OrganizationChange::SetUserPermissions {
            user, permissions, ..
        } => format!(
            "SET PERMISSIONS FOR {} TO {}",
            quote_ident(user),
            describe_permissions(permissions, schema)
        ),
    }
}

fn describe_new_bucket(bucket: &NewBucket) -> String {
    format!(
        "CREATE BUCKET {}.{}{}",
        quote_ident(&bucket.database),
        quote_ident(&bucket.policy),
        durations(&bucket.options)
    )
}

fn status(is_active: bool) -> &'static str {
    if is_active { " ACTIVE" } else { " INACTIVE" }
}

fn name_token(id: ResourceId, schema: &Schema) -> String {
    match schema.organization.token(id) {
        Some(token) => format!("{id} {}", quote_string(&token.description)),
        None => id.to_string(),
    }
}

fn name_bucket(id: ResourceId, schema: &Schema) -> String {
    let bucket = schema.bucket_by_id(id);
    bucket.as_ref().map_or(id.to_string(), Bucket::name)
}

fn describe_permissions(permissions: &[Permission], schema: &Schema) -> String {
    let describe = |permission: &Permission| {
        let action = match permission.action {
            Action::Read => "read",
            Action::Write => "write",
        };
        let resource = format!("{:?}", permission.resource).to_lowercase();
        match permission.scope {
            PermissionScope::One(id) => format!("{action}:{resource}/{}", name_bucket(id, schema)),
            _ => format!("{action}:{resource}"),
        }
    };
    let permissions: Vec<String> = permissions.iter().map(describe).collect();
    format!("[{}]", permissions.join(" "))
}

/// The script stays out, because it may contain a token.
pub(super) fn describe_task(id: u64, change: &TaskChange, schema: &Schema) -> String {
    let stored = schema.organization.tasks.get(&id);
    let (verb, definition) = match change {
        TaskChange::Create { definition, .. } => ("CREATE", Some(definition)),
        TaskChange::Update { definition, .. } => ("ALTER", Some(definition)),
        TaskChange::Drop => ("DROP", None),
        TaskChange::RequestRun(_) => ("RUN", None),
        TaskChange::FinishRuns { .. } => ("CANCEL RUN OF", None),
    };

    let name = definition
        .or(stored.map(|task| &task.definition))
        .map_or("", |definition| &definition.name);
    format!(
        "{verb} TASK {} {}{}",
        ResourceId(id),
        quote_string(name),
        definition.map_or("", |definition| status(definition.is_active))
    )
}

pub(super) fn describe_stream(change: &StreamChange) -> Option<String> {
    Some(match change {
        StreamChange::PutRemote(remote) => {
            format!("SET REMOTE {} {}", remote.id, quote_string(&remote.name))
        }
        StreamChange::DropRemote(id) => format!("DROP REMOTE {id}"),
        StreamChange::Create { id, definition, .. } => {
            format!("CREATE REPLICATION {id} {}", quote_string(&definition.name))
        }
        StreamChange::Update { id, definition, .. } => {
            format!("ALTER REPLICATION {id} {}", quote_string(&definition.name))
        }
        StreamChange::Drop(id) => format!("DROP REPLICATION {id}"),
        StreamChange::Progress { .. } => return None,
    })
}

pub(super) fn describe_secrets(change: &SecretChange) -> String {
    match change {
        SecretChange::Put(secrets) => format!("SET SECRET {}", list(secrets.keys())),
        SecretChange::Drop(names) => format!("DROP SECRET {}", list(names)),
    }
}
