//! `setup` and `config`.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use client::output::warn;
use config::client_configs::{ClientConfig, ClientConfigs, DEFAULT_NAME};
use hyper::Method;
use serde_json::{Value, json};

use super::Result;
use super::buckets::parse_seconds;
use super::call::{Call, REQUEST_TIMEOUT};
use super::command::{CREATE, Command, Flag, LIST, Word};
use super::output::{Layout, cells, text};

const CONFIG_WORD: Word = &["config"];

#[rustfmt::skip]
const ENTRY_FLAGS: &[Flag] = &[
    Flag::value("config-name", "NAME", "the name of the config").or(&["n"]),
    Flag::value("host-url", "URL", "the address of its node").or(&["u"]),
    Flag::value("token", "TOKEN", "the token to store").or(&["t"]),
    Flag::value("username-password", "USER[:PASSWORD]", "a login to store in place of a token; each command asks for a missing password").or(&["p"]),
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

const SETUP: Layout = Layout {
    headers: &["User", "Organization", "Bucket"],
    cells: |item| cells(item, &["user", "organization", "bucket"]),
    sorts_keys: true,
};
const CONFIG: Layout = Layout {
    headers: &["Active", "Name", "URL", "Org"],
    cells: |item| {
        let mark = if item["active"] == true { "*" } else { "" };
        [vec![mark.to_string()], cells(item, &["name", "url", "org"])].concat()
    },
    sorts_keys: false,
};

fn save(call: &Call<'_>, configs: &ClientConfigs) -> Result {
    let path = call.configs_path()?;
    Ok(configs
        .save(&path)
        .map_err(|error| format!("{}: {error}", path.display()))?)
}

fn to_json(name: &str, config: &ClientConfig) -> Value {
    json!({ "name": name, "url": config.url, "token": config.token, "org": config.org, "active": config.active })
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
    let request =
        |method, body| connection.request_json(method, "/api/v2/setup", body, REQUEST_TIMEOUT);
    if request(Method::GET, None)?["allowed"] != true {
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
    let body = json!({
        "username": call.required("username")?,
        "password": call.flags.get("password"),
        "org": organization,
        "bucket": bucket,
        "token": call.setting("token"),
        "retentionPeriodSeconds": call.flags.get("retention").map(parse_seconds).transpose()?,
    });
    // A generated token exists nowhere else, so the file must be known to be writable.
    save(call, &configs)?;
    let outcome = request(Method::POST, Some(&body))?;
    let config = ClientConfig {
        url: address.url,
        token: text(&outcome["auth"]["token"]),
        org: organization.clone(),
        active: true,
        ..ClientConfig::default()
    };
    configs.put(name, config);
    save(call, &configs)?;
    SETUP.print(
        call,
        json!({ "user": body["username"], "organization": organization, "bucket": bucket }),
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
    let json = to_json(name, &config);
    configs.put(name, config);
    save(call, &configs)?;
    CONFIG.print(call, json)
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
        warn(&format!("{error}; choose one with `influx config NAME`"));
        configs.first_active()
    });
    let (name, config) = current.ok_or("no config is active")?;
    CONFIG.print(call, to_json(name, config))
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
            Some(config) => removed.push(to_json(name, &config)),
            None => warn(&not_found(name)),
        }
    }
    if !removed.is_empty() {
        save(call, &configs)?;
    }

    if names.len() == 1 && removed.len() == 1 {
        return CONFIG.print_deleted(call, removed.swap_remove(0));
    }
    print_entries(call, removed, true)
}

fn list(call: &Call<'_>) -> Result {
    let configs = call.configs()?.0;
    let entries = configs.iter().map(|(name, config)| to_json(name, config));
    print_entries(call, entries.collect(), false)
}

/// Prints a table, or JSON with a member for each entry.
fn print_entries(call: &Call<'_>, entries: Vec<Value>, is_deleted: bool) -> Result {
    if call.is_on("json") {
        let members = entries
            .into_iter()
            .map(|entry| (text(&entry["name"]), entry));
        return CONFIG.print_json(Value::Object(members.collect()));
    }
    CONFIG.print_table(call, &entries, is_deleted);
    Ok(())
}
