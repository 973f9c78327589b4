//! `org members`.

use api_types::{User, UserBody, UserList, json_name};
use client::output::print;

use super::Result;
use super::call::{Call, checked_id};
use super::command::{Command, Flag, LIST, ORG, Word};
use super::output::{Layout, optional_cell};

const MEMBERS: Word = &["members"];

const NAME_FLAG: Flag = Flag::name("the organization, like --org");
const ID_FLAG: Flag = Flag::id("the organization, like --org-id");
const MEMBER_FLAG: Flag = Flag::value("member", "ID", "the user").or(&["m"]);

pub(super) const COMMANDS: &[Command] = &[
    Command {
        words: &[ORG, MEMBERS, LIST],
        help: "List the owners and the members of the organization",
        operands: None,
        flags: &[NAME_FLAG, ID_FLAG],
        run: list,
    },
    Command {
        words: &[ORG, MEMBERS, &["add"]],
        help: "Make a user a member of the organization",
        operands: None,
        flags: &[
            MEMBER_FLAG,
            Flag::switch("owner", "make the user an owner"),
            NAME_FLAG,
            ID_FLAG,
        ],
        run: add,
    },
    Command {
        words: &[ORG, MEMBERS, &["remove"]],
        help: "Take the role of a member or an owner from a user",
        operands: None,
        flags: &[MEMBER_FLAG, NAME_FLAG, ID_FLAG],
        run: remove,
    },
];

const MEMBER: Layout<User> = Layout {
    headers: &["ID", "Name", "User Type", "Status"],
    cells: |user| {
        vec![
            user.id.clone(),
            user.name.clone(),
            optional_cell(user.role.as_ref()),
            json_name(user.status),
        ]
    },
    sorts_keys: true,
};

fn organization_id(call: &Call<'_>) -> Result<String> {
    match call.flags.get("id").or(call.flags.get("name")) {
        Some(organization) => call.find_organization_id(Some(organization)),
        None => call.organization_id(),
    }
}

/// `role` is `owners` or `members`.
fn role_path(organization: &str, role: &str) -> String {
    format!("/api/v2/orgs/{organization}/{role}")
}

fn list_role(call: &Call<'_>, organization: &str, role: &str) -> Result<Vec<User>> {
    call.list::<UserList>(&role_path(organization, role))
}

fn list(call: &Call<'_>) -> Result {
    let organization = organization_id(call)?;
    let mut users = list_role(call, &organization, "owners")?;
    users.extend(list_role(call, &organization, "members")?);
    MEMBER.print_list(call, &users)
}

fn add(call: &Call<'_>) -> Result {
    let user = checked_id(call.required("member")?)?;
    let organization = organization_id(call)?;
    let role = if call.flags.is_set("owner") {
        "owners"
    } else {
        "members"
    };

    let body = UserBody {
        id: Some(user.to_string()),
        ..UserBody::default()
    };
    call.submit(&role_path(&organization, role), &body)?;
    print(&format!(
        "added the user {user} to the {role} of the organization {organization}\n"
    ));
    Ok(())
}

fn remove(call: &Call<'_>) -> Result {
    let user = checked_id(call.required("member")?)?;
    let organization = organization_id(call)?;
    let owners = list_role(call, &organization, "owners")?;
    let is_owner = owners.iter().any(|owner| owner.id == user);
    let role = if is_owner { "owners" } else { "members" };

    call.delete(&format!("{}/{user}", role_path(&organization, role)))?;
    print(&format!(
        "removed the user {user} from the {role} of the organization {organization}\n"
    ));
    Ok(())
}
