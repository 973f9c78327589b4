//! The tokens, buckets, mappings and sessions of InfluxDB 2.x.

mod agents;
mod buckets;
mod challenges;
mod changes;
mod cluster;
mod console_access;
mod deletes;
mod lifecycle;
mod mappings;
mod queries;
mod requests;
mod rights;
mod sessions;
mod streams;
mod users;

use process_tests::client::url_encode;
use process_tests::{Client, Node, Reply, Sandbox};
use serde_json::{Value, json};

const OPERATOR: &str = "the:operator token";
const PASSWORD: &str = "root:password";

/// Sends requests with one token, or with `user:password`.
struct Caller {
    client: Client,
    token: String,
}

impl Caller {
    fn new(client: &Client, token: &str) -> Self {
        Self {
            client: Client::new(client.url()),
            token: token.to_string(),
        }
    }

    fn with(&self, token: &str) -> Self {
        Self::new(&self.client, token)
    }

    fn send(&self, method: &str, target: &str, body: &[u8]) -> Reply {
        let headers = [("Authorization", &*format!("Token {}", self.token))];
        let reply = match body {
            [] => self.client.send(method, target, &headers, ()),
            body => self.client.send(method, target, &headers, body),
        };
        reply.unwrap_or_else(|error| panic!("{method} {target}: {error}"))
    }

    /// Calls a route below `/api/v2/`.
    fn api(&self, method: &str, path: &str, body: &Value) -> Reply {
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        self.send(method, &format!("/api/v2/{path}"), body.as_bytes())
    }

    #[track_caller]
    fn expect(&self, status: u16, method: &str, path: &str, body: &Value) -> Value {
        let reply = self.api(method, path, body);
        assert_eq!(reply.status, status, "{method} {path}: {}", reply.text());
        serde_json::from_slice(&reply.body).unwrap_or_default()
    }

    #[track_caller]
    fn get(&self, path: &str) -> Value {
        self.expect(200, "GET", path, &Value::Null)
    }

    #[track_caller]
    fn delete(&self, path: &str) {
        self.expect(204, "DELETE", path, &Value::Null);
    }

    fn query(&self, database: &str, statement: &str) -> Reply {
        let [database, statement] = [database, statement].map(url_encode);
        self.send("POST", &format!("/query?db={database}&q={statement}"), &[])
    }

    /// Returns the text of a response that has no error.
    #[track_caller]
    fn run(&self, database: &str, statement: &str) -> String {
        let reply = self.query(database, statement);
        assert!(succeeded(&reply), "{statement}: {}", reply.text());
        reply.text()
    }

    fn write(&self, bucket: &str, lines: &str) -> Reply {
        let target = format!("/api/v2/write?bucket={}", url_encode(bucket));
        self.send("POST", &target, lines.as_bytes())
    }

    /// Returns the id.
    #[track_caller]
    fn create_bucket(&self, name: &str) -> String {
        text(&self.expect(201, "POST", "buckets", &json!({ "name": name }))["id"])
    }

    /// Returns a caller with the new token, and the token's path.
    #[track_caller]
    fn create_token(&self, permissions: &[Value]) -> (Self, String) {
        let body = json!({ "permissions": permissions });
        let token = self.expect(201, "POST", "authorizations", &body);
        let path = format!("authorizations/{}", text(&token["id"]));
        (self.with(&text(&token["token"])), path)
    }
}

#[track_caller]
fn text(value: &Value) -> String {
    value.as_str().unwrap().to_string()
}

fn succeeded(reply: &Reply) -> bool {
    reply.status < 300 && !String::from_utf8_lossy(&reply.body).contains("\"error\":")
}

fn on_bucket(action: &str, id: &str) -> Value {
    json!({ "action": action, "resource": { "type": "buckets", "id": id } })
}

fn on_all(action: &str, kind: &str) -> Value {
    json!({ "action": action, "resource": { "type": kind } })
}

fn setup_body() -> Value {
    json!({ "username": "root", "password": "password", "org": "home", "bucket": "first", "token": OPERATOR })
}

fn secured() -> Sandbox {
    Sandbox::new().with("auth", "enabled", "true")
}

/// Starts a node and returns a caller with the operator token.
fn set_up(sandbox: &Sandbox) -> (Node, Caller) {
    let node = sandbox.start();
    let operator = Caller::new(node.client(), OPERATOR);
    operator.expect(201, "POST", "setup", &setup_body());
    (node, operator)
}
