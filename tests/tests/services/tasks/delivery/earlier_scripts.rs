//! Earlier releases offered these alerts in the manual and as the console's template, so users have tasks made from them.

use serde_json::{Value, json};

use super::{Api, Inbox, RARELY, allowing, store_webhook, text};

/// 2026-01-01T00:00:00Z
const START_S: usize = 1_767_225_600;

/// Each script, and its messages as `minute color: text`.
const SCRIPTS: [(&str, &[&str]); 3] = [
    (
        include_str!("earlier_scripts/hot.flux"),
        &[
            "1 danger: attic has 35 degrees",
            "12 good: attic has 20 degrees",
        ],
    ),
    (
        include_str!("earlier_scripts/silent.flux"),
        &["10 warning: attic is silent"],
    ),
    (
        include_str!("earlier_scripts/template.flux"),
        &[
            "1 danger: attic: temperature is 35",
            "12 good: attic: temperature is 20",
        ],
    ),
];

#[test]
fn tasks_from_the_earlier_manual_and_template_still_report_each_change_once() {
    let inbox = Inbox::accepting();
    let sandbox = allowing(&inbox);
    let node = sandbox.start();
    let api = Api(node.client(), "");
    node.client()
        .run("CREATE DATABASE home; CREATE DATABASE alerts");
    store_webhook(api, &inbox.url);
    for (degrees, second) in [(35, 30), (20, 11 * 60 + 30)] {
        let time = START_S + second;
        let line = format!("air,room=attic temperature={degrees} {time}000000000");
        node.client().write("home", &line);
    }

    for (script, expected) in SCRIPTS {
        // The template looks back sixty intervals, which must not be sixty centuries.
        let script = script
            .replace("every: 1m", RARELY)
            .replace("d: task.every", "d: 1m");
        let task = api.create(&script);

        let mut messages = Vec::new();
        for minute in [1, 2, 10, 11, 12, 13] {
            let earlier = inbox.bodies().len();
            let request = json!({"scheduledFor": format!("2026-01-01T00:{minute:02}:00Z")});
            let run = api.run(&task, &request);
            assert_eq!(run["status"], "success", "{run}");

            for body in &inbox.bodies()[earlier..] {
                let attachment = &serde_json::from_str::<Value>(body).unwrap()["attachments"][0];
                let color = text(&attachment["color"]);
                messages.push(format!("{minute} {color}: {}", text(&attachment["text"])));
            }
        }
        assert_eq!(messages, expected, "{script}");
    }
}
