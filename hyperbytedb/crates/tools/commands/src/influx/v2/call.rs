//! The settings of a command, and its requests. Flags beat variables, which beat the configs file.

use std::cell::OnceCell;
use std::fs;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::time::Duration;

use client::connection::Connection;
use client::output::print;
use config::client_configs::{self, ClientConfig, ClientConfigs};
use config::influxdb2::INIT_PREFIX;
use hyper::Method;
use serde_json::Value;
use url::form_urlencoded::Serializer;

use super::Result;
use crate::go_flags::{GoFlags, environment_variable};
use crate::health::local_endpoint;
use crate::influx::connection_from_flags;
use crate::influxd::NodeTarget;

const PING_TIMEOUT: Duration = Duration::from_secs(10);
/// Longer than a cluster takes to apply a change or a delete, or to refuse it.
pub(super) const REQUEST_TIMEOUT: Duration = import::STATEMENT_TIMEOUT;
const LOGIN_ADVICE: &str = "pass a token that has this right with --token, or in INFLUX_TOKEN";
const VARIABLES: [(&str, &str); 12] = [
    ("host", "INFLUX_HOST"),
    ("token", "INFLUX_TOKEN"),
    ("org", "INFLUX_ORG"),
    ("org-id", "INFLUX_ORG_ID"),
    ("skip-verify", "INFLUX_SKIP_VERIFY"),
    ("configs-path", client_configs::PATH_VARIABLE),
    ("active-config", "INFLUX_ACTIVE_CONFIG"),
    ("hide-headers", "INFLUX_HIDE_HEADERS"),
    ("json", "INFLUX_OUTPUT_JSON"),
    ("bucket", "INFLUX_BUCKET_NAME"),
    ("bucket-id", "INFLUX_BUCKET_ID"),
    ("precision", "INFLUX_PRECISION"),
];

pub(super) struct Call<'a> {
    pub flags: GoFlags,
    /// The flags of 1.x before the command.
    outer: &'a GoFlags,
    version: &'a str,
    api: OnceCell<Connection>,
}

/// Where a node is.
pub(super) struct Address {
    pub url: String,
    certificate: Option<String>,
    /// True if nothing named a node, so that it is that of this machine's configuration.
    is_local: bool,
}

enum Login {
    Token(String),
    Password(String, String),
}

pub(super) fn ping(call: &Call<'_>) -> Result {
    // A health check must not fail because of a file that only another user may read.
    let address = call.address(&call.config().unwrap_or_default())?;
    let connection = call.connect(&address)?;
    connection.request_json(Method::GET, "/ping", None, PING_TIMEOUT)?;
    print("OK\n");
    Ok(())
}

pub(super) fn version(call: &Call<'_>) -> Result {
    print(&format!("Influx CLI {} (HyperbyteDB)\n", call.version));
    Ok(())
}

/// A path with those parameters that have a value.
pub(super) fn with_query(path: &str, parameters: &[(&str, Option<&str>)]) -> String {
    let given = parameters
        .iter()
        .filter_map(|(name, value)| Some((name, (*value)?)));
    format!(
        "{path}?{}",
        Serializer::new(String::new()).extend_pairs(given).finish()
    )
}

/// Checks an id before it becomes part of a path.
pub(super) fn checked_id(id: &str) -> Result<&str> {
    let parsed = storage::ResourceId::parse(id);
    Ok(parsed
        .map(|_| id)
        .ok_or("an id must have 16 hexadecimal digits")?)
}

/// A variable with which the container's first start was set up, or the content of the file that stands for it.
fn init_secret(name: &str) -> Option<String> {
    let file = environment_variable(&format!("{INIT_PREFIX}{name}_FILE"));
    let text = file.and_then(|path| fs::read_to_string(path).ok());
    let text = text.map(|text| text.trim_end_matches(['\r', '\n']).to_string());
    text.or_else(|| environment_variable(&format!("{INIT_PREFIX}{name}")))
}

impl<'a> Call<'a> {
    pub fn new(flags: GoFlags, outer: &'a GoFlags, version: &'a str) -> Self {
        Self {
            flags,
            outer,
            version,
            api: OnceCell::new(),
        }
    }

    /// The value of a flag, or else that of its variable.
    pub fn setting(&self, name: &str) -> Option<String> {
        self.flags.get(name).map(str::to_string).or_else(|| {
            let (_, variable) = VARIABLES.iter().find(|(flag, _)| *flag == name)?;
            environment_variable(variable)
        })
    }

    pub fn is_on(&self, name: &str) -> bool {
        let value = self.setting(name);
        value.is_some_and(|value| matches!(&*value.to_ascii_lowercase(), "1" | "t" | "true"))
    }

    pub fn required(&self, name: &str) -> Result<&str> {
        Ok(self
            .flags
            .get(name)
            .ok_or(format!("Required flag {name:?} not set"))?)
    }

    /// The path of the resource that `--id` names.
    pub fn item_path(&self, collection: &str) -> Result<String> {
        Ok(format!(
            "{collection}/{}",
            checked_id(self.required("id")?)?
        ))
    }

    /// The id or the name in `--NAME-id` or `--NAME`, or else in their variables.
    pub fn id_or_name(&self, name: &str) -> Option<String> {
        let id = format!("{name}-id");
        let given = self
            .flags
            .get(&id)
            .or(self.flags.get(name))
            .map(str::to_string);
        given
            .or_else(|| self.setting(&id))
            .or_else(|| self.setting(name))
    }

    /// The id or the name of the organization. The node takes either for the other, and needs neither.
    pub fn organization(&self) -> Result<Option<String>> {
        match self.id_or_name("org") {
            None => Ok(Some(self.config()?.org).filter(|name| !name.is_empty())),
            given => Ok(given),
        }
    }

    pub fn organization_id(&self) -> Result<String> {
        let organization = self.organization()?;
        let list = self.get(&with_query(
            "/api/v2/orgs",
            &[("org", organization.as_deref())],
        ))?;
        let id = list["orgs"][0]["id"].as_str();
        Ok(id
            .ok_or("the token may not read the organization")?
            .to_string())
    }

    pub fn configs_path(&self) -> Result<PathBuf> {
        let in_home =
            || Some(Path::new(&environment_variable("HOME")?).join(".influxdbv2/configs"));
        let path = self
            .setting("configs-path")
            .map(PathBuf::from)
            .or_else(in_home);
        Ok(path.ok_or("set HOME or INFLUX_CONFIGS_PATH")?)
    }

    pub fn configs(&self) -> Result<ClientConfigs> {
        let Ok(path) = self.configs_path() else {
            return Ok(ClientConfigs::default());
        };
        Ok(ClientConfigs::load(&path).map_err(|error| format!("{}: {error}", path.display()))?)
    }

    /// The selected entry of the configs file; an empty one if there is none.
    fn config(&self) -> Result<ClientConfig> {
        let mut configs = self.configs()?;
        Ok(match self.setting("active-config") {
            Some(name) => configs
                .0
                .remove(&name)
                .ok_or(format!("config {name:?} is not found"))?,
            None => configs
                .active()
                .map(|(_, config)| config.clone())
                .unwrap_or_default(),
        })
    }

    pub fn address(&self, config: &ClientConfig) -> Result<Address> {
        let has_outer = ["host", "port", "ssl", "path-prefix"]
            .iter()
            .any(|flag| self.outer.is_set(flag));
        let url = if has_outer && !self.flags.is_set("host") {
            Some(connection_from_flags(self.outer)?.redacted_url())
        } else {
            self.setting("host")
                .or(Some(config.url.clone()).filter(|url| !url.is_empty()))
        };
        let is_local = url.is_none();
        let (url, certificate) = match url {
            Some(url) => (url, None),
            None => local_endpoint(&config::load(None).unwrap_or_default()),
        };
        let certificate = environment_variable("SSL_CERT_FILE").or(certificate);
        Ok(Address {
            url,
            certificate: certificate.filter(|_| !self.skips_verification()),
            is_local,
        })
    }

    pub fn skips_verification(&self) -> bool {
        self.is_on("skip-verify") || self.outer.is_set("unsafeSsl")
    }

    /// A connection without credentials.
    pub fn connect(&self, address: &Address) -> Result<Connection> {
        Ok(
            Connection::from_url(&address.url, address.certificate.clone())?
                .with_unix_socket(self.outer.get("socket").map(PathBuf::from))
                .accepting_any_certificate(self.skips_verification())
                .with_login_advice(LOGIN_ADVICE),
        )
    }

    fn target(&self) -> Result<(Address, Login)> {
        let config = self.config()?;
        let address = self.address(&config)?;
        let token = self
            .setting("token")
            .or(Some(config.token).filter(|token| !token.is_empty()));
        // As in InfluxData's program, a config's token goes to any `--host`. The variables of the first start do not.
        let init = |name| init_secret(name).filter(|_| address.is_local);
        let login = match (
            token.or_else(|| init("ADMIN_TOKEN")),
            init("USERNAME").zip(init("PASSWORD")),
        ) {
            (None, Some((user, password))) => Login::Password(user, password),
            // Without authentication, any token gets the answers of 2.x.
            (token, _) => Login::Token(token.unwrap_or_else(|| "none".to_string())),
        };
        Ok((address, login))
    }

    /// The connection for routes outside `/api/v2/`.
    pub fn connection(&self) -> Result<Connection> {
        let (address, login) = self.target()?;
        let connection = self.connect(&address)?;
        Ok(match login {
            Login::Token(token) => connection.with_token(&token),
            Login::Password(user, password) => connection.with_login(user, password),
        })
    }

    /// The connection for routes below `/api/v2/`.
    pub fn api(&self) -> Result<&Connection> {
        if let Some(connection) = self.api.get() {
            return Ok(connection);
        }
        let mut connection = self.connection()?;
        if matches!(self.target()?.1, Login::Password(..)) {
            connection = connection.to_v2_client(REQUEST_TIMEOUT)?;
        }
        Ok(self.api.get_or_init(|| connection))
    }

    /// The node for the code of `influxd`, where a token serves as the password.
    pub fn node(&self) -> Result<NodeTarget> {
        let (address, login) = self.target()?;
        let login = match login {
            Login::Token(token) => ("token".to_string(), token),
            Login::Password(user, password) => (user, password),
        };
        Ok(NodeTarget {
            url: address.url,
            certificate: address.certificate,
            login: Some(login),
        })
    }

    pub fn send(&self, method: Method, path: &str, body: Option<&Value>) -> Result<Value> {
        let connection = if path.starts_with("/api/v2/") {
            self.api()?.clone()
        } else {
            self.connection()?
        };
        Ok(connection.request_json(method, path, body, REQUEST_TIMEOUT)?)
    }

    pub fn get(&self, path: &str) -> Result<Value> {
        self.send(Method::GET, path, None)
    }

    pub fn post(&self, path: &str, body: &Value) -> Result<Value> {
        self.send(Method::POST, path, Some(body))
    }

    pub fn patch(&self, path: &str, body: &Value) -> Result<Value> {
        self.send(Method::PATCH, path, Some(body))
    }

    pub fn delete(&self, path: &str) -> Result {
        self.send(Method::DELETE, path, None).map(drop)
    }

    /// The items in `member` of all pages of a list.
    pub fn list(&self, path: &str, member: &str) -> Result<Vec<Value>> {
        let (mut items, mut next) = (Vec::new(), Some(path.to_string()));
        while let Some(path) = next {
            let page = self.get(&path)?;
            items.extend(page[member].as_array().into_iter().flatten().cloned());
            next = page["links"]["next"].as_str().map(str::to_string);
        }
        Ok(items)
    }

    /// Applies `--offset` and `--limit`.
    pub fn select(&self, items: Vec<Value>) -> Result<Vec<Value>> {
        let offset = self.flags.parsed("offset", "a number")?.unwrap_or(0);
        let limit = self
            .flags
            .parsed("limit", "a number")?
            .filter(|limit| *limit > 0);
        Ok(items
            .into_iter()
            .skip(offset)
            .take(limit.unwrap_or(usize::MAX))
            .collect())
    }

    pub fn operand(&self) -> Result<Option<&str>> {
        match self.flags.operands.as_slice() {
            [] => Ok(None),
            [operand] => Ok(Some(operand)),
            _ => Err("expected at most one argument besides the flags".into()),
        }
    }

    /// The Flux in `--file`, in the operand, in the file after its `@`, or on standard input.
    pub fn script(&self) -> Result<String> {
        let read =
            |path: &str| fs::read_to_string(path).map_err(|error| format!("{path}: {error}"));
        Ok(match (self.flags.get("file"), self.operand()?) {
            (Some(_), Some(_)) => return Err("give either --file or an argument".into()),
            (None, None) if io::stdin().is_terminal() => return Err("no Flux was given".into()),
            (None, None | Some("-")) | (Some("-"), None) => io::read_to_string(io::stdin())?,
            (Some(path), None) => read(path)?,
            (None, Some(text)) => text
                .strip_prefix('@')
                .map_or_else(|| Ok(text.to_string()), read)?,
        })
    }
}
