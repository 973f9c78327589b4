//! Translates the users and tokens of InfluxDB 2.x so that nobody gains a right.
//!
//! The node has one organization. A permission for a whole organization therefore stays one only if everything on the
//! node comes from that organization. Otherwise it becomes a permission for each of its present buckets, tasks and
//! dashboards.

use std::collections::{BTreeMap, BTreeSet};

use influxdb_files::v2::{self, Authorization, Id, Installation};
use migration_protocol::{MONITORING_BUCKET_ID, SourceLogin, SourceUser};
use storage::{Action, Permission, PermissionScope, ResourceId, ResourceType, Token, User};
use task_script::TaskFeatures;

use super::alerts::uses_monitoring;
use super::dashboards::dashboard_ids;

/// The kind of resource that stands for the whole server.
const INSTANCE: &str = "instance";
const BOTH: [Action; 2] = [Action::Read, Action::Write];

pub(super) struct Accounts<'a> {
    installation: &'a Installation,
    /// The organization whose permissions may cover the whole node.
    sole_organization: Option<Id>,
    /// The names on the node of the active users.
    names: BTreeMap<Id, String>,
    admins: BTreeSet<Id>,
    /// The organization and the id of each dashboard.
    dashboards: Vec<(Id, Id)>,
}

impl<'a> Accounts<'a> {
    pub fn new(installation: &'a Installation, has_foreign_databases: bool) -> Self {
        let buckets = installation.buckets.iter().map(|it| it.organization);
        let tokens = installation.tokens.iter().map(|it| it.organization);
        let tasks = installation.tasks.iter().map(|it| it.organization);
        let secrets = installation.secrets.iter().map(|it| it.organization);
        let in_use: BTreeSet<Id> = buckets.chain(tokens).chain(tasks).chain(secrets).collect();
        let is_alone = in_use.len() == 1 && !has_foreign_databases;
        let sole_organization = if is_alone {
            in_use.first().copied()
        } else {
            None
        };
        let mut accounts = Self {
            installation,
            sole_organization,
            names: BTreeMap::new(),
            admins: BTreeSet::new(),
            dashboards: dashboard_ids(installation),
        };
        let active = || installation.users.iter().filter(|user| user.is_active);
        accounts.names = active().map(|user| (user.id, user.name.clone())).collect();
        // The two kinds of users share their names here. Programs keep theirs, since a person can learn a new one.
        let taken: BTreeSet<&String> = accounts.v1_users().map(|(user, _)| &user.token).collect();
        for user in active().filter(|user| taken.contains(&user.name)) {
            let mut name = format!("{}@2", user.name);
            while taken.contains(&name) || accounts.names.values().any(|other| *other == name) {
                name.push_str("@2");
            }
            accounts.names.insert(user.id, name);
        }
        accounts.admins = accounts.find_admins();
        accounts
    }

    /// The name on the node, and whether the user is an admin; `None` if the user stays behind.
    pub fn user(&self, id: Option<Id>) -> Option<(&String, bool)> {
        let id = id?;
        Some((self.names.get(&id)?, self.admins.contains(&id)))
    }

    /// The owners of the server. Early releases have none, so there it is whoever owns all organizations and has an
    /// operator token. Owning them is not enough, since it gives no right over other users.
    fn find_admins(&self) -> BTreeSet<Id> {
        let Installation {
            roles,
            organizations,
            tokens,
            ..
        } = self.installation;
        let owns = |user: Id, kind: &str, resource: Option<Id>| {
            roles.iter().any(|role| {
                (role.user, role.kind.as_str()) == (user, kind)
                    && role.is_owner()
                    && resource.is_none_or(|resource| role.resource == resource)
            })
        };
        let is_operator = |user: &Id| {
            let user_tokens = tokens.iter();
            let mut user_tokens =
                user_tokens.filter(|token| token.is_active && token.user == Some(*user));
            user_tokens.any(|token| {
                let permissions = self.translate_all(token);
                Permission::operator().all(|wanted| permissions.contains(&wanted))
            })
        };
        let users = || self.names.keys().copied();
        let server_owners = users().filter(|user| owns(*user, INSTANCE, None));
        let server_owners: BTreeSet<Id> = server_owners.collect();
        if !server_owners.is_empty() {
            return server_owners;
        }
        let owners = users().filter(|user| {
            let mut all = organizations.iter();
            all.all(|organization| owns(*user, "orgs", Some(organization.id)))
        });
        owners.filter(is_operator).collect()
    }

    /// The users for 1.x clients who can log in, with their password hashes.
    fn v1_users(&self) -> impl Iterator<Item = (&'a Authorization, &'a String)> {
        let installation = self.installation;
        let users = installation.v1_users.iter();
        users
            .filter(|user| user.is_active && self.user(user.user).is_some())
            .filter_map(move |user| Some((user, installation.passwords.get(&user.id)?)))
    }

    pub fn users(&self, notes: &mut Vec<String>) -> Vec<SourceUser> {
        let mut users = Vec::new();
        for user in &self.installation.users {
            let Some((name, is_admin)) = self.user(Some(user.id)) else {
                notes.push(format!("the inactive user {:?} stays behind", user.name));
                continue;
            };
            if *name != user.name {
                notes.push(format!(
                    "user {:?} signs in as {name:?}, because a user for 1.x clients has the same name",
                    user.name
                ));
            }

            let hash = self.installation.passwords.get(&user.id);
            let roles = self.installation.roles.iter();
            let roles = roles.filter(|role| role.user == user.id && !is_admin);
            users.push(SourceUser {
                name: name.clone(),
                hash: Some(hash.map_or(User::NO_PASSWORD, String::as_str).to_string()),
                is_admin,
                id: Some(ResourceId(user.id.0)),
                permissions: roles
                    .flat_map(|role| self.translate_role(role))
                    .chain(self.alert_rights(user.id))
                    .collect(),
                ..SourceUser::default()
            });
        }

        let usable: BTreeMap<Id, &String> = self
            .v1_users()
            .map(|(user, hash)| (user.id, hash))
            .collect();
        for user in &self.installation.v1_users {
            let Some(hash) = usable.get(&user.id) else {
                notes.push(format!(
                    "the user {:?} for 1.x clients stays behind, because it cannot log in",
                    user.token
                ));
                continue;
            };
            users.push(SourceUser {
                name: user.token.clone(),
                hash: Some((*hash).clone()),
                id: Some(ResourceId(user.id.0)),
                permissions: self.points_only(&self.translate_all(user)),
                login: self.user(user.user).map(|(owner, _)| SourceLogin {
                    owner: owner.clone(),
                    description: user.description.clone(),
                }),
                ..SourceUser::default()
            });
        }

        if self.admins.is_empty() {
            notes.push(
                "nobody becomes an administrator, because no active user owns the server. Unless the node has one, \
                 create one before others can reach it"
                    .to_string(),
            );
        }
        if self.sole_organization.is_none() {
            notes.push(
                "rights on a whole organization now cover only its present buckets, tasks and dashboards, because the \
                 node also holds what belongs to others"
                    .to_string(),
            );
        }

        users
    }

    pub fn tokens(&self, notes: &mut Vec<String>) -> Vec<Token> {
        let tokens = self.installation.tokens.iter().filter_map(|token| {
            let cause = match (self.user(token.user), token.token_hash()) {
                (None, _) => "its user is inactive or gone",
                (_, None) => "its hash has an unknown format",
                (Some((user, _)), Some(hash)) => {
                    return Some(Token {
                        id: ResourceId(token.id.0),
                        hash,
                        user: user.clone(),
                        is_limited_by_user: false,
                        is_active: token.is_active,
                        description: token.description.clone(),
                        permissions: self.translate_all(token),
                        created_ns: token.created_ns,
                        updated_ns: token.created_ns,
                    });
                }
            };
            notes.push(format!(
                "token {} ({:?}) stays behind, because {cause}",
                token.id, token.description
            ));
            None
        });
        tokens.collect()
    }

    /// The role of a task's owner in the task's organization.
    fn owner_role(&self, task: &v2::Task) -> Option<&v2::Role> {
        self.installation.roles.iter().find(|role| {
            Some(role.user) == task.owner
                && role.kind == "orgs"
                && role.resource == task.organization
        })
    }

    /// The right on secrets covers all of the node's, so a role gives it only if they come from one organization.
    pub fn may_read_secrets(&self, task: &v2::Task) -> bool {
        let is_admin = self.user(task.owner).is_some_and(|(_, is_admin)| is_admin);
        is_admin
            || self.sole_organization == Some(task.organization) && self.owner_role(task).is_some()
    }

    /// What the tasks of a user need, and the user's role gave in InfluxDB but does not give here.
    fn alert_rights(&self, user: Id) -> Vec<Permission> {
        if self.admins.contains(&user) {
            return Vec::new();
        }

        let monitoring = |action| one(action, ResourceType::Buckets, Id(MONITORING_BUCKET_ID.0));
        let mut rights = Vec::new();
        for task in self
            .installation
            .tasks
            .iter()
            .filter(|task| task.owner == Some(user))
        {
            let Some(role) = self.owner_role(task) else {
                continue;
            };
            let needs_monitoring = uses_monitoring(task) && self.sole_organization.is_none();
            let needs_secrets =
                TaskFeatures::find(&task.flux).reads_secrets && self.may_read_secrets(task);
            let secrets = Permission {
                action: Action::Read,
                resource: ResourceType::Secrets,
                scope: PermissionScope::Organization,
            };
            for (is_needed, right) in [
                (needs_monitoring, monitoring(Action::Read)),
                (
                    needs_monitoring && role.is_owner(),
                    monitoring(Action::Write),
                ),
                (needs_secrets, secrets),
            ] {
                if is_needed && !rights.contains(&right) {
                    rights.push(right);
                }
            }
        }
        rights
    }

    /// Of the roles on other resources than organizations, InfluxDB honours only the membership of a bucket.
    fn translate_role(&self, role: &v2::Role) -> Vec<Permission> {
        match (role.kind.as_str(), role.is_owner()) {
            ("orgs", is_owner) => Permission::for_role(is_owner)
                .flat_map(|it| self.in_organization(it.action, it.resource, role.resource))
                .chain(self.dashboard_rights(role))
                .collect(),
            ("buckets", false) => vec![one(Action::Read, ResourceType::Buckets, role.resource)],
            _ => Vec::new(),
        }
    }

    /// A role that stays one covers the dashboards by itself.
    fn dashboard_rights(&self, role: &v2::Role) -> Vec<Permission> {
        if self.sole_organization == Some(role.resource) {
            return Vec::new();
        }

        BOTH.into_iter()
            .filter(|action| role.is_owner() || *action == Action::Read)
            .flat_map(|action| {
                self.in_organization(action, ResourceType::Dashboards, role.resource)
            })
            .collect()
    }

    fn translate_all(&self, authorization: &Authorization) -> Vec<Permission> {
        let permissions = authorization.permissions.iter();
        permissions
            .flat_map(|permission| self.translate(permission))
            .collect()
    }

    fn translate(&self, permission: &v2::Permission) -> Vec<Permission> {
        let resource = &permission.resource;
        let action = match permission.action {
            v2::Action::Read => Action::Read,
            v2::Action::Write => Action::Write,
        };
        let Ok(kind) = serde_json::from_value::<ResourceType>(resource.kind.as_str().into()) else {
            return Vec::new();
        };
        let all = |resource| Permission {
            action,
            resource,
            scope: PermissionScope::All,
        };
        match (kind, resource.id, resource.organization) {
            (ResourceType::Instance, None, None) => ResourceType::EFFECTIVE.map(all).to_vec(),
            // The merged organization may have another id.
            (ResourceType::Orgs, Some(organization), _) | (_, None, Some(organization)) => {
                self.in_organization(action, kind, organization)
            }
            (_, Some(id), _) => vec![one(action, kind, id)],
            (_, None, None) => vec![all(kind)],
        }
    }

    fn in_organization(
        &self,
        action: Action,
        resource: ResourceType,
        organization: Id,
    ) -> Vec<Permission> {
        let Installation { buckets, tasks, .. } = self.installation;
        if self.sole_organization == Some(organization)
            || (action == Action::Read && resource == ResourceType::Orgs)
        {
            return vec![Permission {
                action,
                resource,
                scope: PermissionScope::Organization,
            }];
        }
        let ids: Vec<(Id, Id)> = match resource {
            ResourceType::Buckets => buckets.iter().map(|it| (it.organization, it.id)).collect(),
            ResourceType::Tasks => tasks.iter().map(|it| (it.organization, it.id)).collect(),
            ResourceType::Dashboards => self.dashboards.clone(),
            _ => Vec::new(),
        };
        let in_organization = ids.into_iter().filter(|(owner, _)| *owner == organization);
        in_organization
            .map(|(_, id)| one(action, resource, id))
            .collect()
    }

    /// A user for 1.x clients could not reach the management routes. Permissions for single buckets do not open them.
    fn points_only(&self, permissions: &[Permission]) -> Vec<Permission> {
        let buckets = self.installation.buckets.iter();
        let candidates = buckets
            .flat_map(|bucket| BOTH.map(|action| one(action, ResourceType::Buckets, bucket.id)));
        candidates
            .filter(|wanted| permissions.iter().any(|granted| granted.covers(wanted)))
            .collect()
    }
}

fn one(action: Action, resource: ResourceType, id: Id) -> Permission {
    Permission {
        action,
        resource,
        scope: PermissionScope::One(ResourceId(id.0)),
    }
}
