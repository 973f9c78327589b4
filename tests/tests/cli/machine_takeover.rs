//! `hyperbytedb take-over` on a machine with systemd and Debian's InfluxDB. Only the first test is quick, and `make machines`
//! runs all.

mod faults;
mod habits;
mod machine;
mod refusals;

use process_tests::manual::{CodeBlock, assert_output_matches, page_blocks};

use self::machine::{Machine, Server};
use crate::migrate::v2::{RENAME, V2Files};

const GUIDE_1: &str = "docs/guide/from-influxdb-1.md";
const GUIDE_2: &str = "docs/guide/from-influxdb-2.md";

/// The real 1.x holds the port, and the Bolt file open as 2.x does. It is started as InfluxData's package starts 2.x: by a script
/// without arguments, with a variable that names its file.
const STAND_IN_FOR_2: &str = r#"
    systemctl stop influxdb
    rm -r /var/lib/influxdb/* /etc/default/influxdb
    cp -r /influxdb2/. /var/lib/influxdb
    chown -R influxdb: /var/lib/influxdb
    printf 'bolt-path = "/var/lib/influxdb/influxd.bolt"\nengine-path = "/var/lib/influxdb/engine"\n' >/etc/influxdb/config.toml
    cat >/etc/default/influxdb2 <<END
INFLUXD_CONFIG_PATH=/etc/influxdb/config.toml
INFLUXD_TLS_CERT=/etc/influxdb/cert.pem
INFLUXD_TLS_KEY=/etc/influxdb/key.pem
END
    sed -i 's|/var/lib/influxdb|/tmp/stand-in|' /etc/influxdb/influxdb.conf
    printf '#!/bin/sh\nINFLUXDB_HTTP_AUTH_ENABLED=true influxd 3</var/lib/influxdb/influxd.bolt &\n' >/usr/local/bin/start-stand-in
    chmod +x /usr/local/bin/start-stand-in
    sed -i 's|^ExecStart=.*|Type=forking\nExecStart=/usr/local/bin/start-stand-in|; s|default/influxdb|&2|' \
        /lib/systemd/system/influxdb.service
    systemctl daemon-reload
    systemctl start influxdb"#;

fn guide_block(page: &str, tags: &str) -> CodeBlock {
    let mut blocks = page_blocks(page).into_iter();
    blocks.find(|block| block.is_tagged(tags)).unwrap()
}

/// Runs a command of the guide on a terminal, and answers its question.
fn confirm(machine: &Machine, page: &str, tags: &str, options: &str) -> String {
    let command = guide_block(page, tags).text;
    let script = format!(
        "echo y | script --quiet --return --command '{} {options}' /dev/null",
        command.trim()
    );
    machine.run(&script)
}

/// Runs the guide's check, with options in place of the answers that `login` asks for.
fn check_as_the_guide_says(machine: &Machine, page: &str, user: &str) -> String {
    let login = format!(
        "HYPERBYTEDB_PASSWORD=secret hyperbytedb login --url https://localhost:8086 --user {user}"
    );
    machine.run(
        &guide_block(page, "sh check")
            .text
            .replace("hyperbytedb login", &login),
    )
}

/// The indented commands in a message, from the one that begins with `start`.
fn advised_commands(message: &str, start: &str) -> Vec<String> {
    let commands: Vec<String> = message
        .lines()
        .skip_while(|line| !line.starts_with(&format!("    {start}")))
        .map_while(|line| Some(line.strip_prefix("    ")?.trim_end().to_string()))
        .collect();

    assert!(!commands.is_empty(), "{start} is not advised: {message}");
    commands
}

#[test]
fn guide_moves_1x_with_password_and_tls_and_back_and_a_retrying_client_loses_no_point_as_root() {
    let machine = Machine::boot();
    machine.start_writer();
    let influxdb_files =
        "find /etc/influxdb /etc/default/influxdb -type f -printf '%p %u %m %T@\n' | sort";
    let before = machine.run(influxdb_files);

    let output = confirm(&machine, GUIDE_1, "sh take-over", "");

    assert_output_matches(&output, &guide_block(GUIDE_1, "text output").text);
    assert!(
        output.contains("`influxd backup` and `influx backup` do not work"),
        "{output}"
    );
    assert_eq!(machine.run(influxdb_files), before);
    machine.assert_serves_all_points(Server::Node);
    assert!(check_as_the_guide_says(&machine, GUIDE_1, "anna").contains("cpu"));
    let backup = advised_commands(&output, "hyperbytedb backup").concat();
    machine.run(&backup);

    machine.upgrade_influxdb();
    machine.assert_serves_all_points(Server::Node);

    let output = confirm(&machine, GUIDE_1, "sh undo", "");

    let commands = advised_commands(&output, "sudo systemd-run")
        .join("\n")
        .replace("DB", "telegraf")
        .replace(
            "hyperbytedb export",
            "HYPERBYTEDB_PASSWORD=secret hyperbytedb export --user anna",
        )
        .replace(
            "influx -import",
            "influx -ssl -username anna -password secret -import",
        );
    machine.run(&commands);
    machine.assert_serves_all_points(Server::InfluxDb);
    machine.assert_has_no_takeover();
}

#[test]
#[ignore = "make machines"]
fn guide_moves_2x_with_its_tokens_and_tls_and_back_as_root() {
    let files = V2Files::new();
    let mut machine = Machine::boot_with(&[(files.path(), "influxdb2")]);
    machine.run(STAND_IN_FOR_2);
    let query = "curl --silent --write-out '%{http_code}' 'https://localhost:8086/query?db=sensors&epoch=ns&q=SELECT+v+FROM+m'";

    let refusal = machine.run_failing("hyperbytedb take-over --yes");
    assert!(
        refusal.contains("--db") && !refusal.contains("Stopping"),
        "{refusal}"
    );

    let output = confirm(&machine, GUIDE_2, "sh take-over", RENAME);
    assert_output_matches(&output, &guide_block(GUIDE_2, "text output").text);

    machine.upgrade_influxdb();
    machine.reboot();
    machine.wait_for(Server::Node);
    assert!(machine.run(query).ends_with("401"));
    let answer = machine.run(&format!("{query} --header 'Authorization: Token home'"));
    assert!(answer.contains("[[1,177]]"), "{answer}");
    let headers = machine.run("curl --silent --head https://localhost:8086/ping");
    assert!(headers.contains("x-influxdb-version: v2."), "{headers}");
    assert!(check_as_the_guide_says(&machine, GUIDE_2, "ada").contains("pass"));

    machine.run("echo 'm v=7' | hyperbytedb write --db sensors");
    let output = confirm(&machine, GUIDE_2, "sh undo", "");

    // The stand-in cannot take the file.
    let mut commands = advised_commands(&output, "sudo systemd-run");
    commands.retain(|command| !command.starts_with("influx write"));
    let commands = commands
        .join("\n")
        .replace("DB", "sensors")
        .replace("RP", "autogen")
        .replace(
            "hyperbytedb export",
            "HYPERBYTEDB_PASSWORD=secret hyperbytedb export --user ada",
        );
    machine.run(&commands);
    assert!(machine.run("cat sensors.lp").starts_with("m v=7 "));
    machine.wait_for(Server::InfluxDb);
    machine.assert_has_no_takeover();
}
