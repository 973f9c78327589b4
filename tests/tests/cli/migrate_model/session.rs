//! A user's connection to either server, and the result of a command.

use std::process::Command;

use process_tests::client::url_encode;
use process_tests::{Client, Reply, wait};
use serde_json::Value;

use crate::migrate_model::change::Change;

#[derive(Debug, Clone, Copy)]
pub struct Login<'a> {
    pub user: &'a str,
    pub password: &'a str,
}

#[derive(Debug, Clone, Copy)]
pub struct Session<'a> {
    pub client: &'a Client,
    /// Servers without authentication ignore these credentials.
    pub login: Login<'a>,
}

impl Session<'_> {
    /// Retries the request while a cluster has no leader. All changes of the model are idempotent.
    fn post(&self, target: &str, body: &str) -> Reply {
        let Login { user, password } = self.login;
        let target = format!("{target}&u={user}&p={password}");
        wait::until(&target, || {
            let reply = self.client.send("POST", &target, &[], body);
            let reply = reply.unwrap_or_else(|error| panic!("{target}: {error}"));
            (reply.status != 503).then_some(reply)
        })
    }

    /// The series of a statement's result, or the server's error.
    pub fn try_query(&self, database: &str, statement: &str) -> Result<Vec<Value>, String> {
        let target = format!("/query?db={database}&epoch=ns&q={}", url_encode(statement));
        let reply = self.post(&target, "");
        let result = &reply.json()["results"][0];
        if reply.status != 200 || result.get("error").is_some() {
            return Err(format!("{} {}", reply.status, reply.text().trim()));
        }
        Ok(result["series"].as_array().cloned().unwrap_or_default())
    }

    pub fn query(&self, database: &str, statement: &str) -> Vec<Value> {
        let result = self.try_query(database, statement);
        result.unwrap_or_else(|error| panic!("{statement}: {error}"))
    }

    /// The rows of all series of a statement that needs no database.
    pub fn rows(&self, statement: &str) -> Vec<Value> {
        let series = self.query("", statement);
        series.iter().flat_map(rows).cloned().collect()
    }

    /// Returns the server's error unless it acknowledges the change.
    pub fn try_apply(&self, change: &Change) -> Result<(), String> {
        match change {
            Change::Write(write) => {
                let target = format!("/write?db={}&rp={}", write.database, write.policy);
                let reply = self.post(&target, &write.lines().join("\n"));
                if reply.status == 204 {
                    return Ok(());
                }
                Err(format!("{} {}", reply.status, reply.text().trim()))
            }
            Change::Delete(delete) => self
                .try_query(&delete.database, &change.to_string())
                .map(drop),
            _ => self.try_query("", &change.to_string()).map(drop),
        }
    }

    pub fn apply(&self, change: &Change) {
        let result = self.try_apply(change);
        result.unwrap_or_else(|error| panic!("{change}: {error}"));
    }

    /// Returns true if the server accepts the password, whatever privileges the user has.
    pub fn can_log_in(&self) -> bool {
        let reply = self.post("/query?q=SHOW+DATABASES", "");
        assert!(matches!(reply.status, 200 | 401 | 403), "{}", reply.text());
        reply.status != 401
    }
}

pub fn rows(series: &Value) -> &[Value] {
    series["values"].as_array().map_or(&[], Vec::as_slice)
}

/// The text of a JSON string, or an empty one.
pub fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_string()
}

/// The exit status of a command, with its standard output and standard error.
#[derive(Debug)]
pub struct CommandOutcome {
    pub status: Option<i32>,
    pub text: String,
}

impl CommandOutcome {
    pub fn run(command: &mut Command) -> Self {
        let output = command.output().expect("the command starts");
        Self {
            status: output.status.code(),
            text: String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
        }
    }

    #[track_caller]
    pub fn assert_success(&self) {
        assert_eq!(self.status, Some(0), "{}", self.text);
    }
}
