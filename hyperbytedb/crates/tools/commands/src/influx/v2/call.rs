//! The settings of a command, and its requests. Flags beat variables, which beat the configs file.

use std::cell::OnceCell;
use std::fs;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::time::Duration;

use api_types::{List, OrganizationList, V2_BUCKETS_HEADER};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use client::connection::{Connection, PLACEHOLDER_TOKEN};
use client::login::{self, TOKEN_USER};
use client::output::{CommandError, print};
use client::retry::Repetition;
use client::server_url::DEFAULT_URL;
use config::client_configs::{AmbiguousConfigs, ClientConfig, ClientConfigs};
use config::influxdb2::INIT_PREFIX;
use hyper::Method;
use hyper::header::{HeaderName, HeaderValue};
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;
use url::form_urlencoded::Serializer;

use super::Result;
use super::apply::APPLY_WORD;
use super::buckets::BUCKET_WORD;
use super::command::Command;
use super::export::EXPORT_WORD;
use crate::go_flags::{FlagError, GoFlags, environment_variable};
use crate::health::local_endpoint;
use crate::influx::{ADDRESS_FLAGS, address_from_variable, connection_from_flags, names_address};
use crate::influxd::NodeTarget;
use crate::password::ask_for_password;

const PING_TIMEOUT: Duration = Duration::from_secs(10);
/// Longer than a cluster takes to apply a change or a delete, or to refuse it.
pub(super) const REQUEST_TIMEOUT: Duration = import::STATEMENT_TIMEOUT;
const LOGIN_ADVICE: &str = "pass a token that has this right with --token, or in INFLUX_TOKEN";
/// The commands that a login elsewhere must not redirect, because health checks and nightly jobs run them.
const LOCAL_COMMANDS: [&str; 3] = ["ping", "backup", "restore"];
/// The last words of the commands that may destroy something. An update can shorten a bucket's retention.
const DESTRUCTIVE_WORDS: [&str; 7] = [
    "delete",
    "remove",
    "update",
    "password",
    "set-password",
    "inactive",
    "set-inactive",
];

#[rustfmt::skip]
pub(super) const COMMANDS: &[Command] = &[
    Command {
        words: &[&["ping"]],
        help: "Check that the node responds",
        operands: None,
        flags: &[],
        run: ping,
    },
    Command {
        words: &[&["version"]],
        help: "Print the version of this program",
        operands: None,
        flags: &[],
        run: version,
    },
];

pub(super) struct Call<'a> {
    command: &'static Command,
    pub flags: GoFlags,
    /// The flags of 1.x before the command.
    outer: &'a GoFlags,
    version: &'a str,
    api: OnceCell<Connection>,
    /// Kept because a password may have to be typed.
    target: OnceCell<(Address, Login)>,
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
    /// The connection supplies the credentials of `hyperbytedb login`.
    Stored,
    Missing,
}

fn ping(call: &Call<'_>) -> Result {
    // A health check must not fail because of a file that only another user may read.
    let mut config = ClientConfig::default();
    if let Ok(configs) = call.configs() {
        let selected = match call.named_config(&configs)? {
            None => configs.current().unwrap_or_else(|_| configs.first_active()),
            named => named,
        };
        config = selected
            .map(|(_, config)| config.clone())
            .unwrap_or_default();
    }

    let address = call.address(&config)?;
    let connection = call.connect(&address)?;
    connection.request_json_with(Repetition::Never, Method::GET, "/ping", None, PING_TIMEOUT)?;
    print("OK\n");
    Ok(())
}

fn version(call: &Call<'_>) -> Result {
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

/// Sends a request to a management route, and parses the response.
pub(super) fn request<T: DeserializeOwned>(
    connection: &Connection,
    method: Method,
    path: &str,
    body: Option<&Value>,
) -> Result<T> {
    let response = connection.request_json(method, path, body, REQUEST_TIMEOUT)?;
    serde_json::from_value(response)
        .map_err(|error| format!("the response is not that of InfluxDB 2.x: {error}").into())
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

fn missing_flag(name: &str) -> CommandError {
    format!("Required flag {name:?} not set").into()
}

fn parse_header(header: &str) -> Option<(&str, &str)> {
    let (name, value) = header.split_once(':')?;
    let is_valid =
        HeaderName::try_from(name.trim()).is_ok() && HeaderValue::try_from(value).is_ok();
    is_valid.then_some((name.trim(), value.trim()))
}

/// The user and the password in the `cookie` of a config. A missing password is asked for.
fn login_from_cookie(cookie: &str) -> Result<Login> {
    let text = BASE64_STANDARD
        .decode(cookie)
        .ok()
        .and_then(|bytes| String::from_utf8(bytes).ok());
    let text = text.ok_or(
        "the cookie of the config is not Base64: set it again with `hyperbytedb influx config set`",
    )?;
    match text.split_once(':') {
        Some((user, password)) => Ok(Login::Password(user.to_string(), password.to_string())),
        None if io::stdin().is_terminal() => {
            Ok(Login::Password(text, ask_for_password("Password: ")?))
        }
        None => Err("the config has a user but no password: pass a token with --token".into()),
    }
}

impl<'a> Call<'a> {
    pub fn new(
        command: &'static Command,
        flags: GoFlags,
        outer: &'a GoFlags,
        version: &'a str,
    ) -> Self {
        Self {
            command,
            flags,
            outer,
            version,
            api: OnceCell::new(),
            target: OnceCell::new(),
        }
    }

    /// The value of a flag, or else that of its variable.
    pub fn setting(&self, name: &str) -> Option<String> {
        self.text(name).or_else(|| {
            let flag = self.command.all_flags().find(|flag| flag.name == name)?;
            environment_variable(flag.variable?)
        })
    }

    pub fn required_setting(&self, name: &str) -> Result<String> {
        self.setting(name).ok_or_else(|| missing_flag(name))
    }

    pub fn is_on(&self, name: &str) -> bool {
        let value = self.setting(name);
        value.is_some_and(|value| matches!(&*value.to_ascii_lowercase(), "1" | "t" | "true"))
    }

    pub fn required(&self, name: &str) -> Result<&str> {
        self.flags.get(name).ok_or_else(|| missing_flag(name))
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
        self.find_organization_id(self.organization()?.as_deref())
    }

    pub fn find_organization_id(&self, name_or_id: Option<&str>) -> Result<String> {
        let list: OrganizationList =
            self.get(&with_query("/api/v2/orgs", &[("org", name_or_id)]))?;
        let organization = list.orgs.into_iter().next();
        Ok(organization
            .ok_or("the token may not read the organization")?
            .id)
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

    /// The entry that `--active-config` names, if it is given.
    fn named_config<'c>(
        &self,
        configs: &'c ClientConfigs,
    ) -> Result<Option<(&'c String, &'c ClientConfig)>> {
        let Some(name) = self.setting("active-config") else {
            return Ok(None);
        };
        Ok(Some(
            configs
                .find(&name)
                .ok_or(format!("config {name:?} is not found"))?,
        ))
    }

    /// The selected entry of the configs file; an empty one if there is none, or if the file does not say which but the
    /// command line needs none.
    pub fn config(&self) -> Result<ClientConfig> {
        let has_token = self.setting("token").is_some();
        let configs = match self.configs() {
            // The file may belong to another user.
            Err(_) if self.has_host() && has_token && self.setting("active-config").is_none() => {
                ClientConfigs::default()
            }
            configs => configs?,
        };
        if let Some((_, config)) = self.named_config(&configs)? {
            return Ok(config.clone());
        }

        match configs.current() {
            Ok(current) => Ok(current.map(|(_, config)| config.clone()).unwrap_or_default()),
            Err(AmbiguousConfigs::NoneActive(_)) if self.has_host() => Ok(ClientConfig::default()),
            Err(_) if self.has_host() && has_token => Ok(ClientConfig::default()),
            Err(error) => Err(format!(
                "{error}; choose one with `hyperbytedb influx config NAME` or --active-config, or pass --host \
                 and --token"
            )
            .into()),
        }
    }

    fn has_outer_host(&self) -> bool {
        ADDRESS_FLAGS.iter().any(|flag| self.outer.is_set(flag))
    }

    /// Returns true if a flag or a variable names the node.
    pub fn has_host(&self) -> bool {
        self.has_outer_host() || self.setting("host").is_some()
    }

    pub fn address(&self, config: &ClientConfig) -> Result<Address> {
        let named = if self.has_outer_host() && !self.flags.is_set("host") {
            Some(match address_from_variable(self.outer)? {
                Some(url) => url.into(),
                None => connection_from_flags(self.outer)?.redacted_url(),
            })
        } else {
            self.setting("host")
                .or(Some(config.url.clone()).filter(|url| !url.is_empty()))
        };
        let url = match named {
            None if !self.flags.is_blank("host") => {
                address_from_variable(self.outer)?.map(String::from)
            }
            url => url,
        };
        let (url, certificate, is_local) = match url {
            Some(url) => (url, None, false),
            None => {
                let (local_url, certificate) =
                    local_endpoint(&config::load(None).unwrap_or_default());
                match self.stored_address(config, &local_url)? {
                    Some(url) => (url, None, false),
                    None => (login::local_address(local_url), certificate, true),
                }
            }
        };
        let certificate = if self.skips_verification() {
            None
        } else {
            environment_variable("SSL_CERT_FILE").or(certificate)
        };
        Ok(Address {
            url,
            certificate,
            is_local,
        })
    }

    /// The address of `hyperbytedb login`, unless something points to the node on this machine: the variables that have
    /// given it `local_url`, a flag, or a config that has credentials but no URL.
    fn stored_address(&self, config: &ClientConfig, local_url: &str) -> Result<Option<String>> {
        let stays_local = LOCAL_COMMANDS.contains(&self.command.name().as_str())
            || local_url != DEFAULT_URL
            || names_address(self.outer)
            || self.flags.is_blank("host")
            || !config.token.is_empty()
            || !config.cookie.is_empty();
        if stays_local {
            Ok(None)
        } else {
            Ok(login::take_address()?.map(String::from))
        }
    }

    pub fn skips_verification(&self) -> bool {
        self.is_on("skip-verify") || self.outer.is_set("unsafeSsl")
    }

    /// The values of `--extra-http-header`. Commas separate those of its variable.
    fn extra_headers(&self) -> Vec<String> {
        let values = self.flags.all("extra-http-header");
        if !values.is_empty() {
            return values.to_vec();
        }
        let list = self.setting("extra-http-header").unwrap_or_default();
        list.split_terminator(',').map(str::to_string).collect()
    }

    /// A connection without credentials, other than those that `hyperbytedb login` has stored for the address.
    pub fn connect(&self, address: &Address) -> Result<Connection> {
        let mut connection = Connection::from_url(&address.url, address.certificate.clone())?
            .with_unix_socket(self.outer.get("socket").map(PathBuf::from))
            .accepting_any_certificate(self.skips_verification())
            .with_login_advice(LOGIN_ADVICE);
        for header in self.extra_headers() {
            let invalid =
                FlagError::InvalidValue("extra-http-header", "NAME:VALUE of an HTTP header");
            let (name, value) = parse_header(&header).ok_or(invalid)?;
            connection = connection.with_header(name, value);
        }
        Ok(connection)
    }

    fn target(&self) -> Result<&(Address, Login)> {
        if let Some(target) = self.target.get() {
            return Ok(target);
        }
        let config = self.config()?;
        let address = self.address(&config)?;
        let login = self.login(config, &address)?;
        Ok(self.target.get_or_init(|| (address, login)))
    }

    fn login(&self, config: ClientConfig, address: &Address) -> Result<Login> {
        // As in InfluxData's program, a config's credentials go to any `--host`. The variables of the first start do not.
        let configured_token = Some(config.token).filter(|token| !token.is_empty());
        if let Some(token) = self.setting("token").or(configured_token) {
            return Ok(Login::Token(token));
        }
        if !config.cookie.is_empty() {
            return login_from_cookie(&config.cookie);
        }

        let init = |name| {
            if address.is_local {
                init_secret(name)
            } else {
                None
            }
        };
        Ok(
            match (init("ADMIN_TOKEN"), init("USERNAME").zip(init("PASSWORD"))) {
                (None, Some((user, password))) => Login::Password(user, password),
                (Some(token), _) => Login::Token(token),
                (None, None) if self.connect(address)?.has_stored_credentials() => Login::Stored,
                (None, None) => Login::Missing,
            },
        )
    }

    /// The connection for routes outside `/api/v2/`.
    pub fn connection(&self) -> Result<Connection> {
        let (address, login) = self.target()?;
        let connection = self.connect(address)?;
        let last_word = self.command.words.last().copied().unwrap_or_default();
        if DESTRUCTIVE_WORDS
            .iter()
            .any(|word| last_word.contains(word))
        {
            connection.announce_node();
        }

        Ok(match login {
            Login::Stored => connection,
            Login::Missing => connection.with_token(PLACEHOLDER_TOKEN),
            Login::Token(token) => connection.with_token(token),
            Login::Password(user, password) => {
                connection.with_login(user.clone(), password.clone())
            }
        })
    }

    /// The connection for routes below `/api/v2/`.
    pub fn api(&self) -> Result<&Connection> {
        if let Some(connection) = self.api.get() {
            return Ok(connection);
        }

        let mut connection = self.connection()?;
        // The token may be `USER:PASSWORD`. `delete` must then keep the list of 1.x, which includes the buckets that the
        // user may only write: without a match, it would reach all policies.
        if [BUCKET_WORD, APPLY_WORD, EXPORT_WORD].contains(&self.command.words[0]) {
            connection = connection.with_header(V2_BUCKETS_HEADER, "1");
        }
        if matches!(self.target()?.1, Login::Password(..) | Login::Stored) {
            connection = connection.to_v2_client(REQUEST_TIMEOUT)?;
        }
        Ok(self.api.get_or_init(|| connection))
    }

    /// The node for the code of `influxd`, where a token serves as the password.
    pub fn node(&self) -> Result<NodeTarget> {
        let (address, login) = self.target()?;
        let login = match login {
            Login::Token(token) => Some((TOKEN_USER.to_string(), token.clone())),
            Login::Password(user, password) => Some((user.clone(), password.clone())),
            Login::Stored | Login::Missing => None,
        };
        Ok(NodeTarget {
            url: address.url.clone(),
            certificate: address.certificate.clone(),
            login,
            login_advice: LOGIN_ADVICE,
        })
    }

    fn send<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<T> {
        let connection = if path.starts_with("/api/v2/") {
            self.api()?.clone()
        } else {
            self.connection()?
        };
        request(&connection, method, path, body)
    }

    pub fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.send(Method::GET, path, None)
    }

    pub fn post<T: DeserializeOwned>(&self, path: &str, body: &impl Serialize) -> Result<T> {
        self.send(Method::POST, path, Some(&serde_json::to_value(body)?))
    }

    /// Posts a body, and ignores the response.
    pub fn submit(&self, path: &str, body: &impl Serialize) -> Result {
        self.post::<IgnoredAny>(path, body).map(drop)
    }

    pub fn patch<T: DeserializeOwned>(&self, path: &str, body: &impl Serialize) -> Result<T> {
        self.send(Method::PATCH, path, Some(&serde_json::to_value(body)?))
    }

    pub fn delete(&self, path: &str) -> Result {
        self.send::<IgnoredAny>(Method::DELETE, path, None)
            .map(drop)
    }

    /// The items of all pages of a list.
    pub fn list<L: List>(&self, path: &str) -> Result<Vec<L::Item>> {
        let mut items = Vec::new();
        let mut next = Some(path.to_string());
        while let Some(path) = next {
            let (page, next_path) = self.get::<L>(&path)?.into_page();
            items.extend(page);
            next = next_path;
        }
        Ok(items)
    }

    /// The value of a flag, for a member of a body.
    pub fn text(&self, name: &str) -> Option<String> {
        self.flags.get(name).map(str::to_string)
    }

    /// Applies `--offset` and `--limit`.
    pub fn select<T>(&self, items: Vec<T>) -> Result<Vec<T>> {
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
