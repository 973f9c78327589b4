//! The tasks of the manual. Its alerts are compared with a model of what they must have sent.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use process_tests::manual::page_blocks;
use process_tests::{Node, Sandbox, clock, tools};
use serde_json::{Value, json};
use test_support::random::{SeededRng, seed};

use super::{Answer, Api, Inbox, RARELY, allowing, text};

/// 2026-01-01T00:00:00Z
const START_S: usize = 1_767_225_600;
const MINUTES: usize = 50;
const SENSORS: [(&str, &str); 3] = [("attic", "a"), ("attic", "b"), ("cellar", "a")];

/// A node that has one task of the manual, and the task's receiver.
struct Home {
    node: Node,
    _sandbox: Sandbox,
    inbox: Inbox,
    is_refusing: Arc<AtomicBool>,
    task: String,
}

impl Home {
    fn with_task(file: &str) -> Self {
        let is_refusing = Arc::new(AtomicBool::new(false));
        let refuses = is_refusing.clone();
        let inbox = Inbox::start(move |_, _| {
            Answer::Status(if refuses.load(Ordering::SeqCst) {
                500
            } else {
                200
            })
        });

        let sandbox = allowing(&inbox);
        let node = sandbox.start();
        node.client().run("CREATE DATABASE home");
        node.client().run("CREATE DATABASE alerts");
        let store = [
            "influx",
            "secret",
            "update",
            "--host",
            node.url(),
            "--key",
            "webhook",
            "--value",
            &inbox.url,
        ];
        tools::run(&mut sandbox.command(&store));

        let task =
            Api(node.client(), "").create(&script_in_manual(file).replace("every: 1m", RARELY));
        Self {
            node,
            _sandbox: sandbox,
            inbox,
            is_refusing,
            task,
        }
    }

    fn write(&self, (room, sensor): (&str, &str), degrees: usize, second: usize) {
        let line = format!(
            "air,room={room},sensor={sensor} temperature={degrees} {}000000000",
            START_S + second
        );
        self.node.client().write("home", &line);
    }

    /// Makes the run of a minute. Returns its messages as `color: text`, sorted.
    fn run(&self, minute: usize, is_refused: bool) -> Vec<String> {
        self.is_refusing.store(is_refused, Ordering::SeqCst);
        self.run_task(&self.task, minute)
    }

    /// Creates a further task, whose name gets a prefix. Returns its path.
    fn create_copy(&self, script: &str) -> String {
        let script = script
            .replace("{name: \"", "{name: \"copy of ")
            .replace("every: 1m", RARELY);
        Api(self.node.client(), "").create(&script)
    }

    fn run_task(&self, task: &str, minute: usize) -> Vec<String> {
        let earlier = self.inbox.bodies().len();
        let request = json!({"scheduledFor": format!("2026-01-01T00:{minute:02}:00Z")});
        let run = Api(self.node.client(), "").run(task, &request);
        assert_eq!(run["status"], "success", "{run}");

        let mut messages: Vec<String> = self.inbox.bodies()[earlier..]
            .iter()
            .map(|body| {
                let attachment = &serde_json::from_str::<Value>(body).unwrap()["attachments"][0];
                format!(
                    "{}: {}",
                    text(&attachment["color"]),
                    text(&attachment["text"])
                )
            })
            .collect();
        messages.sort();
        messages
    }
}

fn script_in_manual(file: &str) -> String {
    let opening = format!("cat >{file} <<'END'\n");
    let blocks = page_blocks("docs/alerts.md");
    let script = blocks
        .iter()
        .find_map(|block| block.text.strip_prefix(&opening))
        .unwrap();
    script.trim_end().trim_end_matches("END").to_string()
}

#[test]
fn threshold_alert_tells_each_change_of_a_room_once_despite_late_points_and_refusals() {
    let home = Home::with_task("hot.flux");
    let mut rng = SeededRng::new(seed());
    let mut latest = BTreeMap::new();
    let mut told_hot = BTreeSet::new();

    for minute in 2..MINUTES {
        // Each point is older than the previous run, and so has arrived too late for it.
        let sensor = SENSORS[rng.below(SENSORS.len())];
        let degrees = 26 + rng.below(9);
        home.write(sensor, degrees, (minute - 1) * 60 - 10);
        latest.insert(sensor, degrees);

        let is_refused = rng.below(4) == 0;
        let mut expected = Vec::new();
        for room in ["attic", "cellar"] {
            let in_room = latest.iter().filter(|((name, _), _)| *name == room);
            let degrees = in_room.map(|(_, degrees)| *degrees).max().unwrap_or(0);
            let is_hot = degrees > 30;
            if is_hot == told_hot.contains(room) {
                continue;
            }

            let color = if is_hot { "danger" } else { "good" };
            expected.push(format!("{color}: {room} has {degrees} degrees"));
            if !is_refused && !told_hot.remove(room) {
                told_hot.insert(room);
            }
        }
        expected.sort();
        assert_eq!(home.run(minute, is_refused), expected, "minute {minute}");

        if !is_refused && !expected.is_empty() {
            assert!(home.run(minute, false).is_empty(), "minute {minute} again");
        }
    }
}

#[test]
fn silence_alert_tells_each_silence_of_a_sensor_once_despite_missed_runs_and_refusals() {
    const SILENT: [&str; 1] = ["warning: attic is silent"];
    let home = Home::with_task("silent.flux");
    let [failing, working, _] = SENSORS;
    let run = |minute, is_refused| {
        home.write(working, 20, minute * 60 - 10);
        home.run(minute, is_refused)
    };

    home.write(failing, 20, 30);
    assert!(run(5, false).is_empty());
    assert_eq!(run(9, true), SILENT);
    assert_eq!(run(10, false), SILENT);
    assert!(run(10, false).is_empty());
    assert!(run(11, false).is_empty());
    assert!(run(20, false).is_empty());

    home.write(failing, 20, 20 * 60 + 30);
    assert!(run(25, false).is_empty());
    assert_eq!(run(26, false), SILENT);
}

#[test]
fn downsampling_task_that_is_run_between_two_hours_keeps_whole_means() {
    let blocks = page_blocks("docs/tasks.md");
    let (_, rest) = blocks[0].text.split_once("<<'END'\n").unwrap();
    let (script, _) = rest.split_once("\nEND\n").unwrap();

    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE home");
    client.run("CREATE DATABASE hourly");
    let lines: Vec<String> = (0..120)
        .map(|minute| {
            format!(
                "air temperature={minute} {}000000000",
                START_S + minute * 60
            )
        })
        .collect();
    client.write("home", &lines.join("\n"));

    let api = Api(client, "");
    let task = api.create(script);
    for time in ["01:00", "01:40", "02:00"] {
        let run = api.run(
            &task,
            &json!({"scheduledFor": format!("2026-01-01T{time}:00Z")}),
        );
        assert_eq!(run["status"], "success", "{run}");
    }

    let rows = client.rows("hourly", "SELECT temperature FROM air");
    let means: Vec<_> = rows.iter().map(|row| &row[1]).collect();
    assert_eq!(json!(means), json!([29.5, 89.5]));
}

/// The first example of docs/tasks.md takes the mean of everything in that bucket, and fails on a boolean.
#[test]
fn alert_that_has_sent_leaves_only_readings_in_the_bucket_of_the_sensors() {
    for file in ["hot.flux", "silent.flux"] {
        let home = Home::with_task(file);
        home.write(SENSORS[0], 35, 30);
        assert_eq!(home.run(10, false).len(), 1, "{file}");

        let measurements = home.node.client().rows("home", "SHOW MEASUREMENTS");
        assert_eq!(json!(measurements), json!([["air"]]), "{file}");
    }
}

#[test]
fn copy_of_an_alert_under_another_name_keeps_a_separate_state() {
    for file in ["hot.flux", "silent.flux"] {
        let home = Home::with_task(file);
        let copy = home.create_copy(&script_in_manual(file));
        home.write(SENSORS[0], 35, 30);

        for (minute, message_count) in [(10, 1), (11, 0)] {
            for task in [&home.task, &copy] {
                let messages = home.run_task(task, minute);
                assert_eq!(messages.len(), message_count, "{file}, minute {minute}");
            }
        }
    }
}

#[test]
fn alert_without_the_bucket_for_its_state_fails_before_it_sends() {
    for file in ["hot.flux", "silent.flux"] {
        let home = Home::with_task(file);
        let client = home.node.client();
        client.run("DROP DATABASE alerts");
        let time = clock::second_ahead().saturating_sub(Duration::from_secs(600));
        client.write(
            "home",
            &format!("air,room=attic temperature=35 {}", time.as_nanos()),
        );

        // A request for a run would be refused, so only the schedule can start one.
        let api = Api(client, "");
        let task = api.create(&script_in_manual(file).replace("every: 1m", "every: 1s"));
        let error = api.wait_for_failure(&task);
        assert!(error.contains("bucket \"alerts\""), "{error}");
        assert!(home.inbox.bodies().is_empty(), "{file}");
    }
}
