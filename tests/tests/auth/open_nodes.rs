//! A node that would serve other machines although nobody has set `auth.enabled`.

use std::fs;

use process_tests::{Cluster, Sandbox, tools};

const REFUSAL: &str = "auth.enabled: is not set";
const ADMIN: [&str; 2] = ["INFLUXDB_ADMIN_USER=root", "INFLUXDB_ADMIN_PASSWORD=pw"];

/// No machine has this address, so a start that gets past the rule ends when it binds its port.
fn expose(sandbox: &mut Sandbox, variables: &[&str]) {
    sandbox.set("server", "bind_address", "\"192.0.2.1\"");
    let words = ["env"].iter().chain(variables);
    sandbox.launcher = words.map(ToString::to_string).collect();
}

/// Returns `on` or `off` for a node that may start, and `refused` for any other.
fn verdict(output: &str) -> &'static str {
    if output.contains(REFUSAL) {
        return "refused";
    }

    assert!(output.contains("cannot listen on 192.0.2.1"), "{output}");
    if output.contains("authentication on") {
        "on"
    } else {
        "off"
    }
}

#[test]
fn exposed_node_is_refused_before_it_creates_a_file_and_config_check_says_so() {
    let mut sandbox = Sandbox::new();
    expose(&mut sandbox, &[]);

    let exit = sandbox.run_until_exit();

    assert_eq!(verdict(&exit.output), "refused");
    assert!(!exit.status.success());
    for name in ["data", "wal", "meta"] {
        assert!(!sandbox.path().join(name).exists(), "{name}");
    }
    let (is_valid, output) = sandbox.run_with_config(&["config", "check"]);
    assert!(!is_valid && output.contains(REFUSAL), "{output}");

    for (value, expected) in [("true", "on"), ("false", "off")] {
        let advised = format!("HYPERBYTEDB__AUTH__ENABLED={value}");
        assert!(exit.output.contains(&advised), "{}", exit.output);
        expose(&mut sandbox, &[&advised]);
        assert_eq!(verdict(&sandbox.run_until_exit().output), expected);
    }
}

#[test]
fn new_exposed_node_starts_only_with_an_admin_in_influxdbs_place_or_behind_loopback() {
    let replaces = "HYPERBYTEDB_REPLACES_INFLUXDB=true";
    let cases: [(&[&str], &str); 7] = [
        (&ADMIN, "on"),
        (&[ADMIN[0]], "refused"),
        (&[replaces], "off"),
        (&[replaces, ADMIN[0], ADMIN[1]], "off"),
        (&["INFLUXDB_HTTP_AUTH_ENABLED=false"], "off"),
        (&["HYPERBYTEDB_PUBLISHED_ADDRESS=127.0.0.1"], "off"),
        (&["HYPERBYTEDB_PUBLISHED_ADDRESS=0.0.0.0"], "refused"),
    ];

    for (variables, expected) in cases {
        let mut sandbox = Sandbox::new();
        expose(&mut sandbox, variables);
        let output = sandbox.run_until_exit().output;
        assert_eq!(verdict(&output), expected, "{variables:?}");
    }
}

#[test]
fn admin_variables_do_not_lock_out_the_clients_of_a_node_that_was_open() {
    let mut sandbox = Sandbox::new();
    sandbox.start().stop();

    expose(&mut sandbox, &ADMIN);

    assert_eq!(verdict(&sandbox.run_until_exit().output), "refused");
}

#[test]
fn admin_variables_of_a_new_member_do_not_lock_out_the_clients_of_its_cluster() {
    let mut cluster = Cluster::new(2);
    cluster.set("cluster", "secret", "\"what-both-share\"");
    let sandbox = &mut cluster.nodes[0].sandbox;

    expose(sandbox, &ADMIN);

    assert_eq!(verdict(&sandbox.run_until_exit().output), "refused");
}

#[test]
fn node_that_has_taken_over_stays_as_open_as_influxdb_unless_it_has_required_credentials() {
    let mut sandbox = Sandbox::new();
    fs::write(sandbox.path().join("takeover.toml"), "").unwrap();
    expose(&mut sandbox, &[]);
    assert_eq!(verdict(&sandbox.run_until_exit().output), "off");

    sandbox.set("server", "bind_address", "\"127.0.0.1\"");
    sandbox.set("auth", "enabled", "true");
    let node = sandbox.start();
    node.client()
        .run("CREATE USER root WITH PASSWORD 'pw' WITH ALL PRIVILEGES");
    node.stop();

    sandbox.unset("auth", "enabled");
    expose(&mut sandbox, &[]);
    assert_eq!(verdict(&sandbox.run_until_exit().output), "on");
}

#[test]
fn shown_configuration_has_the_key_only_if_it_is_set() {
    let shown = |sandbox: &Sandbox, arguments: &[&str]| {
        let mut command = sandbox.command(arguments);
        let text = tools::run(command.env(
            "HYPERBYTEDB__STORAGE__META_DIR",
            sandbox.path().join("meta"),
        ));
        let settings: toml::Table = text.parse().unwrap();
        settings
            .get("auth")
            .and_then(|auth| auth.get("enabled")?.as_bool())
    };
    let commands: [&[&str]; 3] = [
        &["config", "show"],
        &["config", "show", "--changed"],
        &["influxd", "config"],
    ];

    let secured = Sandbox::new().with("auth", "enabled", "true");
    secured.start().stop();
    for arguments in commands {
        assert_eq!(shown(&Sandbox::new(), arguments), None, "{arguments:?}");
        assert_eq!(shown(&secured, arguments), None, "{arguments:?}");
        for value in [false, true] {
            let sandbox =
                Sandbox::new().with_variable("HYPERBYTEDB__AUTH__ENABLED", &value.to_string());
            assert_eq!(shown(&sandbox, arguments), Some(value), "{arguments:?}");
        }
    }
}
