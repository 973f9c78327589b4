//! The package `hyperbytedb/alert`. Most runs are requested for past minutes, so that no test waits for the clock.

mod conditions;
mod failures;
mod receivers;
mod state;

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

use process_tests::{Client, Node, Sandbox};
use serde_json::{Value, json};

use super::{Answer, Api, Inbox, RARELY, allowing, store_webhook, text};

/// 2026-01-01T00:00:00Z, which is minute 0.
const START_S: i64 = 1_767_225_600;
const HOT: &str = "fn: (r) => r._value > 30.0";
const TO_WEBHOOK: &str = r#"send: alert.webhook(secret: "webhook")"#;
const NO_MESSAGES: [&str; 0] = [];

/// A task named `Too hot` with this body.
fn script(body: &str) -> String {
    format!("import \"hyperbytedb/alert\"\noption task = {{name: \"Too hot\", {RARELY}}}\n{body}")
}

/// A call of `when` or `silent` for the field `v` of the measurement `m`.
fn call(function: &str, arguments: &str) -> String {
    format!(r#"alert.{function}(bucket: "d", measurement: "m", field: "v", {arguments})"#)
}

/// An alert that sends to the webhook.
fn sending(function: &str, arguments: &str) -> String {
    script(&call(function, &format!("{arguments}, {TO_WEBHOOK}")))
}

fn create_buckets(client: &Client) {
    client.run("CREATE DATABASE d; CREATE DATABASE alerts");
}

/// A point five seconds before the run of a minute.
fn point(series: &str, value: &str, minute: i64) -> String {
    format!(
        "{series} v={value} {}000000000\n",
        START_S + minute * 60 - 5
    )
}

/// The request for the run of a minute in January.
fn at_minute(minute: i64) -> Value {
    let day = 1 + minute / (24 * 60);
    let hour = minute / 60 % 24;
    json!({"scheduledFor": format!("2026-01-{day:02}T{hour:02}:{:02}:00Z", minute % 60)})
}

/// The counts of a task's newest snapshot: series, firing and undelivered.
fn counts(client: &Client, task: &str) -> Value {
    let id = task.rsplit('/').next().unwrap();
    let query =
        format!("SELECT last(\"series\"), firing, undelivered FROM alert_run WHERE task = '{id}'");
    let row = client.rows("alerts", &query).pop();
    row.map_or(Value::Null, |row| json!(row[1..]))
}

/// A node with the buckets `d` and `alerts`, and the receiver that its secret `webhook` names.
struct Site {
    node: Node,
    sandbox: Sandbox,
    inbox: Inbox,
    status: Arc<AtomicU16>,
}

impl Site {
    fn start() -> Self {
        let status = Arc::new(AtomicU16::new(204));
        let current = status.clone();
        let inbox = Inbox::start(move |_, _| Answer::Status(current.load(Ordering::SeqCst)));

        let sandbox = allowing(&inbox);
        let node = sandbox.start();
        create_buckets(node.client());
        store_webhook(Api(node.client(), ""), &inbox.url);
        Self {
            node,
            sandbox,
            inbox,
            status,
        }
    }

    fn restart(self) -> Self {
        self.node.stop();
        Self {
            node: self.sandbox.start(),
            ..self
        }
    }

    fn api(&self) -> Api<'_> {
        Api(self.node.client(), "")
    }

    fn answer_with(&self, status: u16) {
        self.status.store(status, Ordering::SeqCst);
    }

    /// Writes one value for each minute from 0 on. A `-` leaves its minute out.
    fn write(&self, series: &str, values: &str) {
        let lines: String = (0..)
            .zip(values.split(' '))
            .filter(|(_, value)| *value != "-")
            .map(|(minute, value)| point(series, value, minute))
            .collect();
        self.node.client().write("d", &lines);
    }

    /// Creates an alert with `when`, and returns its path.
    fn when(&self, arguments: &str) -> String {
        self.api().create(&sending("when", arguments))
    }

    fn silent(&self, arguments: &str) -> String {
        self.api().create(&sending("silent", arguments))
    }

    /// Makes the runs of these minutes. Returns each message as its minute and the first word of each series' line.
    #[track_caller]
    fn run(&self, task: &str, minutes: impl IntoIterator<Item = i64>) -> Vec<String> {
        let mut messages = Vec::new();
        for minute in minutes {
            let earlier = self.inbox.bodies().len();
            let run = self.api().run(task, &at_minute(minute));
            assert_eq!(run["status"], "success", "{run}");

            for message in &self.texts()[earlier..] {
                let words: Vec<&str> = message
                    .lines()
                    .skip(1)
                    .filter_map(|line| line.split(' ').next())
                    .collect();
                messages.push(format!("{minute} {}", words.join(" ")));
            }
        }
        messages
    }

    /// Makes a run that must fail, and returns its log.
    #[track_caller]
    fn fail(&self, task: &str, request: &Value) -> String {
        let run = self.api().run(task, request);
        assert_eq!(run["status"], "failed", "{run}");
        super::log(&run).join("\n")
    }

    /// The texts of all messages that the webhook has got.
    fn texts(&self) -> Vec<String> {
        self.inbox
            .bodies()
            .iter()
            .map(|body| text(&serde_json::from_str::<Value>(body).unwrap()["text"]))
            .collect()
    }
}
