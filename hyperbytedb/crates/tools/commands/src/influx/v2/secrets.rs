//! `secret`.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal};

use api_types::{SecretList, SecretNamesBody};
use serde::Serialize;
use serde::de::IgnoredAny;

use super::Result;
use super::call::Call;
use super::command::{Command, DELETE, Flag, LIST, UPDATE, Word};
use super::output::Layout;
use crate::password::ask_for_password;

const SECRET_WORD: Word = &["secret"];
const KEY_FLAG: Flag = Flag::value("key", "NAME", "the name of the secret").or(&["k"]);

#[rustfmt::skip]
pub(super) const COMMANDS: &[Command] = &[
    Command {
        words: &[SECRET_WORD, LIST],
        help: "List the names of the secrets",
        operands: None,
        flags: &[],
        run: list,
    },
    Command {
        words: &[SECRET_WORD, UPDATE],
        help: "Create or replace a secret",
        operands: None,
        flags: &[KEY_FLAG, Flag::value("value", "TEXT", "its value (default: ask on the terminal)").or(&["v"])],
        run: update,
    },
    Command {
        words: &[SECRET_WORD, DELETE],
        help: "Delete a secret",
        operands: None,
        flags: &[KEY_FLAG],
        run: delete,
    },
];

#[derive(Serialize)]
struct SecretName {
    key: String,
    #[serde(rename = "orgID")]
    org_id: String,
}

const SECRET: Layout<SecretName> = Layout {
    headers: &["Key", "Organization ID"],
    cells: |secret| vec![secret.key.clone(), secret.org_id.clone()],
    sorts_keys: false,
};

fn path(org_id: &str) -> String {
    format!("/api/v2/orgs/{org_id}/secrets")
}

fn selected(call: &Call<'_>) -> Result<SecretName> {
    Ok(SecretName {
        key: call.required("key")?.to_string(),
        org_id: call.organization_id()?,
    })
}

fn list(call: &Call<'_>) -> Result {
    let org_id = call.organization_id()?;
    let names = call.get::<SecretList>(&path(&org_id))?.secrets.into_iter();
    let secrets: Vec<_> = names
        .map(|key| SecretName {
            key,
            org_id: org_id.clone(),
        })
        .collect();
    SECRET.print_list(call, &secrets)
}

fn update(call: &Call<'_>) -> Result {
    let secret = selected(call)?;
    let value = match call.flags.get("value") {
        None if io::stdin().is_terminal() => ask_for_password("Please type your secret: ")?,
        _ => call.required("value")?.to_string(),
    };

    call.patch::<IgnoredAny>(
        &path(&secret.org_id),
        &BTreeMap::from([(&secret.key, value)]),
    )?;
    SECRET.print(call, &secret)
}

fn delete(call: &Call<'_>) -> Result {
    let secret = selected(call)?;
    let body = SecretNamesBody {
        secrets: Some(vec![secret.key.clone()]),
    };
    call.submit(&format!("{}/delete", path(&secret.org_id)), &body)?;
    SECRET.print_deleted(call, &secret)
}
