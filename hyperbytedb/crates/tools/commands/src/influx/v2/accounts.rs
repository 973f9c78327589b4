//! `org`, `user`, `auth` and `v1 auth`.

use std::io::{self, IsTerminal};

use client::output::print;
use serde_json::{Value, json};

use super::Result;
use super::call::{Call, checked_id, with_query};
use super::command::{CREATE, Command, DELETE, Flag, LIST, ORG, V1, Word};
use super::output::{Layout, cells, text};
use crate::password::ask_for_password;

const USERS: &str = "/api/v2/users";
const ACTIONS: [&str; 2] = ["read", "write"];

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
const LOGIN_ID_FLAG: Flag = Flag::value("id", "ID", "the login, by its id");
const LOGIN_NAME_FLAG: Flag = Flag::value("username", "NAME", "the login");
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
        run: |call| TOKENS.set_status(call, "active"),
    },
    Command {
        words: &[AUTH, &["inactive"]],
        help: "Refuse a token until it is made active",
        operands: None,
        flags: &[Flag::id("the token")],
        run: |call| TOKENS.set_status(call, "inactive"),
    },
    Command {
        words: &[V1, AUTH, CREATE],
        help: "Create a login for clients of 1.x",
        operands: None,
        flags: &[
            Flag::value("username", "NAME", "the name of the login"),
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
        help: "List logins",
        operands: None,
        flags: &[LOGIN_ID_FLAG, LOGIN_NAME_FLAG, USER_FILTER_FLAG, USER_ID_FILTER_FLAG],
        run: |call| LOGINS.list(call),
    },
    Command {
        words: &[V1, AUTH, DELETE],
        help: "Delete a login",
        operands: None,
        flags: &[LOGIN_ID_FLAG, LOGIN_NAME_FLAG],
        run: |call| LOGINS.delete(call),
    },
    Command {
        words: &[V1, AUTH, &["set-active"]],
        help: "Accept a login again",
        operands: None,
        flags: &[LOGIN_ID_FLAG, LOGIN_NAME_FLAG],
        run: |call| LOGINS.set_status(call, "active"),
    },
    Command {
        words: &[V1, AUTH, &["set-inactive"]],
        help: "Refuse a login until it is made active",
        operands: None,
        flags: &[LOGIN_ID_FLAG, LOGIN_NAME_FLAG],
        run: |call| LOGINS.set_status(call, "inactive"),
    },
    Command {
        words: &[V1, AUTH, &["set-password"]],
        help: "Set the password of a login",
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

const NAMED: Layout = Layout {
    headers: &["ID", "Name"],
    cells: |item| cells(item, &["id", "name"]),
    sorts_keys: true,
};

/// Tokens, or logins for 1.x clients.
struct Authorizations {
    path: &'static str,
    id_parameter: &'static str,
    layout: Layout,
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
        cells: authorization_cells,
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
        cells: authorization_cells,
        sorts_keys: false,
    },
};

fn authorization_cells(item: &Value) -> Vec<String> {
    let permissions: Vec<String> = item["permissions"]
        .as_array()
        .into_iter()
        .flatten()
        .map(text)
        .collect();
    let mut row = cells(item, &["id", "description", "token", "userName", "userID"]);
    row.push(format!("[{}]", permissions.join(" ")));
    row
}

/// Such as `read:orgs/ID/buckets/ID` or `write:/tasks`.
fn format_permission(permission: &Value) -> String {
    let resource = &permission["resource"];
    let part =
        |prefix: &str, member: &str| resource[member].as_str().map(|id| format!("{prefix}{id}"));
    let parts = [part("orgs/", "orgID"), part("/", "type"), part("/", "id")];
    format!(
        "{}:{}",
        text(&permission["action"]),
        parts.into_iter().flatten().collect::<String>()
    )
}

/// An authorization as it is printed.
fn summarize(item: &Value) -> Value {
    let permissions = item["permissions"].as_array().into_iter().flatten();
    json!({
        "id": item["id"],
        "description": item["description"],
        "token": item["token"],
        "status": item["status"],
        "userName": item["user"],
        "userID": item["userID"],
        "permissions": permissions.map(format_permission).collect::<Vec<_>>(),
    })
}

impl Authorizations {
    fn select(&self, call: &Call<'_>) -> Result<Vec<Value>> {
        let (flags, organization) = (&call.flags, call.organization()?);
        let parameters = [
            (self.id_parameter, flags.get("id")),
            ("token", flags.get("username")),
            ("user", flags.get("user")),
            ("userID", flags.get("user-id")),
            ("org", organization.as_deref()),
        ];
        call.list(&with_query(self.path, &parameters), "authorizations")
    }

    /// The path of the one that `--id` or `--username` names.
    fn find(&self, call: &Call<'_>) -> Result<String> {
        if !call.flags.is_set("username") {
            return call.item_path(self.path);
        }
        let found = self.select(call)?.pop().ok_or("authorization not found")?;
        Ok(format!(
            "{}/{}",
            self.path,
            checked_id(&text(&found["id"]))?
        ))
    }

    pub fn list(&self, call: &Call<'_>) -> Result {
        if call.flags.is_set("id") && self.path == TOKENS.path {
            return self
                .layout
                .print(call, summarize(&call.get(&self.find(call)?)?));
        }
        self.layout
            .print_list(call, self.select(call)?.iter().map(summarize).collect())
    }

    pub fn delete(&self, call: &Call<'_>) -> Result {
        let path = self.find(call)?;
        let item = call.get(&path)?;
        call.delete(&path)?;
        self.layout.print_deleted(call, summarize(&item))
    }

    pub fn set_status(&self, call: &Call<'_>, status: &str) -> Result {
        let item = call.patch(&self.find(call)?, &json!({ "status": status }))?;
        self.layout.print(call, summarize(&item))
    }
}

fn permission(action: &str, resource: &Value) -> Value {
    json!({ "action": action, "resource": resource })
}

/// The permissions of `--read-bucket` and `--write-bucket`. An empty id must not pass, as it would mean all buckets.
fn bucket_permissions(call: &Call<'_>) -> Result<Vec<Value>> {
    let mut permissions = Vec::new();
    for action in ACTIONS {
        for id in call.flags.all(&format!("{action}-bucket")) {
            permissions.push(permission(
                action,
                &json!({ "type": "buckets", "id": checked_id(id)? }),
            ));
        }
    }
    Ok(permissions)
}

/// The id of the user with this name, or else of the sender.
fn find_user_id(call: &Call<'_>, name: Option<&str>) -> Result<String> {
    let user = match name {
        Some(_) => call.get(&with_query(USERS, &[("name", name)]))?["users"][0].take(),
        None => call.get("/api/v2/me")?,
    };
    Ok(checked_id(&text(&user["id"]))?.to_string())
}

fn create_token(call: &Call<'_>) -> Result {
    let flags = &call.flags;
    flags.exclude("all-access", "operator")?;
    let (is_operator, has_all_access) = (flags.is_set("operator"), flags.is_set("all-access"));
    let (organization, user) = (
        call.organization_id()?,
        find_user_id(call, flags.get("user"))?,
    );
    let (mut permissions, mut broad) = (bucket_permissions(call)?, Vec::new());
    let kinds = call.get("/api/v2/resources")?;
    let kinds = kinds
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str);
    for kind in kinds.filter(|kind| *kind != "instance") {
        let in_organization = json!({ "type": kind, "orgID": organization });
        // Users belong to no organization, so a permission within one would cover none of them.
        let flagged = match kind {
            "users" => json!({ "type": kind }),
            _ => in_organization.clone(),
        };
        for action in ACTIONS {
            if flags.is_set(&format!("{action}-{}", kind.replace("dbrp", "dbrps"))) {
                permissions.push(permission(action, &flagged));
            }
            let resource = match kind {
                _ if is_operator => json!({ "type": kind }),
                "orgs" if action == "write" => continue,
                "orgs" => json!({ "type": kind, "id": organization }),
                "users" => json!({ "type": kind, "id": user }),
                _ => in_organization.clone(),
            };
            broad.push(permission(action, &resource));
        }
    }
    if is_operator || has_all_access {
        if !permissions.is_empty() {
            return Err(
                "--all-access and --operator cannot be combined with other permissions".into(),
            );
        }
        permissions = broad;
    }
    let body = json!({ "orgID": organization, "userID": user, "description": flags.get("description"), "permissions": permissions });
    TOKENS
        .layout
        .print(call, summarize(&call.post(TOKENS.path, &body)?))
}

/// The body that sets the password in `--password`, or one that is typed. It is checked here, so that no user is
/// created only to be left without one.
fn password_body(call: &Call<'_>) -> Result<Value> {
    let password = match call.flags.get("password") {
        None if io::stdin().is_terminal() => ask_for_password("Please type new password: ")?,
        _ => call.required("password")?.to_string(),
    };
    if !(8..=72).contains(&password.len()) {
        return Err("passwords must be between 8 and 72 characters long".into());
    }
    Ok(json!({ "password": password }))
}

fn create_login(call: &Call<'_>) -> Result {
    call.flags.exclude("password", "no-password")?;
    let password = (!call.flags.is_set("no-password"))
        .then(|| password_body(call))
        .transpose()?;
    let body = json!({
        "token": call.required("username")?,
        "orgID": call.organization()?,
        "description": call.flags.get("description"),
        "permissions": bucket_permissions(call)?,
    });
    let login = call.post(LOGINS.path, &body)?;
    if let Some(password) = password {
        call.post(
            &format!("{}/{}/password", LOGINS.path, text(&login["id"])),
            &password,
        )?;
    }
    LOGINS.layout.print(call, summarize(&login))
}

fn set_login_password(call: &Call<'_>) -> Result {
    let path = format!("{}/password", LOGINS.find(call)?);
    call.post(&path, &password_body(call)?).map(drop)
}

fn list_organizations(call: &Call<'_>) -> Result {
    let parameters = [
        ("org", call.flags.get("name")),
        ("orgID", call.flags.get("id")),
    ];
    NAMED.print_list(
        call,
        call.list(&with_query("/api/v2/orgs", &parameters), "orgs")?,
    )
}

fn create_user(call: &Call<'_>) -> Result {
    let password = call
        .flags
        .is_set("password")
        .then(|| password_body(call))
        .transpose()?;
    let members = format!("/api/v2/orgs/{}/members", call.organization_id()?);
    let user = call.post(USERS, &json!({ "name": call.required_setting("name")? }))?;
    call.post(&members, &json!({ "id": user["id"] }))?;
    if let Some(password) = password {
        call.post(
            &format!("{USERS}/{}/password", text(&user["id"])),
            &password,
        )?;
    }
    NAMED.print(call, user)
}

fn list_users(call: &Call<'_>) -> Result {
    let parameters = [
        ("name", call.flags.get("name")),
        ("id", call.flags.get("id")),
    ];
    NAMED.print_list(call, call.list(&with_query(USERS, &parameters), "users")?)
}

fn set_user_password(call: &Call<'_>) -> Result {
    let path = match call.flags.get("id") {
        Some(_) => call.item_path(USERS)?,
        None => format!(
            "{USERS}/{}",
            find_user_id(call, Some(call.required("name")?))?
        ),
    };
    call.post(&format!("{path}/password"), &password_body(call)?)?;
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
    NAMED.print_deleted(call, user)
}
