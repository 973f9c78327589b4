//! The requests of clients, from the tables in `probes/`.
//!
//! A probe is a request with names in braces, which are filled from the schema of the server that is examined:
//! `{db}`, `{policy}`, `{measurement}`, `{field}`, `{tag}`, `{value}` (of the tag), `{pattern}` and `{name_pattern}`
//! (the value and the measurement in a regular expression), `{range}` (an hour with points), `{each}` (one of a list).

use std::collections::BTreeMap;
use std::io::Write;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde::Deserialize;
use url::form_urlencoded::byte_serialize;

use crate::difference::{Difference, Kind};
use crate::request::{FORM, Reply, Request};

macro_rules! tables {
    ($($name:literal),* $(,)?) => {
        [$(($name, include_str!(concat!("../probes/", $name, ".toml")))),*]
    };
}

/// One table for each client, named after its test.
const TABLES: [(&str, &str); 21] = tables![
    "telegraf",
    "grafana",
    "influxdb_python",
    "home_assistant",
    "influxdb1_client_go",
    "node_influx",
    "node_red",
    "iobroker",
    "influxdb_java",
    "influxdb_client_python",
    "influxdb_client_js",
    "chronograf",
    "kapacitor",
    "influx_cli",
    "prometheus",
    "proxmox",
    "vmctl",
    "k6",
    "heapster",
    "collectd",
    "curl",
];

/// The probes of one client.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Client {
    /// The name on the command line.
    #[serde(skip)]
    pub id: &'static str,
    #[serde(rename = "client")]
    pub name: String,
    pub version: String,
    /// Where the requests were taken from.
    pub source: String,
    /// The default for probes that do not set it.
    #[serde(default)]
    meaning: String,
    #[serde(default)]
    advice: String,
    #[serde(rename = "probe")]
    pub probes: Vec<Probe>,
}

/// A request of a client.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Probe {
    pub id: String,
    #[serde(default)]
    pub needs: Needs,
    #[serde(default = "get")]
    method: String,
    path: String,
    #[serde(default)]
    headers: BTreeMap<String, String>,
    /// The values of `{each}`, one after another.
    #[serde(default)]
    pub each: Vec<String>,
    /// The parameter `q`, in the URL unless `form` is set.
    statements: Option<String>,
    #[serde(default)]
    form: bool,
    #[serde(default)]
    body: String,
    /// A binary body.
    #[serde(default)]
    base64: String,
    #[serde(default)]
    gzip: bool,
    #[serde(default)]
    pub expect: Expectation,
    /// The consequence if the responses differ.
    #[serde(default)]
    pub meaning: String,
    /// The advice for that case.
    #[serde(default)]
    pub advice: String,
}

/// A probe's requirements of the servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Needs {
    /// Data to read.
    #[default]
    Read,
    /// A database to write to.
    Scratch,
    /// Clocks that agree: the probe uses `now()` and is sent unchanged, so only the response shape is compared.
    Clock,
}

/// A client's requirements of a response, when there is no other server to compare with.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Expectation {
    /// 0 for any.
    status: u16,
    /// Texts that must be in the body.
    body: Vec<String>,
}

/// The values of the placeholders in braces.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Names {
    pub db: String,
    pub policy: String,
    pub measurement: String,
    pub field: String,
    pub tag: String,
    pub value: String,
    /// In milliseconds.
    pub range: (i64, i64),
}

fn get() -> String {
    "GET".to_string()
}

/// Reads the tables of all clients.
///
/// # Errors
/// When one is faulty, which a test rules out.
pub fn clients() -> Result<Vec<Client>, toml::de::Error> {
    let read = |(id, text): (&'static str, &str)| {
        let mut client: Client = toml::from_str(text)?;
        client.id = id;
        for probe in &mut client.probes {
            if probe.meaning.is_empty() {
                probe.meaning.clone_from(&client.meaning);
            }
            if probe.advice.is_empty() {
                probe.advice.clone_from(&client.advice);
            }
        }
        Ok(client)
    };
    TABLES.into_iter().map(read).collect()
}

impl Default for Expectation {
    fn default() -> Self {
        Self::of(200)
    }
}

impl Expectation {
    /// Expects a status only.
    #[must_use]
    pub fn of(status: u16) -> Self {
        Self {
            status,
            body: Vec::new(),
        }
    }

    /// Returns true if the request is wrong on purpose, so that the error is the thing to compare.
    #[must_use]
    pub fn is_error(&self) -> bool {
        self.status >= 400 || self.body.iter().any(|text| text == "error")
    }

    /// The first expectation that a reply does not meet.
    #[must_use]
    pub fn unmet(&self, reply: &Reply) -> Option<Difference> {
        let text = String::from_utf8_lossy(&reply.body);
        if self.status != 0 && self.status != reply.status {
            let found = format!("{} {}", reply.status, text.trim());
            return Some(Difference::new(
                Kind::Status,
                "status",
                self.status.into(),
                found.into(),
            ));
        }
        let missing = self.body.iter().find(|wanted| !text.contains(&***wanted))?;
        let found: String = text.chars().take(200).collect();
        Some(Difference::new(
            Kind::Content,
            "body",
            missing.as_str().into(),
            found.into(),
        ))
    }
}

impl Probe {
    /// The request with all names filled in.
    #[must_use]
    pub fn request(&self, names: &Names, each: &str) -> Request {
        let mut target = names.fill(&self.path, each, |name| {
            byte_serialize(name.as_bytes()).collect()
        });
        let mut headers: Vec<(String, String)> = self.headers.clone().into_iter().collect();
        let mut body = match BASE64_STANDARD.decode(&self.base64) {
            Ok(bytes) if !bytes.is_empty() => bytes,
            _ => names.fill(&self.body, each, str::to_string).into_bytes(),
        };
        if let Some(statements) = &self.statements {
            let text = names.fill(statements, each, escaped);
            let parameter = format!("q={}", byte_serialize(text.as_bytes()).collect::<String>());
            if self.form {
                headers.push(("Content-Type".to_string(), FORM.to_string()));
                body = parameter.into_bytes();
            } else {
                target.push(if target.contains('?') { '&' } else { '?' });
                target.push_str(&parameter);
            }
        }
        if self.gzip {
            headers.push(("Content-Encoding".to_string(), "gzip".to_string()));
            body = packed(&body);
        }
        Request {
            method: self.method.clone(),
            target,
            headers,
            body,
            is_moving: self.needs == Needs::Clock,
            ..Request::default()
        }
    }
}

impl Names {
    /// Replaces the placeholders in braces with values escaped by `write`.
    fn fill(&self, template: &str, each: &str, write: impl Fn(&str) -> String) -> String {
        let (from, to) = self.range;
        let pattern = |text: &str| regex::escape(text).replace('/', "\\/");
        let range = format!("time >= {from}ms and time <= {to}ms");
        let mut out = String::with_capacity(template.len() + 64);
        let template = template.replace("{each}", each);
        let mut rest = &*template;
        while let Some((before, after)) = rest.split_once('{') {
            out.push_str(before);
            let (name, after) = after.split_once('}').unwrap_or((after, ""));
            match name {
                "db" => out.push_str(&write(&self.db)),
                "policy" => out.push_str(&write(&self.policy)),
                "measurement" => out.push_str(&write(&self.measurement)),
                "field" => out.push_str(&write(&self.field)),
                "tag" => out.push_str(&write(&self.tag)),
                "value" => out.push_str(&write(&self.value)),
                "pattern" => out.push_str(&pattern(&self.value)),
                "name_pattern" => out.push_str(&pattern(&self.measurement)),
                "range" => out.push_str(&range),
                other => out.extend(["{", other, "}"]),
            }
            rest = after;
        }
        out + rest
    }
}

/// Escapes a name or value for use between single or double quotes.
fn escaped(text: &str) -> String {
    let text = text.replace('\\', "\\\\").replace('\n', "\\n");
    text.replace('"', "\\\"").replace('\'', "\\'")
}

fn packed(body: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    let written = encoder.write_all(body).and_then(|()| encoder.finish());
    // Writing to memory cannot fail.
    written.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use influxql::parse_query;

    use super::*;

    fn names() -> Names {
        Names {
            db: "my db".to_string(),
            policy: "autogen".to_string(),
            measurement: "it's".to_string(),
            field: "a/b".to_string(),
            tag: "h".to_string(),
            value: "x.y/z".to_string(),
            range: (1000, 2000),
        }
    }

    #[test]
    fn each_request_is_what_its_table_says() {
        let mut ids = BTreeSet::new();
        for client in clients().unwrap() {
            for probe in &client.probes {
                assert!(ids.insert(probe.id.clone()), "{}", probe.id);
                assert!(!probe.meaning.is_empty(), "{}", probe.id);
                let each = probe.each.first().map_or("", String::as_str);
                let request = probe.request(&names(), each);
                let is_writing = probe.needs == Needs::Scratch;
                assert!(
                    request.is_reading() || is_writing,
                    "{}: {request:?}",
                    probe.id
                );
                let has_place = probe.path.contains("{db}")
                    || probe
                        .statements
                        .as_ref()
                        .is_some_and(|text| text.contains("{db}") || each.contains("{db}"));
                assert!(has_place || !is_writing, "{} writes elsewhere", probe.id);
                assert!(!format!("{request:?}").contains("{each"), "{}", probe.id);
            }
        }
    }

    #[test]
    fn statements_can_be_parsed_whatever_the_names() {
        let wrong = ["grafana-shows-errors", "python-binds-parameters"];
        let clients = clients().unwrap();
        let probes = clients.iter().flat_map(|client| &client.probes);
        for probe in probes.filter(|probe| !wrong.contains(&&*probe.id)) {
            let lists = [&probe.each[..], &[String::new()][..]];
            for each in lists[usize::from(probe.each.is_empty())] {
                let Some(text) = probe.request(&names(), each).statements() else {
                    continue;
                };
                if let Err(error) = parse_query(&text) {
                    assert!(text.contains("$t"), "{}: {error}: {text}", probe.id);
                }
            }
        }
    }

    /// A client that is added to the tests needs a probe table too.
    #[test]
    fn each_tested_client_has_its_table() {
        let tests = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/tests/clients");
        let files = std::fs::read_dir(tests)
            .unwrap()
            .map(|entry| entry.unwrap().path());
        let stems = files.filter(|path| path.extension().is_some_and(|ending| ending == "rs"));
        let tested: BTreeSet<String> = stems
            .map(|path| path.file_stem().unwrap().to_string_lossy().into_owned())
            .filter(|name| name != "main" && name != "replay")
            .collect();
        assert_eq!(tested, TABLES.map(|(id, _)| id.to_string()).into());
    }
}
