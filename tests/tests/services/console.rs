//! Uses the console in a browser, with and without authentication, and checks its sources.

mod web_access;

use std::process::Command;

use process_tests::{Sandbox, beside, tools};

/// Runs a program in the console's folder.
fn run(program: &str, arguments: &[&str]) {
    let found = tools::program(program, program).expect("a program");
    let mut command = Command::new(found);
    command.current_dir(beside("../console")).args(arguments);
    let output = command.output().expect("it runs");
    let said = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{said}");
}

#[test]
fn the_page_works_in_a_browser() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    run("node", &["tests/browser.mjs", node.url()]);
}

#[test]
fn users_sign_in() {
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = sandbox.start();
    node.client()
        .run("CREATE USER admin WITH PASSWORD 'secret' WITH ALL PRIVILEGES");
    let url = node.url().replace("://", "://admin:secret@");
    run("node", &["tests/browser.mjs", &url]);
}

#[test]
fn the_sources_are_checked_and_small() {
    run("npm", &["run", "--silent", "check"]);
    run("npm", &["test", "--silent"]);
}

#[test]
fn browsers_are_sent_to_the_page_and_others_are_not() {
    let sandbox = Sandbox::new().with("console", "enabled", "false");
    let off = sandbox.start();
    assert_eq!(off.client().get("/console/").status, 404);
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    assert_eq!(node.client().get("/").status, 404);
    let page = node.client().get("/console/");
    assert_eq!(page.status, 200);
    assert!(page.text().contains("Content-Security-Policy"));
    assert_eq!(page.header("Cache-Control"), "no-cache");
    let known = [("If-None-Match", page.header("ETag"))];
    let again = node
        .client()
        .send("GET", "/console/", &known, ())
        .expect("an answer");
    assert_eq!(again.status, 304);
}
