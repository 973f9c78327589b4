//! Looks at the users, tokens and dashboards on the temporary node.

use std::time::Duration;

use client::connection::{Connection, ConnectionError};
use client::output::format_count;
use client::rows::query_rows;
use hyper::Method;
use uuid::Uuid;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// A sentence that counts what has arrived besides the points. InfluxDB 1.x has only users.
pub(super) fn describe_arrivals(node: &Connection, is_v2: bool) -> Result<String, ConnectionError> {
    let users = query_rows(&mut node.session()?, "SHOW USERS")?;
    let users = format_count(users.len() as u64, "user");
    if !is_v2 {
        return Ok(format!("InfluxDB's data has arrived with {users}."));
    }

    let tokens = format_count(count_resources(node, "authorizations")?, "token");
    let dashboards = format_count(count_resources(node, "dashboards")?, "dashboard");
    Ok(format!(
        "InfluxDB's data has arrived with {users}, {tokens} and {dashboards}."
    ))
}

/// Counts the items on all pages of a list of InfluxDB 2.x's API.
fn count_resources(node: &Connection, kind: &str) -> Result<u64, ConnectionError> {
    let mut count = 0;
    let mut next_path = Some(format!("/api/v2/{kind}"));
    while let Some(path) = next_path {
        let page = node.request_json(Method::GET, &path, None, REQUEST_TIMEOUT)?;
        let items = page[kind]
            .as_array()
            .ok_or_else(|| node.unexpected_response_error("a list"))?;

        count += items.len() as u64;
        next_path = page["links"]["next"].as_str().map(str::to_string);
    }
    Ok(count)
}

/// InfluxDB 2.x needs no admin, but a node without one refuses all tokens, and lets anybody become the admin. Returns the
/// name and the password of the admin that had to be created.
pub(super) fn ensure_admin(node: &Connection) -> Result<Option<(String, String)>, ConnectionError> {
    let mut session = node.session()?;
    let users = query_rows(&mut session, "SHOW USERS")?;
    if users.iter().any(|user| user.is_true("admin")) {
        return Ok(None);
    }

    let mut name = "operator".to_string();
    while users.iter().any(|user| user.text("user") == name) {
        name.push('2');
    }

    let password = Uuid::new_v4().simple().to_string();
    let statement = format!("CREATE USER {name} WITH PASSWORD '{password}' WITH ALL PRIVILEGES");
    query_rows(&mut session, &statement)?;
    Ok(Some((name, password)))
}
