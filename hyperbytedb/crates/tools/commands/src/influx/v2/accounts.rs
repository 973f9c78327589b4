//! `org`, `user`, `auth` and `v1 auth`.

use std::io::{self, IsTerminal};

use client::output::print;
use serde_json::{Value, json};

use super::Result;
use super::call::{Call, checked_id, with_query};
use super::output::{Layout, cells, text};
use crate::password::ask_for_password;

const USERS: &str = "/api/v2/users";
const ACTIONS: [&str; 2] = ["read", "write"];

pub(super) const TOKEN_FLAGS: &str = "description,d user,u all-access! operator! read-bucket write-bucket read-annotations! write-annotations! \
    read-authorizations! write-authorizations! read-buckets! write-buckets! read-checks! write-checks! \
    read-dashboards! write-dashboards! read-dbrps! write-dbrps! read-documents! write-documents! read-labels! \
    write-labels! read-notebooks! write-notebooks! read-notificationEndpoints! write-notificationEndpoints! \
    read-notificationRules! write-notificationRules! read-orgs! write-orgs! read-remotes! write-remotes! \
    read-replications! write-replications! read-scrapers! write-scrapers! read-secrets! write-secrets! \
    read-sources! write-sources! read-tasks! write-tasks! read-telegrafs! write-telegrafs! read-users,read-user! \
    write-users,write-user! read-variables! write-variables! read-views! write-views!";

const NAMED: Layout = Layout {
    headers: &["ID", "Name"],
    cells: |item| cells(item, &["id", "name"]),
    sorts_keys: true,
};

/// Tokens, or logins for 1.x clients.
pub(super) struct Authorizations {
    path: &'static str,
    id_parameter: &'static str,
    layout: Layout,
}

pub(super) const TOKENS: Authorizations = Authorizations {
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
pub(super) const LOGINS: Authorizations = Authorizations {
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

pub(super) fn create_token(call: &Call<'_>) -> Result {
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
        for action in ACTIONS {
            if flags.is_set(&format!("{action}-{}", kind.replace("dbrp", "dbrps"))) {
                permissions.push(permission(action, &in_organization));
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

pub(super) fn create_login(call: &Call<'_>) -> Result {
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

pub(super) fn set_login_password(call: &Call<'_>) -> Result {
    let path = format!("{}/password", LOGINS.find(call)?);
    call.post(&path, &password_body(call)?).map(drop)
}

pub(super) fn list_organizations(call: &Call<'_>) -> Result {
    let parameters = [
        ("org", call.flags.get("name")),
        ("orgID", call.flags.get("id")),
    ];
    NAMED.print_list(
        call,
        call.list(&with_query("/api/v2/orgs", &parameters), "orgs")?,
    )
}

pub(super) fn create_user(call: &Call<'_>) -> Result {
    let password = call
        .flags
        .is_set("password")
        .then(|| password_body(call))
        .transpose()?;
    let members = format!("/api/v2/orgs/{}/members", call.organization_id()?);
    let user = call.post(USERS, &json!({ "name": call.required("name")? }))?;
    call.post(&members, &json!({ "id": user["id"] }))?;
    if let Some(password) = password {
        call.post(
            &format!("{USERS}/{}/password", text(&user["id"])),
            &password,
        )?;
    }
    NAMED.print(call, user)
}

pub(super) fn list_users(call: &Call<'_>) -> Result {
    let parameters = [
        ("name", call.flags.get("name")),
        ("id", call.flags.get("id")),
    ];
    NAMED.print_list(call, call.list(&with_query(USERS, &parameters), "users")?)
}

pub(super) fn set_user_password(call: &Call<'_>) -> Result {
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

pub(super) fn delete_user(call: &Call<'_>) -> Result {
    let path = call.item_path(USERS)?;
    let user = call.get(&path)?;
    call.delete(&path)?;
    NAMED.print_deleted(call, user)
}
