//! The alerts of the manual, compared with a model of what they must have told.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use process_tests::manual::page_blocks;
use process_tests::{Node, Sandbox, tools};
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
        let earlier = self.inbox.bodies().len();
        let request = json!({"scheduledFor": format!("2026-01-01T00:{minute:02}:00Z")});
        let run = Api(self.node.client(), "").run(&self.task, &request);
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
