//! The dashboard that shows the sample data.

use std::collections::BTreeMap;

use client::connection::Connection;
use client::output::CommandError;
use client::retry::Repetition;
use dashboards::{Dashboard, Template, TemplateError, gather_dashboards, to_template};
use hyper::Method;
use serde_json::Value;

use super::{DEFAULT_DATABASE, REQUEST_TIMEOUT};

const TEMPLATE: &str = include_str!("dashboard.yml");

/// Stores the dashboard for a bucket, unless one of its name exists, which somebody may have edited. Returns the name.
pub(super) fn install(connection: &Connection, bucket: &str) -> Result<String, CommandError> {
    let request = |method, path, body| {
        connection.request_json_with(Repetition::Never, method, path, body, REQUEST_TIMEOUT)
    };
    let dashboard = for_bucket(bucket)?;
    let name = dashboard.name.clone();

    // If it is on a later page, the import still finds an equal one.
    let list = request(Method::GET, "/api/v2/dashboards", None)?;
    let exists = list["dashboards"]
        .as_array()
        .is_some_and(|others| others.iter().any(|other| other["name"] == name));
    if !exists {
        let template = Value::Array(to_template(&dashboard));
        request(Method::POST, "/api/v2/dashboards/import", Some(&template))?;
    }
    Ok(name)
}

fn for_bucket(bucket: &str) -> Result<Dashboard, TemplateError> {
    let argument = |name| format!("bucket: {}", flux_syntax::quote(name));
    let text = TEMPLATE.replace(&argument(DEFAULT_DATABASE), &argument(bucket));
    let template = Template::parse(&text, &BTreeMap::new())?;

    let mut dashboard = gather_dashboards(&template, &[])?
        .pop()
        .ok_or(TemplateError::NoTemplate)?;
    if bucket != DEFAULT_DATABASE {
        dashboard.name = format!("{} in {bucket}", dashboard.name);
    }
    Ok(dashboard)
}
