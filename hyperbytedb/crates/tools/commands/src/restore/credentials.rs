//! Decides whose users and tokens a node has after the restore of its own backup, and lists how the two differ.

use std::fmt::Write;

use client::output::escape_line;
use influxql::quote_ident;
use plumbing::shell::shell_flag;
use storage::backup::{Credentials, Manifest};
use storage::{ResourceId, TaskOwner, Token, User, config_flag};

use super::RestoreCommand;

/// Gives `manifest` the node's credentials, unless the command asks for those of the backup, whose name is `name`. Returns
/// the report, which is empty if both are the same.
pub(super) fn choose_credentials(
    command: &RestoreCommand,
    name: &str,
    node: &Credentials,
    manifest: &mut Manifest,
) -> String {
    let mut lines = user_differences(&node.users, &manifest.users);
    lines.extend(token_differences(node, manifest));

    let (heading, advice) = if command.credentials_from_backup {
        let heading = "the node now has the backup's users, passwords and tokens";
        let advice =
            "Those that you have revoked since the backup work again, so revoke them again.";
        (heading, advice.to_string())
    } else {
        let stopped_before = jobs_without_owner(manifest);
        node.replace_in(manifest);
        let stopped = jobs_without_owner(manifest)
            .into_iter()
            .filter(|job| !stopped_before.contains(job));
        lines.extend(stopped);

        let heading = "the node keeps its users, passwords and tokens";
        (heading, advise_backups_credentials(&command.from, name))
    };
    if lines.is_empty() {
        return String::new();
    }

    let mut report = format!("{heading}. Since the backup:\n");
    for line in lines {
        let _infallible = writeln!(report, "  {}", escape_line(&line));
    }
    format!("{report}{advice}\n")
}

fn advise_backups_credentials(location: &str, name: &str) -> String {
    // The owner may run the command in another directory.
    let location = match std::path::absolute(location) {
        Ok(path) if !location.contains("://") => path.to_string_lossy().into_owned(),
        _ => location.to_string(),
    };

    format!(
        "To undo these changes too, as after a mistaken DROP USER or a break-in, run `hyperbytedb restore {} {} --force \
         --credentials-from-backup{}` before you start the node. Whatever you have revoked since the backup then works again.",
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
            lines.push(format!("user {name:?} was dropped"));
            continue;
        };

        if user.hash != old.hash {
            lines.push(format!("user {name:?} has got another password"));
        }
        let with_old_password = User {
            hash: old.hash.clone(),
            ..user.clone()
        };
        if with_old_password != *old {
            lines.push(format!("user {name:?} has got other rights"));
        }
    }

    let created = node
        .iter()
        .filter(|user| !backup.iter().any(|old| is_same(user, old)))
        .map(|user| format!("user {:?} was created", user.name));
    lines.extend(created);
    lines
}

fn token_differences(node: &Credentials, backup: &Manifest) -> Vec<String> {
    let describe = |token: &Token, change: &str| {
        format!("token {} {:?} was {change}", token.id, token.description)
    };
    let old_tokens = &backup.organization.tokens;

    let changed = old_tokens.iter().filter_map(|(hash, old)| {
        let change = match node.tokens.get(hash) {
            None => "revoked",
            Some(token) if old.is_active && !token.is_active => "deactivated",
            Some(token) if token != old => "changed",
            Some(_) => return None,
        };
        Some(describe(old, change))
    });
    let created = node
        .tokens
        .values()
        .filter(|token| !old_tokens.contains_key(&token.hash))
        .map(|token| describe(token, "created"));
    changed.chain(created).collect()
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
