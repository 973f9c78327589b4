//! `org`, `user`, `auth` and `v1 auth`.

use std::io::{self, IsTerminal};

use api_types::{
    Authorization, AuthorizationBody, AuthorizationList, AuthorizationUpdateBody, Organization,
    OrganizationList, PasswordBody, Permission, Resource, Status, User, UserBody, UserList,
    json_name,
};
use client::output::print;
use serde::Serialize;
use storage::{Action, ResourceType};

use super::Result;
use super::call::{Call, checked_id, with_query};
use super::command::{CREATE, Command, DELETE, Flag, LIST, ORG, V1, Word};
use super::output::Layout;
use crate::password::ask_for_password;

const USERS: &str = "/api/v2/users";
const ACTIONS: [Action; 2] = [Action::Read, Action::Write];

const AUTH: Word = &["auth", "authorization"];
const USER: Word = &["user"];

/// The given flags, followed by `--read-KIND` and `--write-KIND` for each kind of resource and its other spelling.
macro_rules! with_permission_flags {
    ([$($flag:expr),* $(,)?], $($kind:literal $(or $alias:literal)?),* $(,)?) => {
        &[
            $($flag,)*
            $(
                Flag::switch(concat!("read-", $kind), concat!("allow reading all ", $kind))
                    $(.or(&[concat!("read-", $alias)]))?,
                Flag::switch(concat!("write-", $kind), concat!("allow writing all ", $kind))
                    $(.or(&[concat!("write-", $alias)]))?,
            )*
        ]
    };
}

const READ_BUCKET_FLAG: Flag = Flag::value(
    "read-bucket",
    "ID",
    "allow reading this bucket; may be repeated",
);
const WRITE_BUCKET_FLAG: Flag = Flag::value(
    "write-bucket",
    "ID",
    "allow writing to this bucket; may be repeated",
);
const USER_FILTER_FLAG: Flag = Flag::value("user", "NAME", "only those of this user").or(&["u"]);
const USER_ID_FILTER_FLAG: Flag =
    Flag::value("user-id", "ID", "only those of the user with this id");
const LOGIN_ID_FLAG: Flag = Flag::value("id", "ID", "the 1.x account, by its id");
const LOGIN_NAME_FLAG: Flag = Flag::value("username", "NAME", "the 1.x account");
const PASSWORD_FLAG: Flag = Flag::value(
    "password",
    "PASSWORD",
    "the password (default: ask on a terminal)",
);

#[rustfmt::skip]
const TOKEN_FLAGS: &[Flag] = with_permission_flags!(
    [
        Flag::description(),
        Flag::value("user", "NAME", "the user that the token belongs to (default: you)").or(&["u"]),
        Flag::switch("all-access", "allow everything within the organization"),
        Flag::switch("operator", "allow everything"),
        READ_BUCKET_FLAG,
        WRITE_BUCKET_FLAG,
    ],
    "annotations", "authorizations", "buckets", "checks", "dashboards", "dbrps" or "dbrp", "documents", "labels",
    "notebooks", "notificationEndpoints", "notificationRules", "orgs", "remotes", "replications", "scrapers", "secrets",
    "sources", "tasks", "telegrafs", "users" or "user", "variables", "views",
);

#[rustfmt::skip]
pub(super) const COMMANDS: &[Command] = &[
    Command {
        words: &[AUTH, CREATE],
        help: "Create a token",
        operands: None,
        flags: TOKEN_FLAGS,
        run: create_token,
    },
    Command {
        words: &[AUTH, LIST],
        help: "List tokens",
        operands: None,
        flags: &[Flag::id("only this token"), USER_FILTER_FLAG, USER_ID_FILTER_FLAG],
        run: |call| TOKENS.list(call),
    },
    Command {
        words: &[AUTH, DELETE],
        help: "Delete a token",
        operands: None,
        flags: &[Flag::id("the token")],
        run: |call| TOKENS.delete(call),
    },
    Command {
        words: &[AUTH, &["active"]],
        help: "Accept a token again",
        operands: None,
        flags: &[Flag::id("the token")],
        run: |call| TOKENS.set_status(call, Status::Active),
    },
    Command {
        words: &[AUTH, &["inactive"]],
        help: "Refuse a token until it is made active",
        operands: None,
        flags: &[Flag::id("the token")],
        run: |call| TOKENS.set_status(call, Status::Inactive),
    },
    Command {
        words: &[V1, AUTH, CREATE],
        help: "Create a 1.x account, which is a name and a password for clients of 1.x",
        operands: None,
        flags: &[
            Flag::value("username", "NAME", "the name of the 1.x account"),
            PASSWORD_FLAG,
            Flag::switch("no-password", "leave it without a password for now"),
            Flag::description(),
            READ_BUCKET_FLAG,
            WRITE_BUCKET_FLAG,
        ],
        run: create_login,
    },
    Command {
        words: &[V1, AUTH, LIST],
        help: "List 1.x accounts",
        operands: None,
        flags: &[LOGIN_ID_FLAG, LOGIN_NAME_FLAG, USER_FILTER_FLAG, USER_ID_FILTER_FLAG],
        run: |call| LOGINS.list(call),
    },
    Command {
        words: &[V1, AUTH, DELETE],
        help: "Delete a 1.x account",
        operands: None,
        flags: &[LOGIN_ID_FLAG, LOGIN_NAME_FLAG],
        run: |call| LOGINS.delete(call),
    },
    Command {
        words: &[V1, AUTH, &["set-active"]],
        help: "Accept a 1.x account again",
        operands: None,
        flags: &[LOGIN_ID_FLAG, LOGIN_NAME_FLAG],
        run: |call| LOGINS.set_status(call, Status::Active),
    },
    Command {
        words: &[V1, AUTH, &["set-inactive"]],
        help: "Refuse a 1.x account until it is made active",
        operands: None,
        flags: &[LOGIN_ID_FLAG, LOGIN_NAME_FLAG],
        run: |call| LOGINS.set_status(call, Status::Inactive),
    },
    Command {
        words: &[V1, AUTH, &["set-password"]],
        help: "Set the password of a 1.x account",
        operands: None,
        flags: &[LOGIN_ID_FLAG, LOGIN_NAME_FLAG, PASSWORD_FLAG],
        run: set_login_password,
    },
    Command {
        words: &[USER, CREATE],
        help: "Create a user, who is a member of the organization",
        operands: None,
        flags: &[
            Flag::name("the name of the user").with_variable("INFLUX_NAME"),
            Flag::value("password", "PASSWORD", "the password (default: none)").or(&["p"]),
        ],
        run: create_user,
    },
    Command {
        words: &[USER, LIST],
        help: "List users",
        operands: None,
        flags: &[Flag::name("only this user"), Flag::id("only the user with this id")],
        run: list_users,
    },
    Command {
        words: &[USER, &["password"]],
        help: "Set the password of a user",
        operands: None,
        flags: &[Flag::name("the user"), Flag::id("the user, by its id"), PASSWORD_FLAG.or(&["p"])],
        run: set_user_password,
    },
    Command {
        words: &[USER, DELETE],
        help: "Delete a user",
        operands: None,
        flags: &[Flag::id("the user")],
        run: delete_user,
    },
    Command {
        words: &[ORG, LIST],
        help: "Show the organization",
        operands: None,
        flags: &[Flag::name("fail unless it has this name"), Flag::id("fail unless it has this id")],
        run: list_organizations,
    },
];

const USER_LAYOUT: Layout<User> = Layout {
    headers: &["ID", "Name"],
    cells: |user| vec![user.id.clone(), user.name.clone()],
    sorts_keys: true,
};
const ORGANIZATION_LAYOUT: Layout<Organization> = Layout {
    headers: &["ID", "Name"],
    cells: |organization| vec![organization.id.clone(), organization.name.clone()],
    sorts_keys: true,
};

/// Tokens, or logins for 1.x clients.
struct Authorizations {
    path: &'static str,
    id_parameter: &'static str,
    layout: Layout<Summary>,
}

const TOKENS: Authorizations = Authorizations {
    path: "/api/v2/authorizations",
    id_parameter: "id",
    layout: Layout {
        headers: &[
            "ID",
            "Description",
            "Token",
            "User Name",
            "User ID",
            "Permissions",
        ],
        cells: Summary::cells,
        sorts_keys: false,
    },
};
const LOGINS: Authorizations = Authorizations {
    path: "/private/legacy/authorizations",
    id_parameter: "authID",
    layout: Layout {
        headers: &[
            "ID",
            "Description",
            "Username",
            "v2 User Name",
            "v2 User ID",
            "Permissions",
        ],
        cells: Summary::cells,
        sorts_keys: false,
    },
};

/// An authorization as it is printed.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Summary {
    id: String,
    description: String,
    token: String,
    status: Status,
    user_name: String,
    #[serde(rename = "userID")]
    user_id: String,
    permissions: Vec<String>,
}

impl Summary {
    fn new(authorization: Authorization) -> Self {
        Self {
            id: authorization.id,
            description: authorization.description,
            token: authorization.token,
            status: authorization.status,
            user_name: authorization.user,
            user_id: authorization.user_id.unwrap_or_default(),
            permissions: authorization
                .permissions
                .iter()
                .map(format_permission)
                .collect(),
        }
    }

    fn cells(&self) -> Vec<String> {
        vec![
            self.id.clone(),
            self.description.clone(),
            self.token.clone(),
            self.user_name.clone(),
            self.user_id.clone(),
            format!("[{}]", self.permissions.join(" ")),
        ]
    }
}

/// Such as `read:orgs/ID/buckets/ID` or `write:/tasks`.
fn format_permission(Permission { action, resource }: &Permission) -> String {
    let organization = resource.org_id.as_ref().map(|id| format!("orgs/{id}"));
    let id = resource.id.as_ref().map(|id| format!("/{id}"));
    format!(
        "{}:{}/{}{}",
        json_name(action),
        organization.unwrap_or_default(),
        json_name(resource.kind),
        id.unwrap_or_default()
    )
}

impl Authorizations {
    fn select(&self, call: &Call<'_>) -> Result<Vec<Authorization>> {
        let flags = &call.flags;
        let organization = call.organization()?;
        let parameters = [
            (self.id_parameter, flags.get("id")),
            ("token", flags.get("username")),
            ("user", flags.get("user")),
            ("userID", flags.get("user-id")),
            ("org", organization.as_deref()),
        ];
        call.list::<AuthorizationList>(&with_query(self.path, &parameters))
    }

    /// The path of the one that `--id` or `--username` names.
    fn find(&self, call: &Call<'_>) -> Result<String> {
        if !call.flags.is_set("username") {
            return call.item_path(self.path);
        }
        let found = self.select(call)?.pop().ok_or("authorization not found")?;
        Ok(format!("{}/{}", self.path, checked_id(&found.id)?))
    }

    pub fn list(&self, call: &Call<'_>) -> Result {
        if call.flags.is_set("id") && self.path == TOKENS.path {
            return self
                .layout
                .print(call, &Summary::new(call.get(&self.find(call)?)?));
        }
        let summaries: Vec<Summary> = self.select(call)?.into_iter().map(Summary::new).collect();
        self.layout.print_list(call, &summaries)
    }

    pub fn delete(&self, call: &Call<'_>) -> Result {
        let path = self.find(call)?;
        let item = call.get(&path)?;
        call.delete(&path)?;
        self.layout.print_deleted(call, &Summary::new(item))
    }

    pub fn set_status(&self, call: &Call<'_>, status: Status) -> Result {
        let body = AuthorizationUpdateBody {
            status: Some(json_name(status)),
            description: None,
        };
        let item = call.patch(&self.find(call)?, &body)?;
        self.layout.print(call, &Summary::new(item))
    }
}

/// The permissions of `--read-bucket` and `--write-bucket`. An empty id must not pass, as it would mean all buckets.
fn bucket_permissions(call: &Call<'_>) -> Result<Vec<Permission>> {
    let mut permissions = Vec::new();
    for action in ACTIONS {
        for id in call.flags.all(&format!("{}-bucket", json_name(action))) {
            let resource = Resource::one(ResourceType::Buckets, checked_id(id)?);
            permissions.push(Permission { action, resource });
        }
    }
    Ok(permissions)
}

/// The id of the user with this name, or else of the sender.
fn find_user_id(call: &Call<'_>, name: Option<&str>) -> Result<String> {
    let user: User = match name {
        Some(_) => {
            let mut users = call.list::<UserList>(&with_query(USERS, &[("name", name)]))?;
            users.pop().ok_or("user not found")?
        }
        None => call.get("/api/v2/me")?,
    };
    Ok(checked_id(&user.id)?.to_string())
}

fn create_token(call: &Call<'_>) -> Result {
    let flags = &call.flags;
    flags.exclude("all-access", "operator")?;
    let is_operator = flags.is_set("operator");
    let organization = call.organization_id()?;
    let user = find_user_id(call, flags.get("user"))?;

    let mut permissions = bucket_permissions(call)?;
    let mut broad = Vec::new();
    let mut kinds: Vec<ResourceType> = call.get("/api/v2/resources")?;
    kinds.retain(|kind| *kind != ResourceType::Instance);
    for kind in kinds {
        let in_organization = Resource {
            org_id: Some(organization.clone()),
            ..Resource::all(kind)
        };
        for action in ACTIONS {
            let flag = format!("{}-{}", json_name(action), json_name(kind));
            if flags.is_set(&flag.replace("dbrp", "dbrps")) {
                let resource = match kind {
                    // Users belong to no organization, so a permission within one would cover none of them.
                    ResourceType::Users => Resource::all(kind),
                    _ => in_organization.clone(),
                };
                permissions.push(Permission { action, resource });
            }
            let resource = match kind {
                _ if is_operator => Resource::all(kind),
                ResourceType::Orgs if action == Action::Write => continue,
                ResourceType::Orgs => Resource::one(kind, &organization),
                ResourceType::Users => Resource::one(kind, &user),
                _ => in_organization.clone(),
            };
            broad.push(Permission { action, resource });
        }
    }
    if is_operator || flags.is_set("all-access") {
        if !permissions.is_empty() {
            return Err(
                "--all-access and --operator cannot be combined with other permissions".into(),
            );
        }
        permissions = broad;
    }

    let body = AuthorizationBody {
        org_id: Some(organization),
        user_id: Some(user),
        description: call.text("description"),
        permissions: Some(permissions),
        ..AuthorizationBody::default()
    };
    TOKENS
        .layout
        .print(call, &Summary::new(call.post(TOKENS.path, &body)?))
}

/// The body that sets the password in `--password`, or one that is typed. It is checked here, so that no user is
/// created only to be left without one.
fn password_body(call: &Call<'_>) -> Result<PasswordBody> {
    let password = match call.flags.get("password") {
        None if io::stdin().is_terminal() => ask_for_password("Please type new password: ")?,
        _ => call.required("password")?.to_string(),
    };
    if !(8..=72).contains(&password.len()) {
        return Err("passwords must be between 8 and 72 characters long".into());
    }
    Ok(PasswordBody {
        password: Some(password),
    })
}

fn create_login(call: &Call<'_>) -> Result {
    call.flags.exclude("password", "no-password")?;
    let password = (!call.flags.is_set("no-password"))
        .then(|| password_body(call))
        .transpose()?;
    let body = AuthorizationBody {
        token: Some(call.required("username")?.to_string()),
        org_id: call.organization()?,
        description: call.text("description"),
        permissions: Some(bucket_permissions(call)?),
        ..AuthorizationBody::default()
    };
    let login: Authorization = call.post(LOGINS.path, &body)?;
    if let Some(password) = password {
        call.submit(&format!("{}/{}/password", LOGINS.path, login.id), &password)?;
    }
    LOGINS.layout.print(call, &Summary::new(login))
}

fn set_login_password(call: &Call<'_>) -> Result {
    let path = format!("{}/password", LOGINS.find(call)?);
    call.submit(&path, &password_body(call)?)
}

fn list_organizations(call: &Call<'_>) -> Result {
    let parameters = [
        ("org", call.flags.get("name")),
        ("orgID", call.flags.get("id")),
    ];
    let path = with_query("/api/v2/orgs", &parameters);
    ORGANIZATION_LAYOUT.print_list(call, &call.list::<OrganizationList>(&path)?)
}

fn create_user(call: &Call<'_>) -> Result {
    let password = call
        .flags
        .is_set("password")
        .then(|| password_body(call))
        .transpose()?;
    let members = format!("/api/v2/orgs/{}/members", call.organization_id()?);
    let body = UserBody {
        name: Some(call.required_setting("name")?),
        ..UserBody::default()
    };
    let user: User = call.post(USERS, &body)?;

    let member = UserBody {
        id: Some(user.id.clone()),
        ..UserBody::default()
    };
    call.submit(&members, &member)?;
    if let Some(password) = password {
        call.submit(&format!("{USERS}/{}/password", user.id), &password)?;
    }
    USER_LAYOUT.print(call, &user)
}

fn list_users(call: &Call<'_>) -> Result {
    let parameters = [
        ("name", call.flags.get("name")),
        ("id", call.flags.get("id")),
    ];
    USER_LAYOUT.print_list(
        call,
        &call.list::<UserList>(&with_query(USERS, &parameters))?,
    )
}

fn set_user_password(call: &Call<'_>) -> Result {
    let path = match call.flags.get("id") {
        Some(_) => call.item_path(USERS)?,
        None => format!(
            "{USERS}/{}",
            find_user_id(call, Some(call.required("name")?))?
        ),
    };
    call.submit(&format!("{path}/password"), &password_body(call)?)?;
    let user = call.flags.get("id").or(call.flags.get("name"));
    print(&format!(
        "Successfully updated password for user {:?}\n",
        user.unwrap_or_default()
    ));
    Ok(())
}

fn delete_user(call: &Call<'_>) -> Result {
    let path = call.item_path(USERS)?;
    let user = call.get(&path)?;
    call.delete(&path)?;
    USER_LAYOUT.print_deleted(call, &user)
}
