//! `/api/v1/clients`: who has written to this node, and when each token was last used.

use std::collections::BTreeMap;

use api_types::clients::{ClientReport, ReportedClient, ReportedProblem, TokenUse};
use auth::Authenticator;
use chrono::{DateTime, SecondsFormat};
use hyper::StatusCode;
use serde_json::json;
use services::clients::{Client, SenderLogin, explain};
use storage::{Engine, ResourceId};

use crate::http::client_writes::ClientWrites;
use crate::http::common::response::{HttpResponse, json};

/// The Overview counts the problems of this time.
const RECENT_NS: i64 = 600_000_000_000;
/// A description may have 4 kB, and many clients can share a token.
const MAX_DESCRIPTION_BYTES: usize = 128;

/// `GET /api/v1/clients`.
pub fn list(
    writes: &ClientWrites,
    authenticator: &Authenticator,
    engine: &Engine,
    is_cluster: bool,
    warning: Option<String>,
) -> HttpResponse {
    let listing = writes.list();
    let now_ns = engine.now_ns();
    let descriptions: BTreeMap<ResourceId, String> = engine.with_schema(|schema| {
        let tokens = schema.organization.tokens.values();
        tokens
            .map(|token| {
                let end = token.description.floor_char_boundary(MAX_DESCRIPTION_BYTES);
                (token.id, token.description[..end].to_string())
            })
            .collect()
    });

    let held_back_tokens = engine.with_schema(|schema| {
        let tokens = schema.organization.tokens.values();
        tokens
            .filter(|token| auth::is_token_held_back(token, schema))
            .map(|token| token.id.to_string())
            .collect()
    });

    let uses = authenticator.token_uses();
    let tokens = uses
        .last_use_ns
        .into_iter()
        .filter(|(id, _)| descriptions.contains_key(id))
        .map(|(id, time_ns)| TokenUse {
            id: id.to_string(),
            last_use: format_time(time_ns),
        })
        .collect();
    let clients = listing
        .clients
        .iter()
        .map(|client| describe(client, &descriptions, now_ns))
        .collect();
    // The clock may have been wrong at the start.
    let age_ns = i64::try_from(listing.age.as_nanos()).unwrap_or(i64::MAX);

    let report = ClientReport {
        since: format_time(now_ns.saturating_sub(age_ns)),
        is_cluster,
        forgotten: listing.forgotten_count,
        clients,
        tokens,
        tokens_since: Some(format_time(uses.since_ns)),
        held_back_tokens,
        warning,
    };
    json(StatusCode::OK, &json!(report))
}

fn format_time(time_ns: i64) -> String {
    DateTime::from_timestamp_nanos(time_ns).to_rfc3339_opts(SecondsFormat::Millis, true)
}

fn describe(
    client: &Client,
    descriptions: &BTreeMap<ResourceId, String>,
    now_ns: i64,
) -> ReportedClient {
    let sender = &client.sender;
    let (user, token_id) = sender.login.for_log();
    let token_description = match sender.login {
        SenderLogin::Token(id) => descriptions.get(&id).cloned(),
        _ => None,
    };

    let mut problems = client.problems.iter().map(|last| {
        let explanation = explain(sender, last);
        ReportedProblem {
            time: format_time(last.time_ns),
            is_recent: now_ns.saturating_sub(last.time_ns) < RECENT_NS,
            kind: explanation.kind.to_string(),
            cause: explanation.cause,
            advice: explanation.advice,
            command: explanation.command,
        }
    });

    ReportedClient {
        address: sender.address.map(|address| address.to_string()),
        forwarded_for: sender.forwarded_for.map(|address| address.to_string()),
        user: user.map(str::to_string),
        token_id,
        token_description,
        agent: String::from_utf8_lossy(&sender.agent).into_owned(),
        route: sender.route.to_string(),
        database: sender.database.to_string(),
        policy: sender.policy.to_string(),
        last_write: client.last_write_ns.map(format_time),
        newest_point: client.newest_point_ns.map(format_time),
        clock_warning: client.clock_warning(),
        points: client.points,
        refused_requests: client.refused_requests,
        refused_points: client.refused_points,
        problem: problems.next(),
        earlier_problems: problems.collect(),
    }
}
