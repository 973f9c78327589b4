//! Probes: the requests that known clients send, loaded from the TOML files in `probes/`.
//!
//! A probe is a request template. Its placeholders are filled in from the schema of the server that is examined:
//!
//! - `{db}`, `{policy}`, `{measurement}`, `{field}` and `{tag}` are names.
//! - `{value}` is a value of the tag.
//! - `{pattern}` and `{name_pattern}` are the tag value and the measurement name, escaped for a regular expression.
//! - `{range}` is a time condition for an hour that contains points.
//! - `{each}` takes each value in the probe's `each` list in turn.

use std::collections::BTreeMap;
use std::io::Write;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde::Deserialize;
use url::form_urlencoded::byte_serialize;

use crate::difference::{Difference, DifferenceKind};
use crate::request::{FORM_CONTENT_TYPE, Request, Response};

macro_rules! tables {
    ($($name:literal),* $(,)?) => {
        [$(($name, include_str!(concat!("../probes/", $name, ".toml")))),*]
    };
}

/// The TOML probe table of each client, named after that client's integration test.
const PROBE_TABLES: [(&str, &str); 21] = tables![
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
pub struct ClientProfile {
    /// The name on the command line.
    #[serde(skip)]
    pub id: &'static str,
    #[serde(rename = "client")]
    pub name: String,
    pub version: String,
    /// Where the requests were taken from.
    pub source: String,
    /// The default `impact` for probes that do not set their own.
    #[serde(default)]
    #[serde(rename = "meaning")]
    impact: String,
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
    #[serde(rename = "needs")]
    pub requirement: ProbeRequirement,
    #[serde(default = "get")]
    method: String,
    path: String,
    #[serde(default)]
    headers: BTreeMap<String, String>,
    /// The values of `{each}`. The probe is sent once for each of them.
    #[serde(default)]
    #[serde(rename = "each")]
    pub variants: Vec<String>,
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
    #[serde(rename = "meaning")]
    pub impact: String,
    /// The advice to print if the responses differ.
    #[serde(default)]
    pub advice: String,
}

/// What a probe requires from the servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ProbeRequirement {
    /// Data to read.
    #[default]
    Read,
    /// A database to write to.
    Scratch,
    /// Clocks that agree: the probe uses `now()` and is sent unchanged, so only the response shape is compared.
    Clock,
}

/// The response that a client expects. Used when there is no other server to compare with.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Expectation {
    /// The expected HTTP status, or 0 to accept any.
    status: u16,
    /// Texts that must be in the body.
    body: Vec<String>,
}

/// The values of the placeholders in braces.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Placeholders {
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
/// When a table is invalid, which a test rules out.
pub fn load_clients() -> Result<Vec<ClientProfile>, toml::de::Error> {
    let parse = |(id, text): (&'static str, &str)| {
        let mut client: ClientProfile = toml::from_str(text)?;
        client.id = id;
        for probe in &mut client.probes {
            if probe.impact.is_empty() {
                probe.impact.clone_from(&client.impact);
            }
            if probe.advice.is_empty() {
                probe.advice.clone_from(&client.advice);
            }
        }
        Ok(client)
    };
    PROBE_TABLES.into_iter().map(parse).collect()
}

impl Default for Expectation {
    fn default() -> Self {
        Self::from_status(200)
    }
}

impl Expectation {
    /// Expects a status only.
    #[must_use]
    pub fn from_status(status: u16) -> Self {
        Self {
            status,
            body: Vec::new(),
        }
    }

    /// Returns true if the request is deliberately invalid, in which case the errors are compared.
    #[must_use]
    pub fn is_error(&self) -> bool {
        self.status >= 400 || self.body.iter().any(|text| text == "error")
    }

    /// The first expectation that a response does not meet.
    #[must_use]
    pub fn find_mismatch(&self, response: &Response) -> Option<Difference> {
        let text = String::from_utf8_lossy(&response.body);
        if self.status != 0 && self.status != response.status {
            let actual = format!("{} {}", response.status, text.trim());
            return Some(Difference::new(
                DifferenceKind::Status,
                "status",
                self.status.into(),
                actual.into(),
            ));
        }
        let missing = self
            .body
            .iter()
            .find(|expected| !text.contains(&***expected))?;
        let actual: String = text.chars().take(200).collect();
        Some(Difference::new(
            DifferenceKind::Content,
            "body",
            missing.as_str().into(),
            actual.into(),
        ))
    }
}

impl Probe {
    /// The request with all names filled in.
    #[must_use]
    pub fn request(&self, placeholders: &Placeholders, variant: &str) -> Request {
        let mut target = placeholders.substitute(&self.path, variant, |name| {
            byte_serialize(name.as_bytes()).collect()
        });
        let mut headers: Vec<(String, String)> = self.headers.clone().into_iter().collect();
        let mut body = match BASE64_STANDARD.decode(&self.base64) {
            Ok(bytes) if !bytes.is_empty() => bytes,
            _ => placeholders
                .substitute(&self.body, variant, str::to_string)
                .into_bytes(),
        };
        if let Some(statements) = &self.statements {
            let text = placeholders.substitute(statements, variant, escape_quoted);
            let parameter = format!("q={}", byte_serialize(text.as_bytes()).collect::<String>());
            if self.form {
                headers.push(("Content-Type".to_string(), FORM_CONTENT_TYPE.to_string()));
                body = parameter.into_bytes();
            } else {
                target.push(if target.contains('?') { '&' } else { '?' });
                target.push_str(&parameter);
            }
        }
        if self.gzip {
            headers.push(("Content-Encoding".to_string(), "gzip".to_string()));
            body = gzip(&body);
        }
        Request {
            method: self.method.clone(),
            target,
            headers,
            body,
            is_volatile: self.requirement == ProbeRequirement::Clock,
            ..Request::default()
        }
    }
}

impl Placeholders {
    /// Replaces the placeholders in braces with values escaped by `escape`.
    fn substitute(&self, template: &str, variant: &str, escape: impl Fn(&str) -> String) -> String {
        let (from, to) = self.range;
        let pattern = |text: &str| regex::escape(text).replace('/', "\\/");
        let range = format!("time >= {from}ms and time <= {to}ms");
        let mut out = String::with_capacity(template.len() + 64);
        let template = template.replace("{each}", variant);
        let mut rest = &*template;
        while let Some((before, after)) = rest.split_once('{') {
            out.push_str(before);
            let (name, after) = after.split_once('}').unwrap_or((after, ""));
            match name {
                "db" => out.push_str(&escape(&self.db)),
                "policy" => out.push_str(&escape(&self.policy)),
                "measurement" => out.push_str(&escape(&self.measurement)),
                "field" => out.push_str(&escape(&self.field)),
                "tag" => out.push_str(&escape(&self.tag)),
                "value" => out.push_str(&escape(&self.value)),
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
fn escape_quoted(text: &str) -> String {
    let text = text.replace('\\', "\\\\").replace('\n', "\\n");
    text.replace('"', "\\\"").replace('\'', "\\'")
}

fn gzip(body: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    let result = encoder.write_all(body).and_then(|()| encoder.finish());
    // Writing to memory cannot fail.
    result.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use influxql::parse_query;

    use super::*;

    fn placeholders() -> Placeholders {
        Placeholders {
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
    fn probes_are_unique_and_write_only_to_scratch() {
        let mut ids = BTreeSet::new();
        for client in load_clients().unwrap() {
            for probe in &client.probes {
                assert!(ids.insert(probe.id.clone()), "{}", probe.id);
                assert!(!probe.impact.is_empty(), "{}", probe.id);
                let variant = probe.variants.first().map_or("", String::as_str);
                let request = probe.request(&placeholders(), variant);
                let is_write = probe.requirement == ProbeRequirement::Scratch;
                assert!(
                    request.is_read_only() || is_write,
                    "{}: {request:?}",
                    probe.id
                );
                let targets_scratch = probe.path.contains("{db}")
                    || probe
                        .statements
                        .as_ref()
                        .is_some_and(|text| text.contains("{db}") || variant.contains("{db}"));
                assert!(
                    targets_scratch || !is_write,
                    "{} writes elsewhere",
                    probe.id
                );
                assert!(!format!("{request:?}").contains("{each"), "{}", probe.id);
            }
        }
    }

    #[test]
    fn probe_statements_are_valid_when_names_contain_special_characters() {
        let unparsable_ids = ["grafana-shows-errors", "python-binds-parameters"];
        let clients = load_clients().unwrap();
        let probes = clients.iter().flat_map(|client| &client.probes);
        for probe in probes.filter(|probe| !unparsable_ids.contains(&&*probe.id)) {
            let lists = [&probe.variants[..], &[String::new()][..]];
            for variant in lists[usize::from(probe.variants.is_empty())] {
                let Some(text) = probe.request(&placeholders(), variant).statements() else {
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
    fn every_tested_client_has_probe_table() {
        let tests = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../../tests/tests/clients");
        let files = std::fs::read_dir(tests)
            .unwrap()
            .map(|entry| entry.unwrap().path());
        let stems =
            files.filter(|path| path.extension().is_some_and(|extension| extension == "rs"));
        let tested: BTreeSet<String> = stems
            .map(|path| path.file_stem().unwrap().to_string_lossy().into_owned())
            // The clients of PromQL have no InfluxDB from which they could move.
            .filter(|name| !["main", "replay", "promql"].contains(&name.as_str()))
            .collect();
        assert_eq!(tested, PROBE_TABLES.map(|(id, _)| id.to_string()).into());
    }
}
