//! Conversion of InfluxDB configuration files.

use std::fs;

use process_tests::{Sandbox, environment, tools};

#[test]
fn default_influxdb_config_converts_to_valid_config() {
    let influxd = tools::find_program("influxd", "influxdb");
    let sandbox = Sandbox::new();
    let source = sandbox.path().join("influxdb.conf");
    let output = environment::command(influxd).arg("config").output();
    fs::write(&source, output.expect("influxd runs").stdout).expect("its configuration");
    let (source, target) = (source.to_string_lossy(), "converted.toml");
    let convert = ["config", "convert", &source, "--out", target];
    let converted = sandbox.command(&convert).output().expect("it runs");
    let stderr = String::from_utf8_lossy(&converted.stderr);
    assert_eq!(converted.status.code(), Some(0), "{stderr}");
    assert!(stderr.contains("no effect here: data.dir: "), "{stderr}");
    let check = ["config", "check", "--config", target];
    let checked = sandbox.command(&check).output().expect("it runs");
    let stderr = String::from_utf8_lossy(&checked.stderr);
    assert!(checked.status.success(), "{stderr}");
}

#[test]
fn conversion_ignores_encoding_and_line_endings() {
    let sandbox = Sandbox::new();
    let text = "[http]\n  # f\u{fc}r alle\n  max-body-size = \"50m\"\n[[udp]]\nenabled = true\n";
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let utf_16 = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let files: [Vec<u8>; 3] = [text.into(), windows.clone().into_bytes(), utf_16];
    let converted = files.map(|content| {
        fs::write(sandbox.path().join("influxdb.conf"), content).expect("a file");
        let convert = ["config", "convert", "influxdb.conf"];
        let converted = sandbox.command(&convert).output().expect("it runs");
        let stderr = String::from_utf8_lossy(&converted.stderr).into_owned();
        assert_eq!(converted.status.code(), Some(0), "{stderr}");
        assert!(stderr.contains("listens on all addresses"), "{stderr}");
        String::from_utf8_lossy(&converted.stdout).into_owned()
    });
    assert!(
        converted[0].contains("max_body_size_bytes = 52428800"),
        "{converted:?}"
    );
    assert!(converted[0].contains("[::]:8089"), "{converted:?}");
    assert!(
        converted.iter().all(|output| *output == converted[0]),
        "{converted:?}"
    );
}

#[test]
fn variable_of_influxdb_turns_authentication_on_but_never_off() {
    const VARIABLE: &str = "INFLUXDB_HTTP_AUTH_ENABLED";
    let sandbox = Sandbox::new();
    for (key, variable, expected) in [
        ("", "true", true),
        ("auth-enabled = false", "1", true),
        ("auth-enabled = true", "false", true),
        ("auth-enabled = false", "", false),
        ("", "false", false),
    ] {
        fs::write(
            sandbox.path().join("influxdb.conf"),
            format!("[http]\n{key}"),
        )
        .unwrap();
        let mut convert = sandbox.command(&["config", "convert", "influxdb.conf"]);
        let output = convert.env(VARIABLE, variable).output().unwrap();

        let settings: toml::Table = String::from_utf8(output.stdout).unwrap().parse().unwrap();
        assert_eq!(
            settings["auth"]["enabled"],
            expected.into(),
            "{key} {variable}"
        );
        let notes = String::from_utf8(output.stderr).unwrap();
        assert!(expected || notes.contains(VARIABLE), "{notes}");
    }
}

#[test]
fn text_in_a_variable_stays_text_whatever_it_looks_like() {
    let sandbox = Sandbox::new();
    for text in ["007", "1e3", "true", "[x]", "12345"] {
        let mut show = sandbox.command(&["config", "show", "--changed"]);
        show.env("HYPERBYTEDB__UDP__1__DATABASE", text);
        show.env("HYPERBYTEDB__STORAGE__S3__BUCKET", text);
        let shown = tools::run(&mut show);
        for key in ["database", "bucket"] {
            assert!(shown.contains(&format!("{key} = {text:?}")), "{shown}");
        }
    }
}

#[test]
fn config_show_masks_secrets_and_its_output_is_refused() {
    let sandbox = Sandbox::new();
    let saved = sandbox.path().join("saved.toml");
    for arguments in [&["config", "show"][..], &["config", "show", "--changed"]] {
        let mut show = sandbox.command(arguments);
        show.env("HYPERBYTEDB__AUTH__JWT_SECRET", "hunter2");
        show.env("HYPERBYTEDB__CLUSTER__SECRET", "hunter2");
        let shown = tools::run(&mut show);
        assert!(!shown.contains("hunter2"), "{shown}");

        std::fs::write(&saved, shown).unwrap();
        let mut check = sandbox.command(&["config", "check", "--config"]);
        let output = check.arg(&saved).output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success());
        for key in ["auth.jwt_secret", "cluster.secret"] {
            assert!(
                errors.contains(&format!("{key}: contains [REDACTED]")),
                "{errors}"
            );
        }
    }
}

#[test]
fn config_check_names_listener_settings_that_fail_or_have_no_effect() {
    let listener = "enabled = true\nbind_address = '127.0.0.1:0'";
    let same_address = "[[udp]]\nenabled = true\n[[udp]]\nenabled = true";
    let socket = "[server]\nunix_socket_enabled = true\nunix_socket_group";
    let log = "[logging]\naccess_log_path = 'missing/log'";
    for (toml, is_valid, message) in [
        (
            format!("[udp]\n{listener}\ndatabase = 'a/b'"),
            false,
            "udp.database",
        ),
        (
            format!("[graphite]\n{listener}\ntags = ['time=x']"),
            false,
            "graphite.tags",
        ),
        (
            format!("[collectd]\n{listener}\ntypesdb = 'missing'"),
            false,
            "typesdb",
        ),
        (same_address.to_string(), false, "udp.1.bind_address"),
        (
            format!("{socket} = 'no such group'"),
            false,
            "does not exist",
        ),
        (format!("{socket} = 0"), true, "the group cannot connect"),
        (
            format!("{log}\naccess_log = true"),
            false,
            "logging.access_log_path",
        ),
        (log.to_string(), true, "has no effect"),
    ] {
        let sandbox = Sandbox::new();
        fs::write(sandbox.path().join("check.toml"), &toml).unwrap();
        let mut check = sandbox.command(&["config", "check", "--config", "check.toml"]);
        let checked = check.output().unwrap();
        let output = String::from_utf8([checked.stdout, checked.stderr].concat()).unwrap();
        assert_eq!(checked.status.success(), is_valid, "{toml}: {output}");
        assert!(output.contains(message), "{toml}: {output}");
    }
}
