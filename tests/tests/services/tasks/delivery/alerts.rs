//! The package `hyperbytedb/alert`. Most runs are requested for past minutes, so that no test waits for the clock.

mod clocked;
mod conditions;
mod failures;
mod missed_spells;
mod notices;
mod own_send;
mod receivers;
mod recipes;
mod schedule;
mod state;
mod subjects;

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

use process_tests::{Client, Node, Sandbox, wait};
use serde_json::{Value, json};

use super::{Answer, Api, Inbox, RARELY, allowing, store_webhook, text};

/// 2026-01-01T00:00:00Z, which is minute 0.
const START_S: i64 = 1_767_225_600;
const HOT: &str = "fn: (r) => r._value > 30.0";
const TO_WEBHOOK: &str = r#"send: alert.webhook(secret: "webhook")"#;
const NO_MESSAGES: [&str; 0] = [];
/// In place of a status, makes the receiver close the connection.
const NO_ANSWER: u16 = 0;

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

/// The id in the path of a task.
fn task_id(path: &str) -> &str {
    path.rsplit('/').next().unwrap()
}

/// The counts of a task's newest snapshot: series, firing and undelivered.
fn counts(client: &Client, task: &str) -> Value {
    let id = task_id(task);
    let query =
        format!("SELECT last(\"series\"), firing, undelivered FROM alert_run WHERE task = '{id}'");
    let row = client.rows("alerts", &query).pop();
    row.map_or(Value::Null, |row| json!(row[1..]))
}

/// The texts of all messages that a webhook has got.
fn texts(inbox: &Inbox) -> Vec<String> {
    inbox
        .bodies()
        .iter()
        .map(|body| text(&serde_json::from_str::<Value>(body).unwrap()["text"]))
        .collect()
}

/// For each message, the first word of each series' line.
fn words(inbox: &Inbox) -> Vec<String> {
    let first_words = |message: &String| {
        let words: Vec<&str> = message
            .lines()
            .skip(1)
            .filter_map(|line| line.split(' ').next())
            .collect();
        words.join(" ")
    };
    texts(inbox).iter().map(first_words).collect()
}

/// A node with the buckets `d` and `alerts`, and the receiver that its secret `webhook` names. The receiver never
/// answers an alert that is named `Hang`.
struct Site {
    node: Node,
    sandbox: Sandbox,
    inbox: Inbox,
    status: Arc<AtomicU16>,
}

impl Site {
    fn start() -> Self {
        Self::start_after(|_| ()).0
    }

    /// Also returns the result of `prepare`.
    fn start_after<T>(prepare: impl FnOnce(&mut Sandbox) -> T) -> (Self, T) {
        let status = Arc::new(AtomicU16::new(204));
        let current = status.clone();
        let inbox = Inbox::start(move |body, _| match current.load(Ordering::SeqCst) {
            _ if body.contains("\"Hang\"") => Answer::Hang,
            NO_ANSWER => Answer::Close,
            status @ 300..400 => Answer::Redirect(status, "https://login.example/start?key=sesame"),
            status => Answer::Status(status),
        });

        let mut sandbox = allowing(&inbox);
        let prepared = prepare(&mut sandbox);
        let node = sandbox.start();
        create_buckets(node.client());
        store_webhook(Api(node.client(), ""), &inbox.url);
        let site = Self {
            node,
            sandbox,
            inbox,
            status,
        };
        (site, prepared)
    }

    fn restart(self) -> Self {
        self.restart_after(|| ())
    }

    fn restart_after(self, change: impl FnOnce()) -> Self {
        self.node.stop();
        change();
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

            for words in &self.words()[earlier..] {
                messages.push(format!("{minute} {words}"));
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

    /// Waits until the schedule has completed two further runs.
    fn wait_for_more_runs(&self, task: &str) {
        for _ in 0..2 {
            let completed = self.api().get(task)["latestCompleted"].take();
            wait::until("a further run", || {
                (self.api().get(task)["latestCompleted"] != completed).then_some(())
            });
        }
    }

    fn texts(&self) -> Vec<String> {
        texts(&self.inbox)
    }

    fn words(&self) -> Vec<String> {
        words(&self.inbox)
    }
}
