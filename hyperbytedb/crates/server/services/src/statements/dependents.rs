//! Names the tokens, accounts and jobs that a change of a user or of a retention policy cuts off.

use influxql::quote_ident;
use points::excerpt::excerpt;
use storage::{
    Action, Bucket, Permission, PermissionScope, Privilege, ResourceId, ResourceType, Schema,
    TaskOwner, Token, User,
};

/// The number of things that a message names.
const MAX_NAMED: usize = 20;
/// A description may have 4 kB.
const MAX_DESCRIPTION_BYTES: usize = 80;

/// Joins the first names, and counts the others.
pub(super) fn list_some(mut names: Vec<String>) -> String {
    if names.len() > MAX_NAMED {
        let rest = format!("{} more", names.len() - MAX_NAMED);
        names.truncate(MAX_NAMED);
        names.push(rest);
    }
    names.join(", ")
}

/// A warning that ends with the names, or `None` if there are none.
fn warning(text: &str, names: impl Iterator<Item = String>) -> Option<String> {
    let mut names: Vec<String> = names.collect();
    names.sort();
    (!names.is_empty()).then(|| format!("{text}: {}", list_some(names)))
}

fn token_name(token: &Token) -> String {
    let description = excerpt(&token.description, MAX_DESCRIPTION_BYTES);
    format!("{description:?} (ID {})", token.id)
}

fn account_name(user: &User) -> &str {
    user.login.as_ref().map_or(&user.name, |login| &login.name)
}

fn tokens<'a>(user: &'a User, schema: &'a Schema) -> impl Iterator<Item = &'a Token> {
    let all = schema.organization.tokens.values();
    all.filter(|token| token.user == user.name)
}

fn query_names<'a>(user: &'a User, schema: &'a Schema) -> impl Iterator<Item = String> {
    schema.databases.values().flat_map(|database| {
        database
            .continuous_queries
            .iter()
            .filter(|query| query.owner.as_deref() == Some(&user.name))
            .map(|query| {
                format!(
                    "{} ON {}",
                    quote_ident(&query.name),
                    quote_ident(&database.name)
                )
            })
    })
}

/// The tasks that run as the user, or with one of the tokens.
fn task_names(user: Option<&User>, tokens: &[&Token], schema: &Schema) -> Vec<String> {
    let is_owner = |owner: &TaskOwner| match owner {
        TaskOwner::Server => false,
        TaskOwner::User { name, created } => {
            user.is_some_and(|user| user.name == *name && user.created == *created)
        }
        TaskOwner::Token(id) => tokens.iter().any(|token| token.id == ResourceId(*id)),
    };

    schema
        .organization
        .tasks
        .values()
        .filter(|task| is_owner(&task.definition.owner))
        .map(|task| format!("{:?} (ID {})", task.definition.name, ResourceId(task.id)))
        .collect()
}

/// What ends with a user.
pub(super) fn user_drop_warnings(user: &User, schema: &Schema) -> Vec<String> {
    let name = &user.name;
    let tokens: Vec<&Token> = tokens(user, schema).collect();
    let accounts = schema.users.iter().filter(|other| {
        let login = other.login.as_ref();
        login.is_some_and(|login| login.owner == user.id())
    });

    let warnings = [
        warning(
            &format!(
                "these continuous queries run as user {name:?} and will now fail; drop and recreate them as another user"
            ),
            query_names(user, schema),
        ),
        warning(
            &format!(
                "these tasks run as user {name:?} or with one of that user's tokens, and will now fail without notifying \
                 anybody, even if they are alerts; take each over as another user, on the console's Tasks page or by \
                 sending {{}} with PATCH to /api/v2/tasks/ID"
            ),
            task_names(Some(user), &tokens, schema).into_iter(),
        ),
        warning(
            &format!(
                "these tokens are deleted with user {name:?}, so their clients will be refused until they get new ones"
            ),
            tokens.iter().copied().map(token_name),
        ),
        warning(
            &format!("these 1.x accounts belong to user {name:?}, and will be refused"),
            accounts.map(|account| format!("{:?}", account_name(account))),
        ),
    ];
    warnings.into_iter().flatten().collect()
}

fn loses_privileges(before: &User, after: &User) -> bool {
    let is_reduced = |(database, old): (&String, &Privilege)| {
        let new = after.privileges.get(database).copied();
        old.without(new.unwrap_or(Privilege::None)) != Privilege::None
    };
    !after.admin && (before.admin || before.privileges.iter().any(is_reduced))
}

/// What may stop working when a user's privileges change.
pub(super) fn privilege_warnings(before: &User, after: &User, schema: &Schema) -> Vec<String> {
    if !loses_privileges(before, after) {
        return Vec::new();
    }

    let name = &before.name;
    let tokens: Vec<&Token> = tokens(before, schema)
        .filter(|token| token.is_active && auth::token_loses_rights(token, before, after, schema))
        .collect();
    let jobs = task_names(Some(before), &tokens, schema)
        .into_iter()
        .chain(query_names(before, schema));

    let warnings = [
        warning(
            &format!(
                "a token may do no more than its user, so these tokens of user {name:?} lose rights, and their clients will \
                 be refused until the user has those rights again"
            ),
            tokens.iter().copied().map(token_name),
        ),
        warning(
            &format!(
                "these tasks, alerts and continuous queries run with the rights of user {name:?}, and will fail if they need \
                 one that the user loses"
            ),
            jobs,
        ),
    ];
    warnings.into_iter().flatten().collect()
}

fn bucket_permission(action: Action, scope: PermissionScope) -> Permission {
    Permission {
        action,
        resource: ResourceType::Buckets,
        scope,
    }
}

/// The active tokens and the accounts whose permissions on buckets satisfy a condition.
fn holder_names<'a>(
    schema: &'a Schema,
    is_affected: impl Fn(&[Permission]) -> bool + Copy + 'a,
) -> impl Iterator<Item = String> + 'a {
    let tokens = schema
        .organization
        .tokens
        .values()
        .filter(move |token| token.is_active && is_affected(&token.permissions))
        .map(|token| format!("token {}", token_name(token)));
    let accounts = schema
        .users
        .iter()
        .filter(move |user| user.login.is_some() && is_affected(&user.permissions))
        .map(|user| format!("1.x account {:?}", account_name(user)));
    tokens.chain(accounts)
}

/// Who is refused once `policy`, which need not exist yet, is the default of its database.
pub(super) fn new_default_warning(database: &str, policy: &str, schema: &Schema) -> Option<String> {
    let record = schema.database(database).ok()?;
    let old = record.bucket(None)?;
    let new_scope = record
        .bucket(Some(policy))
        .map_or(PermissionScope::Organization, |new| {
            PermissionScope::One(new.id())
        });

    let is_cut_off = |permissions: &[Permission]| {
        [Action::Read, Action::Write].into_iter().any(|action| {
            let needed = bucket_permission(action, new_scope);
            permissions.contains(&bucket_permission(action, PermissionScope::One(old.id())))
                && !permissions.iter().any(|granted| granted.covers(&needed))
        })
    };
    let old_name = &old.policy.name;
    warning(
        &format!(
            "these have rights on retention policy {old_name:?} but not on {policy:?}, so their clients will be refused \
             unless they name the old policy, or get a token for the new one"
        ),
        holder_names(schema, is_cut_off),
    )
}

/// Who has rights that end with these buckets.
pub(super) fn bucket_drop_warning<'a>(
    buckets: impl Iterator<Item = Bucket<'a>>,
    schema: &Schema,
) -> Option<String> {
    let scopes: Vec<PermissionScope> = buckets
        .map(|bucket| PermissionScope::One(bucket.id()))
        .collect();
    let is_cut_off = |permissions: &[Permission]| {
        permissions.iter().any(|permission| {
            permission.resource == ResourceType::Buckets && scopes.contains(&permission.scope)
        })
    };

    warning(
        "these lose their rights on what is dropped, and do not get them back if you create it again",
        holder_names(schema, is_cut_off),
    )
}
