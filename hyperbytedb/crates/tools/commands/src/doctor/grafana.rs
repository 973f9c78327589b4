//! Dashboards and library panels from Grafana's HTTP API.

use std::collections::HashSet;
use std::fs;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use client::connection::{
    Connection, ConnectionError, HttpSession, encode_parameter, is_access_denied,
};
use client::output::CommandError;
use doctor::dashboard::Dashboards;
use doctor::skipped::SkippedInput;
use hyper::Method;
use hyper::header::AUTHORIZATION;
use serde_json::Value;
use url::Url;

const TIMEOUT: Duration = Duration::from_secs(30);
/// The number of search results in one response.
const PAGE_SIZE: usize = 1000;
/// Grafana 12 rejects a request for a schema v2 dashboard with status 406. Its error message gives the path to use
/// instead, which starts with this prefix.
const RESOURCE_API: &str = "/apis/dashboard.grafana.app/";

struct GrafanaClient {
    url: String,
    session: HttpSession,
    headers: Vec<(String, String)>,
}

/// A response with a failure status.
#[derive(Debug, thiserror::Error)]
#[error("Grafana at {url} rejected the request ({status}: {message}){}", self.advice())]
struct GrafanaRejection {
    url: String,
    status: u16,
    message: String,
}

impl GrafanaRejection {
    fn advice(&self) -> &'static str {
        if is_access_denied(self.status) {
            "; pass a token that can read dashboards with --grafana-token-file"
        } else {
            ""
        }
    }
}

/// Reads the dashboards in all folders that are public or that the token can read. A dashboard that Grafana lists but
/// does not return is recorded as skipped.
///
/// # Errors
/// When Grafana does not respond, or does not list its dashboards.
pub fn fetch_dashboards(url: &Url, token_file: Option<&Path>) -> Result<Dashboards, CommandError> {
    let mut grafana = GrafanaClient::connect(url, token_file)?;
    let mut dashboards = Dashboards::default();
    for entry in grafana.search()? {
        let [uid, title, folder] =
            ["uid", "title", "folderTitle"].map(|key| entry[key].as_str().unwrap_or_default());
        let json = grafana.dashboard(uid)?;
        add_or_skip(&mut dashboards, title, folder, json);
    }
    for uid in dashboards.missing_library_panels() {
        let json = grafana.get(&format!("/api/library-elements/{}", encode_parameter(&uid)))?;
        add_or_skip(&mut dashboards, &format!("library panel {uid}"), "", json);
    }
    Ok(dashboards)
}

fn add_or_skip(
    dashboards: &mut Dashboards,
    name: &str,
    folder: &str,
    json: Result<Vec<u8>, GrafanaRejection>,
) {
    let json = json.map_err(CommandError::from);
    if let Err(error) = json.and_then(|json| Ok(dashboards.add(folder, &json)?)) {
        dashboards.skipped.push(SkippedInput::new(name, "", error));
    }
}

impl GrafanaClient {
    fn connect(url: &Url, token_file: Option<&Path>) -> Result<Self, CommandError> {
        let mut headers = Vec::new();
        if let Some(path) = token_file {
            let token =
                fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))?;
            headers.push((
                AUTHORIZATION.to_string(),
                format!("Bearer {}", token.trim()),
            ));
        }
        let connection = Connection::from_url(url.as_str(), None)?.for_other_server();
        Ok(Self {
            url: connection.redacted_url(),
            session: connection.session()?,
            headers,
        })
    }

    /// Lists the dashboards. A search without a folder covers all folders, nested ones included.
    fn search(&mut self) -> Result<Vec<Value>, CommandError> {
        let mut entries = Vec::new();
        let mut uids = HashSet::new();
        for page in 1.. {
            let json = self.get(&format!(
                "/api/search?type=dash-db&limit={PAGE_SIZE}&page={page}"
            ))??;
            let hits: Vec<Value> = serde_json::from_slice(&json).map_err(|_| {
                format!(
                    "{} did not return a list of dashboards; check the URL in --grafana",
                    self.url
                )
            })?;
            let previous_count = entries.len();
            entries.extend(
                hits.into_iter()
                    .filter(|hit| uids.insert(hit["uid"].to_string())),
            );
            if entries.len() == previous_count {
                break;
            }
        }
        Ok(entries)
    }

    fn dashboard(
        &mut self,
        uid: &str,
    ) -> Result<Result<Vec<u8>, GrafanaRejection>, ConnectionError> {
        let response = self.get(&format!("/api/dashboards/uid/{}", encode_parameter(uid)))?;
        let message = response.as_ref().err().map_or("", |error| &error.message);
        match message
            .split(' ')
            .find(|word| word.starts_with(RESOURCE_API))
        {
            Some(path) => self.get(path),
            None => Ok(response),
        }
    }

    /// The outer error means that Grafana does not respond.
    fn get(&mut self, path: &str) -> Result<Result<Vec<u8>, GrafanaRejection>, ConnectionError> {
        let response = self.session.send_with_headers(
            Method::GET,
            path,
            &self.headers,
            Bytes::new(),
            TIMEOUT,
        )?;
        let (head, body) = response.into_parts();
        let body = self.session.read_to_end(body)?;
        if head.status.is_success() {
            return Ok(Ok(body));
        }
        let document: Value = serde_json::from_slice(&body).unwrap_or_default();
        let message = document["message"]
            .as_str()
            .or(head.status.canonical_reason());
        Ok(Err(GrafanaRejection {
            url: self.url.clone(),
            status: head.status.as_u16(),
            message: message.unwrap_or_default().to_string(),
        }))
    }
}
