//! Uses the console in a browser, with and without authentication, and runs its unit tests.

mod web_access;

use process_tests::cluster::ClusterNode;
use process_tests::random::seed_or;
use process_tests::{Cluster, Sandbox, environment, tests_path, tools, wait};

/// The variables that the console's tests read.
const BROWSER_VARIABLES: [&str; 6] = [
    "CHROMIUM",
    "FULL_SIZE",
    "SCREENSHOTS",
    "SLOW_PAGE",
    "TEST_CLICKS",
    "TEST_FILES",
];

/// Runs a program in the console's folder.
fn run(program: &str, arguments: &[&str]) {
    let mut command = tools::with_node_js(program);
    command
        .current_dir(tests_path("../console"))
        .env("TEST_SEED", seed_or(1).to_string())
        .args(arguments);
    environment::pass_on(&mut command, &BROWSER_VARIABLES);
    let output = command.output().expect("it runs");
    let output_text =
        String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{output_text}");
}

/// The node starts backfills at once, so that the browser does not have to wait for them. The test of alerts listens at
/// the allowed origin. The test of a kill needs a query that the node does not end by itself when its client stalls.
fn browser_sandbox() -> Sandbox {
    let origins = format!("[\"http://{}\"]", tools::free_address());
    Sandbox::new()
        .with("continuous_queries", "run_interval", "\"200ms\"")
        .with("notifications", "allowed_origins", &origins)
        .with("server", "body_timeout_secs", "3600")
}

#[test]
fn console_works_in_browser() {
    let sandbox = browser_sandbox();
    let node = sandbox.start();
    run("node", &["tests/browser.mjs", node.url()]);
}

#[test]
fn console_login_works() {
    let sandbox = browser_sandbox().with("auth", "enabled", "true");
    let node = sandbox.start();
    node.client()
        .run("CREATE USER admin WITH PASSWORD 'secret' WITH ALL PRIVILEGES");
    let url = node.url().replace("://", "://admin:secret@");
    run("node", &["tests/browser.mjs", &url]);
}

#[test]
fn console_stays_signed_in_behind_a_load_balancer_before_three_members() {
    let mut cluster = Cluster::new(3);
    cluster.set("auth", "enabled", "true");
    cluster.set("cluster", "secret", "\"what-all-three-share\"");
    for node in &mut cluster.nodes {
        node.start();
    }

    let set_up =
        r#"{"username": "admin", "password": "made-up-secret", "org": "home", "bucket": "shared"}"#;
    wait::until("the set-up is done", || {
        let reply = cluster
            .client(0)
            .send("POST", "/api/v2/setup", &[], set_up)
            .ok()?;
        // An attempt whose outcome was unknown may have succeeded.
        [201, 422].contains(&reply.status).then_some(())
    });
    wait::until("all members are ready", || {
        cluster
            .nodes
            .iter()
            .all(ClusterNode::is_ready)
            .then_some(())
    });

    let urls: Vec<String> = cluster
        .urls()
        .iter()
        .map(|url| url.replace("://", "://admin:made-up-secret@"))
        .collect();
    run(
        "node",
        &["tests/balancer.mjs", &urls[0], &urls[1], &urls[2]],
    );
}

#[test]
fn console_passes_its_unit_tests() {
    run("npm", &["test", "--silent"]);
}

#[test]
fn console_is_served_with_etag_unless_disabled() {
    let sandbox = Sandbox::new().with("console", "enabled", "false");
    let disabled_node = sandbox.start();
    assert_eq!(disabled_node.client().get("/console/").status, 404);

    let sandbox = Sandbox::new();
    let node = sandbox.start();
    assert_eq!(node.client().get("/").status, 404);
    let page = node.client().get("/console/");
    assert_eq!(page.status, 200);
    assert!(page.text().contains("Content-Security-Policy"));
    assert_eq!(page.header("Cache-Control"), "no-cache");
    let conditional = [("If-None-Match", page.header("ETag"))];
    let revalidation = node
        .client()
        .send("GET", "/console/", &conditional, ())
        .expect("an answer");
    assert_eq!(revalidation.status, 304);
}
