//! Decides whose users and tokens a node has after the restore of its own backup, and lists how the two differ.

use std::fmt::Write;

use client::output::escape_line;
use influxql::quote_ident;
use plumbing::shell::shell_flag;
use storage::backup::{Credentials, LostGrant, Manifest, ReplacedCatalog};
use storage::{
    Database, Permission, PermissionScope, Privilege, ResourceId, ResourceType, TaskOwner, Token,
    User, config_flag,
};

use super::RestoreCommand;

const TAKES_BACKUPS: &str = "the node now has the backup's users, passwords and tokens";
const REVOKE_AGAIN: &str =
    "Those that you have revoked since the backup work again, so revoke them again.";

/// Gives `manifest` the node's credentials, unless it is another node's, the node has no administrator, or the command
/// asks for those of the backup, whose name is `name`. Returns the report, which is empty if the node had no users.
pub(super) fn choose_credentials(
    command: &RestoreCommand,
    name: &str,
    replaced: &ReplacedCatalog,
    manifest: &mut Manifest,
) -> String {
    let node = match &replaced.own_credentials {
        Some(node) if node.has_admin() => node,
        _ if replaced.has_users() => return format!("{TAKES_BACKUPS}. {REVOKE_AGAIN}\n"),
        _ => return String::new(),
    };

    let mut lines = user_differences(&node.users, &manifest.users);
    lines.extend(token_differences(node, manifest));

    let (heading, advice) = if command.credentials_from_backup {
        (TAKES_BACKUPS, REVOKE_AGAIN.to_string())
    } else {
        lines.extend(tokens_without_bucket(node, manifest));
        let stopped_before = jobs_without_owner(manifest);
        node.replace_in(manifest);
        let stopped = jobs_without_owner(manifest)
            .into_iter()
            .filter(|job| !stopped_before.contains(job));
        lines.extend(stopped);
        lines.extend(node.lost_grants.iter().map(describe_lost_grant));

        let heading = "the node keeps its users, passwords and tokens";
        (heading, advise_backups_credentials(&command.from, name))
    };
    if lines.is_empty() {
        return format!("{heading}\n");
    }

    // Nothing proves which side is the newer one: a reverted disk looks like a node that was changed after its backup.
    let mut report = format!("{heading}. The replaced node and the backup differ:\n");
    for line in lines {
        let _infallible = writeln!(report, "  {}", escape_line(&line));
    }
    format!("{report}{advice}\n")
}

fn describe_lost_grant(grant: &LostGrant) -> String {
    let [user, database] = [&grant.user, &grant.database].map(|name| quote_ident(name));
    let statement = match grant.privilege {
        Privilege::Read => format!("GRANT READ ON {database} TO {user}"),
        Privilege::Write => format!("GRANT WRITE ON {database} TO {user}"),
        Privilege::All => format!("GRANT ALL ON {database} TO {user}"),
        Privilege::None => format!("REVOKE ALL ON {database} FROM {user}"),
    };

    format!(
        "user {:?} loses a privilege, because its database was dropped and created again; `{statement}` renews it",
        grant.user
    )
}

fn advise_backups_credentials(location: &str, name: &str) -> String {
    // The owner may run the command in another directory.
    let location = match std::path::absolute(location) {
        Ok(path) if !location.contains("://") => path.to_string_lossy().into_owned(),
        _ => location.to_string(),
    };

    format!(
        "If the node's disk was reverted to a snapshot that is older than the backup, the node's users and tokens are outdated, \
         and revoked ones work again. In that case, or after a mistaken DROP USER or a break-in, take those of the backup: run \
         `hyperbytedb restore {} {} --force --credentials-from-backup{}` before you start the node. Whatever you have revoked \
         since the backup then works again.",
        shell_flag("from", &location),
        shell_flag("manifest", name),
        config_flag()
    )
}

fn user_differences(node: &[User], backup: &[User]) -> Vec<String> {
    let is_same = |one: &User, other: &User| one.name == other.name && one.created == other.created;

    let mut lines = Vec::new();
    for old in backup {
        let name = &old.name;
        let Some(user) = node.iter().find(|user| is_same(user, old)) else {
            lines.push(format!("user {name:?} is only in the backup"));
            continue;
        };

        if user.hash != old.hash {
            lines.push(format!("user {name:?} has different passwords"));
        }
        let with_old_password = User {
            hash: old.hash.clone(),
            ..user.clone()
        };
        if with_old_password != *old {
            lines.push(format!("user {name:?} has different rights"));
        }
    }

    let created = node
        .iter()
        .filter(|user| !backup.iter().any(|old| is_same(user, old)))
        .map(|user| format!("user {:?} is only on the node", user.name));
    lines.extend(created);
    lines
}

fn token_differences(node: &Credentials, backup: &Manifest) -> Vec<String> {
    let describe = |token: &Token, change: &str| {
        format!("token {} {:?} {change}", token.id, token.description)
    };
    let old_tokens = &backup.organization.tokens;

    let changed = old_tokens.iter().filter_map(|(hash, old)| {
        let change = match node.tokens.get(hash) {
            None => "is only in the backup",
            Some(token) if old.is_active && !token.is_active => "is active only in the backup",
            Some(token) if !old.is_active && token.is_active => "is active only on the node",
            Some(token) if token != old => "has different settings",
            Some(_) => return None,
        };
        Some(describe(old, change))
    });
    let created = node
        .tokens
        .values()
        .filter(|token| !old_tokens.contains_key(&token.hash))
        .map(|token| describe(token, "is only on the node"));
    changed.chain(created).collect()
}

/// Describes the node's newer tokens for buckets that the backup lacks. A bucket that was created again has another id.
fn tokens_without_bucket(node: &Credentials, backup: &Manifest) -> Vec<String> {
    let bucket_ids: Vec<_> = backup
        .databases
        .iter()
        .flat_map(Database::buckets)
        .map(|bucket| bucket.id())
        .collect();
    let is_lost = |permission: &Permission| {
        permission.resource == ResourceType::Buckets
            && matches!(permission.scope, PermissionScope::One(id) if !bucket_ids.contains(&id))
    };

    node.tokens
        .values()
        .filter(|token| !backup.organization.tokens.contains_key(&token.hash))
        .filter(|token| token.permissions.iter().any(is_lost))
        .map(|token| {
            format!(
                "token {} {:?} is for a bucket that the backup lacks; for a restored bucket of the same name, create a new token",
                token.id, token.description
            )
        })
        .collect()
}

/// Describes the continuous queries and tasks that cannot run with the credentials of a manifest.
fn jobs_without_owner(manifest: &Manifest) -> Vec<String> {
    let find_user = |name: &str| manifest.users.iter().find(|user| user.name == name);

    let mut lines = Vec::new();
    for database in &manifest.databases {
        for query in &database.continuous_queries {
            if let Some(owner) = &query.owner
                && find_user(owner).is_none()
            {
                lines.push(format!(
                    "continuous query {} on {} has lost its user {owner:?}, and stops until you create the query again",
                    quote_ident(&query.name),
                    quote_ident(&database.name)
                ));
            }
        }
    }

    let organization = &manifest.organization;
    for task in organization.tasks.values() {
        let has_owner = match &task.definition.owner {
            TaskOwner::Server => true,
            TaskOwner::User { name, created } => {
                find_user(name).is_some_and(|user| user.created == *created)
            }
            TaskOwner::Token(id) => organization
                .token(ResourceId(*id))
                .is_some_and(|token| token.is_active),
        };
        if !has_owner {
            lines.push(format!(
                "task {} {:?} has lost its user or token, and stops until you take it over: see \"Take a task over\" in docs/reference/tasks.md",
                ResourceId(task.id),
                task.definition.name
            ));
        }
    }
    lines
}
