//! The warnings about what else a statement changes. They come with its result, and the console shows them beforehand.

use std::collections::BTreeMap;

use influxql::ast::{Grant, Statement};
use storage::{Engine, Schema, User};

use super::{dependents, users};

/// The warnings about a statement that is about to run. Only an admin may learn of the tokens of others.
pub(super) fn for_statement(statement: &Statement, is_admin: bool, engine: &Engine) -> Vec<String> {
    let shortening = new_duration(statement).and_then(|(database, policy, duration_ns)| {
        engine.shortening_warning(database, policy, duration_ns)
    });

    let mut warnings = Vec::from_iter(shortening);
    if is_admin {
        warnings.extend(schema_warnings(statement, engine));
    }
    warnings.extend(user_warnings(statement, engine));
    warnings.extend(privilege_warnings(std::slice::from_ref(statement), engine));
    warnings
}

/// The warnings for an admin who has yet to confirm the statements. Nothing is changed. May block.
#[must_use]
pub fn preview_warnings(statements: &[Statement], engine: &Engine) -> Vec<String> {
    let mut warnings = Vec::new();
    for statement in statements {
        warnings.extend(
            new_duration(statement).and_then(|(database, policy, duration_ns)| {
                engine.shortening_preview(database, policy, duration_ns)
            }),
        );
        warnings.extend(schema_warnings(statement, engine));
        warnings.extend(user_warnings(statement, engine));
    }
    warnings.extend(privilege_warnings(statements, engine));
    warnings
}

/// The database, the policy and the duration that a statement gives it.
fn new_duration(statement: &Statement) -> Option<(&str, &str, i64)> {
    let Statement::AlterRetentionPolicy(alter) = statement else {
        return None;
    };
    Some((&alter.database, &alter.name, alter.options.duration?))
}

fn schema_warnings(statement: &Statement, engine: &Engine) -> Option<String> {
    let new_default = |database: &str, policy: &str| {
        engine.with_schema(|schema| dependents::new_default_warning(database, policy, schema))
    };

    match statement {
        Statement::CreateRetentionPolicy(create) if create.default => {
            new_default(&create.database, &create.name)
        }
        Statement::AlterRetentionPolicy(alter) if alter.default => {
            new_default(&alter.database, &alter.name)
        }
        Statement::DropRetentionPolicy { name, database } => engine.with_schema(|schema| {
            let buckets = schema.database(database).ok()?.buckets();
            let dropped = buckets.filter(|bucket| bucket.policy.name == *name);
            dependents::bucket_drop_warning(dropped, schema)
        }),
        Statement::DropDatabase { name } => engine.with_schema(|schema| {
            dependents::bucket_drop_warning(schema.database(name).ok()?.buckets(), schema)
        }),
        _ => None,
    }
}

fn user_warnings(statement: &Statement, engine: &Engine) -> Vec<String> {
    let mut warnings = match statement {
        Statement::DropUser { name } => engine.with_schema(|schema| {
            let user = schema.user(name).ok();
            user.map_or_else(Vec::new, |user| {
                dependents::user_drop_warnings(user, schema)
            })
        }),
        Statement::ShowGrants { user }
        | Statement::Revoke(Grant {
            user,
            database: None,
            ..
        }) => Vec::from_iter(users::permissions_warning(user, engine)),
        _ => Vec::new(),
    };

    if let Statement::DropUser { name: user }
    | Statement::ShowGrants { user }
    | Statement::SetPassword { user, .. }
    | Statement::Revoke(Grant { user, .. }) = statement
    {
        warnings.extend(users::namesake_warning(user, engine));
    }
    warnings
}

/// Judges all grants and revocations together, because one may make up for another.
fn privilege_warnings(statements: &[Statement], engine: &Engine) -> Vec<String> {
    let changes_privileges =
        |statement: &Statement| matches!(statement, Statement::Grant(_) | Statement::Revoke(_));
    if !statements.iter().any(changes_privileges) {
        return Vec::new();
    }

    engine.with_schema(|schema| {
        changed_users(statements, schema)
            .into_values()
            .flat_map(|(before, after)| dependents::privilege_warnings(before, &after, schema))
            .collect()
    })
}

/// By name, the users as they are now, and as the statements would leave them.
fn changed_users<'a>(
    statements: &[Statement],
    schema: &'a Schema,
) -> BTreeMap<&'a str, (&'a User, User)> {
    let mut changed = BTreeMap::new();
    for statement in statements {
        let (Statement::Grant(grant) | Statement::Revoke(grant)) = statement else {
            continue;
        };
        let Ok(user) = schema.user(&grant.user) else {
            continue;
        };

        let (_, after) = changed
            .entry(user.name.as_str())
            .or_insert_with(|| (user, user.clone()));
        let privilege = users::to_storage_privilege(grant.privilege);
        if matches!(statement, Statement::Grant(_)) {
            after.grant(grant.database.as_deref(), privilege);
        } else {
            after.revoke(grant.database.as_deref(), privilege);
        }
    }
    changed
}
