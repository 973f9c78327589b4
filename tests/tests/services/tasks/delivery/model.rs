//! Runs against a receiver that refuses, hangs and closes connections at random, compared with a model of the rules.

use std::collections::BTreeMap;

use process_tests::Node;
use test_support::random::{SeededRng, seed};

use super::{Answer, Api, Inbox, allowing, log, request_run, sender, wait_for_end};

const TASKS: usize = 8;
const ROWS: usize = 25;
const TEMPORARY_REFUSALS: [u16; 4] = [429, 502, 503, 504];

/// The answers to the attempts at one alert. There is one more than the rules allow.
type Answers = [Answer; 4];

fn random_answer(rng: &mut SeededRng) -> Answer {
    let refusal = TEMPORARY_REFUSALS[rng.below(4)];
    match rng.below(10) {
        0..=2 => Answer::Status([200, 202, 204][rng.below(3)]),
        3 => Answer::Later([200, 301, 404, 500][rng.below(4)], "0"),
        4 => Answer::Close,
        5 => Answer::Later(refusal, "3600"),
        _ => Answer::Later(refusal, "0"),
    }
}

/// A hang lasts for the timeout of a request, so each task gets one, and all tasks run at once.
fn random_alerts(task: usize, rng: &mut SeededRng) -> Vec<(String, Answers)> {
    let mut alerts: Vec<(String, Answers)> = (0..ROWS)
        .map(|row| {
            (
                format!("{task}.{row}"),
                [(); 4].map(|()| random_answer(rng)),
            )
        })
        .collect();

    let (_, answers) = &mut alerts[rng.below(ROWS)];
    let attempt = rng.below(3);
    answers[..attempt].fill(Answer::Later(503, "0"));
    answers[attempt] = Answer::Hang;
    alerts
}

/// The answers that the receiver must get to give.
fn expected_answers(answers: &Answers) -> &[Answer] {
    let asks_for_repeat = |answer: &&Answer| matches!(answer, Answer::Later(status, "0") if TEMPORARY_REFUSALS.contains(status));
    let repeats = answers.iter().take(2).take_while(asks_for_repeat).count();
    &answers[..=repeats]
}

fn status(answer: &Answer) -> Option<u16> {
    match answer {
        Answer::Status(status) | Answer::Later(status, _) | Answer::Redirect(status, _) => {
            Some(*status)
        }
        Answer::Close | Answer::Hang => None,
    }
}

fn is_accepted(status: u16) -> bool {
    (200..300).contains(&status)
}

fn check_run(node: &Node, run: &str, alerts: &[(String, Answers)], inbox: &Inbox) {
    let run = wait_for_end(Api(node.client(), ""), run);
    let bodies = inbox.bodies();
    let mut last_statuses = Vec::new();
    for (text, answers) in alerts {
        let given = &answers[..bodies.iter().filter(|body| *body == text).count()];
        assert_eq!(given, expected_answers(answers), "{text}");
        let mut before_last = given[..given.len() - 1].iter().filter_map(status);
        assert!(!before_last.any(is_accepted), "{text} was sent again");
        last_statuses.extend(given.iter().filter_map(status).next_back());
    }

    let unanswered = ROWS - last_statuses.len();
    let (accepted, refused): (Vec<u16>, Vec<u16>) = last_statuses
        .into_iter()
        .partition(|status| is_accepted(*status));
    let undelivered = run["undeliveredRequests"].as_u64().unwrap();
    assert_eq!(accepted.len() + undelivered as usize, ROWS, "{run}");

    let last_refusal = refused
        .last()
        .map(|status| format!(" (last status {status})"));
    let counts = format!(
        "Requests: {} delivered, {} refused{}, {unanswered} unanswered, 0 not sent",
        accepted.len(),
        refused.len(),
        last_refusal.unwrap_or_default()
    );
    assert_eq!(log(&run)[1], counts);
    assert_eq!(run["status"] == "failed", unanswered > 0, "{run}");
}

#[test]
fn each_alert_is_received_once_or_counted_as_undelivered_whatever_the_receiver_does() {
    let mut rng = SeededRng::new(seed());
    let tasks: Vec<_> = (0..TASKS)
        .map(|task| random_alerts(task, &mut rng))
        .collect();
    let answers: BTreeMap<String, Answers> = tasks.iter().flatten().cloned().collect();
    let inbox = Inbox::start(move |body, earlier| answers[body][earlier]);
    let sandbox = allowing(&inbox).with("continuous_queries", "max_concurrent", &TASKS.to_string());
    let node = sandbox.start();
    let api = Api(node.client(), "");

    let mut runs = Vec::new();
    for alerts in &tasks {
        let texts: Vec<_> = alerts.iter().map(|(text, _)| text).collect();
        runs.push(request_run(api, &api.create(&sender(&inbox, &texts))));
    }
    for (run, alerts) in runs.iter().zip(&tasks) {
        check_run(&node, run, alerts, &inbox);
    }
}
