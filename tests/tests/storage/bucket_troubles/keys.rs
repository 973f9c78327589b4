//! Temporary keys that are not in the configuration, and expire while the node runs.

use std::fs;

use super::{Fixture, wait_for_health};

const EXPIRED: (&str, &str) = (
    "400 Bad Request",
    "<Error><Code>ExpiredToken</Code><Message>expired</Message></Error>",
);
const UNKNOWN: (&str, &str) = (
    "403 Forbidden",
    "<Error><Code>InvalidAccessKeyId</Code><Message>unknown</Message></Error>",
);

/// A node that finds its keys only in the files `credentials` and `profile` of its sandbox.
fn fixture_without_configured_keys() -> Fixture {
    let mut fixture = Fixture::new();
    fixture.sandbox.unset("storage.s3", "access_key_id");
    fixture.sandbox.unset("storage.s3", "secret_access_key");
    fixture.sandbox.launcher = vec![
        "env".to_string(),
        "AWS_SHARED_CREDENTIALS_FILE=credentials".to_string(),
        "AWS_CONFIG_FILE=profile".to_string(),
    ];
    fixture
}

fn write_credentials(fixture: &Fixture, token: &str) {
    let (key, secret) = fixture.service.credentials();
    let text = format!(
        "[default]\naws_access_key_id = {key}\naws_secret_access_key = {secret}\naws_session_token = {token}\n"
    );
    fs::write(fixture.sandbox.path().join("credentials"), text).unwrap();
}

fn accept_only(fixture: &Fixture, token: &str, refusal: (&'static str, &'static str)) {
    let header = format!("x-amz-security-token: {token}\r\n");
    fixture.respond_with(move |head| (!head.contains(&header)).then_some(refusal));
}

#[test]
fn keys_from_a_file_that_was_renewed_get_the_advice_to_restart() {
    for refusal in [EXPIRED, UNKNOWN] {
        let fixture = fixture_without_configured_keys();
        write_credentials(&fixture, "first");
        let node = fixture.start_with("before v=1 1");

        write_credentials(&fixture, "second");
        accept_only(&fixture, "second", refusal);
        node.client().write("d", "after v=1 1");
        node.client().flush();

        let health = wait_for_health(&node, "restart this process");
        assert!(!health.contains("storage.s3.access_key_id"), "{health}");
        node.stop();
        fixture.upload(&fixture.sandbox.start(), "d", "last v=1 1");
    }
}

#[test]
fn expired_token_stops_no_start_and_a_credential_process_replaces_it_without_a_restart() {
    let fixture = fixture_without_configured_keys();
    let directory = fixture.sandbox.path();
    let (key, secret) = fixture.service.credentials();
    // The keys are always about to expire, so the client library asks for new ones.
    let script = format!(
        r#"printf '{{"Version": 1, "AccessKeyId": "{key}", "SecretAccessKey": "{secret}", "SessionToken": "%s",
            "Expiration": "%s"}}' "$(cat token)" "$(date -u -d '+5 seconds' +%FT%TZ)""#
    );
    fs::write(directory.join("keys.sh"), script).unwrap();
    let issue = |token: &str| fs::write(directory.join("token"), token).unwrap();
    let profile = "[default]\ncredential_process = sh keys.sh\n";
    fs::write(directory.join("profile"), profile).unwrap();
    issue("first");
    accept_only(&fixture, "second", EXPIRED);

    let node = fixture.sandbox.start();
    wait_for_health(&node, "credential_process");
    issue("second");

    node.client().run("CREATE DATABASE d");
    fixture.upload(&node, "d", "m v=1 1");
}

#[test]
fn unknown_key_from_the_configuration_gets_the_name_of_its_setting() {
    let fixture = Fixture::new();
    fixture.respond_with(|_| Some(UNKNOWN));

    let refusal = fixture.sandbox.run_until_exit().output;

    assert!(
        refusal.contains("see storage.s3.access_key_id"),
        "{refusal}"
    );
}
