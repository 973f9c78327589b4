//! `setup` and `config`.

use config::client_configs::{ClientConfig, ClientConfigs, DEFAULT_NAME};
use hyper::Method;
use serde_json::{Value, json};

use super::Result;
use super::buckets::parse_seconds;
use super::call::{Call, REQUEST_TIMEOUT};
use super::output::{Layout, cells};

pub(super) const FLAGS: &str = "config-name,n host-url,u active,a!";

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

pub(super) fn set_up(call: &Call<'_>) -> Result {
    let mut configs = call.configs()?;
    let active = configs.active().map(|(_, config)| config.clone());
    let address = call.address(&active.unwrap_or_default())?;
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
    let organization = call.setting("org").ok_or("Required flag \"org\" not set")?;
    let bucket = call
        .setting("bucket")
        .ok_or("Required flag \"bucket\" not set")?;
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
        token: super::output::text(&outcome["auth"]["token"]),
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
pub(super) fn put(call: &Call<'_>, is_new: bool) -> Result {
    let (name, mut configs) = (call.required("config-name")?, call.configs()?);
    let mut config = match (configs.0.remove(name), is_new) {
        (Some(_), true) => return Err(format!("config {name:?} already exists").into()),
        (None, false) => return Err(not_found(name).into()),
        (Some(config), false) => config,
        (None, true) => ClientConfig {
            url: call.required("host-url")?.to_string(),
            token: call.required("token")?.to_string(),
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
    config.active |= call.flags.is_set("active");
    let json = to_json(name, &config);
    configs.put(name, config);
    save(call, &configs)?;
    CONFIG.print(call, json)
}

/// Activates the config in the operand, if there is one, and prints the active config.
pub(super) fn switch(call: &Call<'_>) -> Result {
    let mut configs = call.configs()?;
    if let Some(name) = call.operand()? {
        let config = configs.0.remove(name).ok_or_else(|| not_found(name))?;
        configs.put(
            name,
            ClientConfig {
                active: true,
                ..config
            },
        );
        save(call, &configs)?;
    }
    let (name, config) = configs.active().ok_or("no config is active")?;
    CONFIG.print(call, to_json(name, config))
}

pub(super) fn remove(call: &Call<'_>) -> Result {
    let mut configs = call.configs()?;
    let name = call.operand()?.ok_or("the name of a config is required")?;
    let config = configs.0.remove(name).ok_or_else(|| not_found(name))?;
    save(call, &configs)?;
    CONFIG.print_deleted(call, to_json(name, &config))
}

pub(super) fn list(call: &Call<'_>) -> Result {
    let configs = call.configs()?.0;
    let entries = configs
        .iter()
        .map(|(name, config)| (name.clone(), to_json(name, config)));
    if call.is_on("json") {
        return CONFIG.print_json(Value::Object(entries.collect()));
    }
    CONFIG.print_list(call, entries.map(|(_, entry)| entry).collect())
}
