//! `setup` and `config`.

use api_types::{SetupBody, SetupResponse, SetupStatus};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use client::output::warn;
use config::client_configs::{ClientConfig, ClientConfigs, DEFAULT_NAME};
use hyper::Method;
use serde::Serialize;
use serde_json::Map;

use super::Result;
use super::buckets::parse_seconds;
use super::call::{Call, request};
use super::command::{CREATE, Command, Flag, LIST, Word};
use super::output::Layout;

const SETUP_PATH: &str = "/api/v2/setup";

const CONFIG_WORD: Word = &["config"];

#[rustfmt::skip]
const ENTRY_FLAGS: &[Flag] = &[
    Flag::value("config-name", "NAME", "the name of the config").or(&["n"]),
    Flag::value("host-url", "URL", "the address of its node").or(&["u"]),
    Flag::value("token", "TOKEN", "the token to store").or(&["t"]),
    Flag::value("username-password", "USER[:PASSWORD]", "a user and password to save in place of a token; each command asks for a missing password").or(&["p"]),
    Flag::value("org", "NAME", "the organization to store").or(&["o"]),
    Flag::switch("active", "make it the active config").or(&["a"]),
];

#[rustfmt::skip]
pub(super) const COMMANDS: &[Command] = &[
    Command {
        words: &[&["setup"]],
        help: "Create the first user, the organization and a bucket, and save a config for them",
        operands: None,
        flags: &[
            Flag::value("username", "NAME", "the first user, who is an admin").or(&["u"]),
            Flag::value("password", "PASSWORD", "the password of that user").or(&["p"]),
            Flag::value("token", "TOKEN", "the token of that user (default: a random one)").or(&["t"]).with_variable("INFLUX_TOKEN"),
            Flag::value("org", "NAME", "the name of the organization").or(&["o"]).with_variable("INFLUX_ORG"),
            Flag::value("bucket", "NAME", "the first bucket").or(&["b"]).with_variable("INFLUX_BUCKET_NAME"),
            Flag::value("retention", "DURATION", "how long it keeps points, such as 30d (default: forever)").or(&["r"]),
            Flag::name("the name of the config (default: default)"),
            Flag::switch("force", "has no effect; no questions are asked").or(&["f"]),
        ],
        run: set_up,
    },
    Command {
        words: &[CONFIG_WORD],
        help: "Print the active config, or activate another; - is the previous one",
        operands: Some("[NAME | -]"),
        flags: &[],
        run: switch,
    },
    Command {
        words: &[CONFIG_WORD, CREATE],
        help: "Add a config",
        operands: None,
        flags: ENTRY_FLAGS,
        run: |call| put(call, true),
    },
    Command {
        words: &[CONFIG_WORD, &["set", "update"]],
        help: "Change a config",
        operands: None,
        flags: ENTRY_FLAGS,
        run: |call| put(call, false),
    },
    Command {
        words: &[CONFIG_WORD, &["rm", "delete", "remove"]],
        help: "Remove configs",
        operands: Some("NAME..."),
        flags: &[],
        run: remove,
    },
    Command {
        words: &[CONFIG_WORD, LIST],
        help: "List the configs",
        operands: None,
        flags: &[],
        run: list,
    },
];

/// What a set-up has created, as it is printed.
#[derive(Serialize)]
struct SetupSummary {
    user: String,
    organization: String,
    bucket: String,
}

/// A config as it is printed.
#[derive(Serialize)]
struct ConfigEntry {
    name: String,
    url: String,
    token: String,
    org: String,
    active: bool,
}

const SETUP: Layout<SetupSummary> = Layout {
    headers: &["User", "Organization", "Bucket"],
    cells: |setup| {
        vec![
            setup.user.clone(),
            setup.organization.clone(),
            setup.bucket.clone(),
        ]
    },
    sorts_keys: true,
};
const CONFIG: Layout<ConfigEntry> = Layout {
    headers: &["Active", "Name", "URL", "Org"],
    cells: |entry| {
        let mark = if entry.active { "*" } else { "" };
        vec![
            mark.to_string(),
            entry.name.clone(),
            entry.url.clone(),
            entry.org.clone(),
        ]
    },
    sorts_keys: false,
};

fn save(call: &Call<'_>, configs: &ClientConfigs) -> Result {
    let path = call.configs_path()?;
    Ok(configs
        .save(&path)
        .map_err(|error| format!("{}: {error}", path.display()))?)
}

fn to_entry(name: &str, config: &ClientConfig) -> ConfigEntry {
    ConfigEntry {
        name: name.to_string(),
        url: config.url.clone(),
        token: config.token.clone(),
        org: config.org.clone(),
        active: config.active,
    }
}

fn set_up(call: &Call<'_>) -> Result {
    let mut configs = call.configs()?;
    // The address is all that a config could supply.
    let current = if call.has_host() {
        ClientConfig::default()
    } else {
        call.config()?
    };
    let address = call.address(&current)?;

    let connection = call.connect(&address)?;
    let status: SetupStatus = request(&connection, Method::GET, SETUP_PATH, None)?;
    if !status.is_allowed {
        return Err(format!(
            "instance at {:?} has already been set up",
            connection.redacted_url()
        )
        .into());
    }

    let name = call.flags.get("name").unwrap_or(DEFAULT_NAME);
    if configs.0.contains_key(name) {
        return Err(
            format!("config name {name:?} already exists: choose another with --name").into(),
        );
    }

    let organization = call.required_setting("org")?;
    let bucket = call.required_setting("bucket")?;
    let user = call.required("username")?.to_string();
    let body = serde_json::to_value(SetupBody {
        username: Some(user.clone()),
        password: call.text("password"),
        org: Some(organization.clone()),
        bucket: Some(bucket.clone()),
        token: call.setting("token"),
        retention_period_seconds: call.flags.get("retention").map(parse_seconds).transpose()?,
        retention_period_hrs: None,
    })?;

    // A generated token exists nowhere else, so the file must be known to be writable.
    save(call, &configs)?;
    let outcome: SetupResponse = request(&connection, Method::POST, SETUP_PATH, Some(&body))?;

    let config = ClientConfig {
        url: address.url,
        token: outcome.auth.token,
        org: organization.clone(),
        active: true,
        ..ClientConfig::default()
    };
    configs.put(name, config);
    save(call, &configs)?;

    SETUP.print(
        call,
        &SetupSummary {
            user,
            organization,
            bucket,
        },
    )
}

fn not_found(name: &str) -> String {
    format!("config {name:?} is not found")
}

/// `config create` and `config set`.
fn put(call: &Call<'_>, is_new: bool) -> Result {
    call.flags.exclude("token", "username-password")?;
    let name = call.required("config-name")?;
    let mut configs = call.configs()?;
    let mut config = match (configs.0.remove(name), is_new) {
        (Some(_), true) => return Err(format!("config {name:?} already exists").into()),
        (None, false) => return Err(not_found(name).into()),
        (Some(config), false) => config,
        (None, true) => ClientConfig {
            url: call.required("host-url")?.to_string(),
            ..ClientConfig::default()
        },
    };
    for (flag, field) in [
        ("host-url", &mut config.url),
        ("token", &mut config.token),
        ("org", &mut config.org),
    ] {
        if let Some(value) = call.flags.get(flag) {
            *field = value.to_string();
        }
    }
    if let Some(login) = call.flags.get("username-password") {
        config.cookie = BASE64_STANDARD.encode(login);
        config.token.clear();
    } else if call.flags.is_set("token") {
        config.cookie.clear();
    }
    config.active |= call.flags.is_set("active");
    let entry = to_entry(name, &config);
    configs.put(name, config);
    save(call, &configs)?;
    CONFIG.print(call, &entry)
}

/// Activates the config in the operand, if there is one, and prints the config that commands use.
fn switch(call: &Call<'_>) -> Result {
    let mut configs = call.configs()?;
    if let Some(name) = call.operand()? {
        let (name, config) = configs.find(name).ok_or_else(|| not_found(name))?;
        let name = name.clone();
        let config = ClientConfig {
            active: true,
            ..config.clone()
        };
        configs.put(&name, config);
        save(call, &configs)?;
    }

    let current = configs.current().unwrap_or_else(|error| {
        warn(&format!(
            "{error}; choose one with `hyperbytedb influx config NAME`"
        ));
        configs.first_active()
    });
    let (name, config) = current.ok_or("no config is active")?;
    CONFIG.print(call, &to_entry(name, config))
}

/// As in InfluxData's program, a name that does not exist is no failure.
fn remove(call: &Call<'_>) -> Result {
    let names = &call.flags.operands;
    if names.is_empty() {
        return Err("the name of a config is required".into());
    }

    let mut configs = call.configs()?;
    let mut removed = Vec::new();
    for name in names {
        match configs.0.remove(name) {
            Some(config) => removed.push(to_entry(name, &config)),
            None => warn(&not_found(name)),
        }
    }
    if !removed.is_empty() {
        save(call, &configs)?;
    }

    if names.len() == 1 && removed.len() == 1 {
        return CONFIG.print_deleted(call, &removed[0]);
    }
    print_entries(call, &removed, true)
}

fn list(call: &Call<'_>) -> Result {
    let configs = call.configs()?.0;
    let entries = configs.iter().map(|(name, config)| to_entry(name, config));
    print_entries(call, &entries.collect::<Vec<_>>(), false)
}

/// Prints a table, or JSON with a member for each entry.
fn print_entries(call: &Call<'_>, entries: &[ConfigEntry], is_deleted: bool) -> Result {
    if call.is_on("json") {
        let mut members = Map::new();
        for entry in entries {
            members.insert(entry.name.clone(), serde_json::to_value(entry)?);
        }
        return CONFIG.print_json(&members);
    }
    CONFIG.print_table(call, entries, is_deleted);
    Ok(())
}
