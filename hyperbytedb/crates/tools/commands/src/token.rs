//! `hyperbytedb token`: creates, lists and revokes the tokens of a running node.

use std::process::ExitCode;
use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};
use client::connection::{Connection, ConnectionError};
use client::output::{format_table, format_value, print, print_json, report_outcome, warn};
use hyper::Method;
use serde_json::{Value, json};
use storage::{Permission, ResourceId, ResourceType};

const PATH: &str = "/api/v2/authorizations";
/// Longer than a cluster takes to apply a change or to refuse it.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// Create, list and revoke tokens.
///
/// A token is a credential with rights on single buckets. Name a bucket as `database/policy`, or as `database` for the
/// default retention policy of that database. If you may read the organization, so may the tokens that you create.
#[derive(Debug, Clone, Args)]
pub struct TokenCommand {
    #[command(subcommand)]
    action: TokenAction,
    /// Print the node's response as JSON
    #[arg(long, global = true)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Clone, Subcommand)]
enum TokenAction {
    /// Create a token and print it; it cannot be shown again
    Create(NewToken),
    /// List the tokens with their rights
    List,
    /// Delete a token
    Revoke {
        /// The id that `list` shows
        #[arg(value_parser = parse_id)]
        id: ResourceId,
    },
}

#[derive(Debug, Clone, Args)]
#[command(group(ArgGroup::new("rights").required(true).multiple(true)))]
struct NewToken {
    /// Allow reading this bucket; can be repeated
    #[arg(long, value_name = "BUCKET", group = "rights", value_parser = parse_bucket)]
    read: Vec<String>,
    /// Allow writing, changing and deleting this bucket; can be repeated
    #[arg(long, value_name = "BUCKET", group = "rights", value_parser = parse_bucket)]
    write: Vec<String>,
    /// Allow reading all buckets, including future ones
    #[arg(long, group = "rights")]
    read_all: bool,
    /// Allow writing, creating, changing and deleting all buckets
    #[arg(long, group = "rights")]
    write_all: bool,
    /// Allow all that an admin may do
    #[arg(long, group = "rights")]
    operator: bool,
    /// What the token is for
    #[arg(long, default_value = "")]
    description: String,
    /// The user that the token belongs to (default: you). Dropping that user also deletes the token
    #[arg(long, value_name = "USER")]
    owner: Option<String>,
}

fn parse_id(text: &str) -> Result<ResourceId, &'static str> {
    ResourceId::parse(text).ok_or("an id has 16 hexadecimal digits")
}

/// A permission without a name is for all buckets, so an unset shell variable must not pass.
fn parse_bucket(text: &str) -> Result<String, &'static str> {
    let name = (!text.is_empty()).then(|| text.to_string());
    name.ok_or("the name is empty")
}

impl NewToken {
    fn permissions(&self) -> Vec<Value> {
        let mut permissions = Vec::new();
        for (action, names, is_all) in [
            ("read", &self.read, self.read_all),
            ("write", &self.write, self.write_all),
        ] {
            let names = names.iter().map(Some).chain(is_all.then_some(None));
            permissions.extend(names.map(|name| {
                json!({ "action": action, "resource": { "type": ResourceType::Buckets, "name": name } })
            }));
        }
        let operator = Permission::operator().filter(|_| self.operator);
        permissions.extend(operator.map(|permission| {
            json!({ "action": permission.action, "resource": { "type": permission.resource } })
        }));
        permissions
    }
}

pub fn run(command: &TokenCommand) -> ExitCode {
    report_outcome(execute(command))
}

fn execute(command: &TokenCommand) -> Result<(), ConnectionError> {
    let request = |method, path: &str, body: Option<&Value>| {
        command
            .connection
            .request_json(method, path, body, REQUEST_TIMEOUT)
    };
    let (response, text) = match &command.action {
        TokenAction::Create(new) => {
            let session = request(Method::GET, "/api/v1/session", None)?;
            let mut permissions = new.permissions();
            if !new.operator {
                let is_admin = session["admin"] == true;
                permissions.extend(organization_permission(&command.connection, is_admin)?);
            }

            let body = json!({
                "description": new.description,
                "user": new.owner,
                "permissions": permissions,
            });
            let token = request(Method::POST, PATH, Some(&body))?;
            if session["authentication"] == false {
                warn(
                    "authentication is off, so the token protects nothing until auth.enabled is set",
                );
            }
            let text = format!("{}\n", format_value(&token["token"]));
            (token, text)
        }
        TokenAction::List => {
            let list = request(Method::GET, PATH, None)?;
            let text = format_list(&list);
            (list, text)
        }
        TokenAction::Revoke { id } => {
            command.connection.announce_node();
            request(Method::DELETE, &format!("{PATH}/{id}"), None)?;
            (json!({ "id": id }), format!("revoked token {id}\n"))
        }
    };
    if command.json {
        print_json(&response);
    } else {
        print(&text);
    }
    Ok(())
}

/// The permission to read the organization, if the creator may grant it. Many programs look up the organization before
/// they use a bucket.
fn organization_permission(
    connection: &Connection,
    is_admin: bool,
) -> Result<Option<Value>, ConnectionError> {
    let mut resource = json!({ "type": ResourceType::Orgs });
    if !is_admin {
        // A migration can change the id, but others may have the right only for that.
        let list = connection.request_json(Method::GET, "/api/v2/orgs", None, REQUEST_TIMEOUT)?;
        let Some(id) = list["orgs"][0]["id"].as_str() else {
            return Ok(None);
        };
        resource["id"] = id.into();
    }

    Ok(Some(json!({ "action": "read", "resource": resource })))
}

fn format_list(list: &Value) -> String {
    let members = ["id", "user", "status", "description"];
    let header = members
        .iter()
        .chain(&["rights"])
        .map(|name| name.to_uppercase());
    let mut rows = vec![header.collect::<Vec<_>>()];
    for token in list["authorizations"].as_array().into_iter().flatten() {
        let permissions = token["permissions"].as_array().into_iter().flatten();
        let rights: Vec<String> = permissions.map(format_permission).collect();
        let cells = members.iter().map(|member| format_value(&token[*member]));
        rows.push(cells.chain([rights.join(", ")]).collect());
    }
    format_table(&rows)
}

fn format_permission(permission: &Value) -> String {
    let action = format_value(&permission["action"]);
    let resource = &permission["resource"];
    let kind = format_value(&resource["type"]);
    match (resource["name"].as_str(), resource["id"].as_str()) {
        (Some(name), _) => format!("{action} {name}"),
        (None, Some(id)) => format!("{action} {kind}/{id}"),
        (None, None) => format!("{action} all {kind}"),
    }
}
