//! Whatever happens to the command, one server runs afterwards, and has all the points.

use process_tests::advice;

use super::machine::{Machine, Server};

/// Starts the command as a terminal would, in a process group of its own, and freezes that group in the middle of the copy.
const FREEZE_DURING_THE_COPY: &str = "
    set -m
    hyperbytedb take-over --yes >take-over.log 2>&1 &
    group=$!
    until [ -e /var/lib/hyperbytedb/takeover.incomplete/migration.jsonl ]; do kill -0 $group; sleep 0.005; done
    set +m
    kill -STOP -- -$group
    test -d /var/lib/hyperbytedb/takeover.incomplete
    test $(systemctl is-active influxdb) = inactive";
const THAW_AND_EXPECT_FAILURE: &str = "
    kill -CONT -- -$group
    status=0
    wait $group || status=$?
    cat take-over.log
    test $status = 1";

fn machine_with_writer() -> Machine {
    let machine = Machine::boot();
    machine.start_writer();
    machine
}

fn assert_went_back(machine: &Machine, output: &str) {
    assert!(output.contains("InfluxDB runs again"), "{output}");
    machine.assert_serves_all_points(Server::InfluxDb);
    machine.assert_has_no_takeover();
}

fn assert_takes_over(machine: &Machine) {
    machine.run("hyperbytedb take-over --yes");
    machine.assert_serves_all_points(Server::Node);
}

#[test]
#[ignore = "make machines"]
fn ctrl_c_or_a_lost_terminal_during_the_copy_brings_influxdb_and_its_dependents_back_as_root() {
    let machine = machine_with_writer();
    machine.run(
        "printf '[Unit]\nRequires=influxdb.service\n[Service]\nExecStart=sleep infinity\n' >/etc/systemd/system/panel.service
        systemctl start panel",
    );

    for signal in ["INT", "HUP"] {
        let output = machine.run(&format!(
            "{FREEZE_DURING_THE_COPY}; kill -{signal} -- -$group; {THAW_AND_EXPECT_FAILURE}"
        ));

        assert!(output.contains("the command was interrupted"), "{output}");
        assert_went_back(&machine, &output);
        machine.run("systemctl is-active panel");
    }

    assert_takes_over(&machine);
    machine.run("systemctl is-active panel");
}

#[test]
#[ignore = "make machines"]
fn kill_during_the_copy_leaves_influxdb_with_or_without_a_reboot_and_the_command_goes_on_as_root() {
    let mut machine = machine_with_writer();

    machine.run(&format!("{FREEZE_DURING_THE_COPY}; kill -KILL $group"));
    machine.assert_serves_all_points(Server::InfluxDb);

    // The next run first removes the copy of the last one, which must not be taken for its own.
    machine.run("rm /var/lib/hyperbytedb/takeover.incomplete/migration.jsonl");
    machine.run(&format!(
        "{FREEZE_DURING_THE_COPY}; systemctl stop hyperbytedb-take-over-watchdog; kill -KILL -- -$group"
    ));
    machine.reboot();
    machine.assert_serves_all_points(Server::InfluxDb);

    assert_takes_over(&machine);
    machine.reboot();
    machine.assert_serves_all_points(Server::Node);

    let output = machine.run("hyperbytedb take-over --yes");
    assert!(
        output.contains("nothing is copied or compared now"),
        "{output}"
    );
    machine.assert_serves_all_points(Server::Node);
}

#[test]
#[ignore = "make machines"]
fn full_disk_is_refused_before_the_copy_and_brings_influxdb_back_during_it_as_root() {
    let machine = machine_with_writer();
    machine.run("mkdir /var/lib/hyperbytedb; mount -t tmpfs -o size=1m tmpfs /var/lib/hyperbytedb");
    let resize = |size: &str| format!("mount -o remount,size={size} /var/lib/hyperbytedb");

    let refusal = machine.run_failing("hyperbytedb take-over --yes");
    assert!(
        refusal.contains("are free on its disk") && !refusal.contains("Stopping"),
        "{refusal}"
    );

    machine.run(&resize("2g"));
    let shrink = resize("$(df --output=used /var/lib/hyperbytedb | tail -n 1 | tr -d ' ')k");
    let output = machine.run(&format!(
        "{FREEZE_DURING_THE_COPY}; {shrink}; {THAW_AND_EXPECT_FAILURE}"
    ));
    assert_went_back(&machine, &output);

    // The node's directory is a mount point here.
    machine.run(&resize("2g"));
    assert_takes_over(&machine);
}

#[test]
#[ignore = "make machines"]
fn server_that_cannot_start_gives_the_port_back_to_the_other_one_as_root() {
    let machine = machine_with_writer();
    let with_broken_service = |service: &str, command: &str| {
        let directory = format!("/run/systemd/system/{service}.service.d");
        machine.run(&format!(
            "mkdir {directory}; printf '[Service]\nExecStartPre=false\n' >{directory}/broken.conf; systemctl daemon-reload"
        ));
        let output = machine.run_failing(command);
        machine.run(&format!("rm -r {directory}; systemctl daemon-reload"));
        output
    };

    let output = with_broken_service("hyperbytedb", "hyperbytedb take-over --yes");
    assert!(
        output.contains("hyperbytedb.service has failed to start"),
        "{output}"
    );
    assert_went_back(&machine, &output);

    assert_takes_over(&machine);
    let output = with_broken_service("influxdb", "hyperbytedb take-over --undo --yes");
    assert!(output.contains("the node stays in its place"), "{output}");
    machine.assert_serves_all_points(Server::Node);

    machine.run("mv /var/lib/influxdb/meta /root");
    let output = machine.run_failing("hyperbytedb take-over --undo --yes");
    assert!(output.contains("meta.db is gone"), "{output}");
    machine.assert_serves_all_points(Server::Node);
}

#[test]
#[ignore = "make machines"]
fn undo_keeps_the_node_if_influxd_exits_under_a_script_that_waits_forever_as_root() {
    let machine = machine_with_writer();
    machine.run(
        r"printf '#!/bin/sh\ninfluxd &\nuntil curl --silent https://localhost:8086/ping; do sleep 0.1; done\n' >/usr/local/bin/start
        chmod +x /usr/local/bin/start
        systemctl stop influxdb
        sed -i 's|^ExecStart=.*|Type=forking\nTimeoutStartSec=0\nExecStart=/usr/local/bin/start|' /lib/systemd/system/influxdb.service
        systemctl daemon-reload
        systemctl start influxdb",
    );
    assert_takes_over(&machine);

    machine.run("mv /etc/influxdb/key.pem .");
    let output = machine.run_failing("hyperbytedb take-over --undo --yes");
    assert!(output.contains("the node stays in its place"), "{output}");
    machine.assert_serves_all_points(Server::Node);

    machine.run("mv key.pem /etc/influxdb; hyperbytedb take-over --undo --yes");
    machine.wait_for(Server::InfluxDb);
}

#[test]
#[ignore = "make machines"]
fn unserved_copy_is_removed_and_a_node_that_is_down_is_led_back_to_serving_as_root() {
    let mut machine = machine_with_writer();
    let node_file = "/etc/hyperbytedb/node.toml";

    // The new settings cannot be written.
    machine.run(&format!("mkdir {node_file}.new"));
    let output = machine.run_failing("hyperbytedb take-over --yes");
    machine.run(&format!("rmdir {node_file}.new"));
    assert_went_back(&machine, &output);
    assert_eq!(machine.run("ls /var/lib/hyperbytedb"), "");

    // Removing our package disables the service in this way.
    assert_takes_over(&machine);
    machine.run("systemctl disable --now hyperbytedb");

    machine.run(&format!("sed -i '1i typo = 1' {node_file}"));
    let output = machine.run_failing("hyperbytedb take-over --undo --yes");
    assert!(
        output.contains(&format!("Correct that in {node_file}")),
        "{output}"
    );
    machine.run(&format!(
        "sed -i 1d {node_file}; mv /etc/hyperbytedb/influxdb-key.pem ."
    ));
    let output = machine.run_failing("hyperbytedb take-over --yes");
    assert!(output.contains("take-over --undo"), "{output}");

    machine.run("mv influxdb-key.pem /etc/hyperbytedb; hyperbytedb take-over --yes");
    machine.reboot();
    machine.assert_serves_all_points(Server::Node);
}

#[test]
#[ignore = "make machines"]
fn warning_after_a_second_switch_by_hand_leads_to_the_points_of_both_servers_as_root() {
    let machine = machine_with_writer();
    assert_takes_over(&machine);
    let marker = "/etc/hyperbytedb/in-place-of-influxdb";

    machine.run(&format!(
        "systemctl stop hyperbytedb; mv {marker} .; systemctl start influxdb"
    ));
    machine.wait_for(Server::InfluxDb);
    machine.run("influx -ssl -username anna -password secret -execute 'CREATE DATABASE later'");
    let log = machine.run(&format!(
        "systemctl stop influxdb; mv in-place-of-influxdb {marker}; systemctl start hyperbytedb
        until journalctl --unit hyperbytedb | grep 'has run again'; do sleep 0.05; test $SECONDS -lt 60; done"
    ));

    for start in [
        "sudo hyperbytedb take-over --undo",
        "sudo hyperbytedb take-over`",
    ] {
        let command = advice::find(&log, start);
        machine.run(&format!("echo y | {command}"));
    }
    let merge = advice::find(&log, "sudo hyperbytedb restore")
        .replace("DIRECTORY", "/var/lib/hyperbytedb/undone-*");
    machine.run(&format!(
        "echo secret >password; {merge} --url https://localhost:8086 --user anna --password-file password"
    ));
    machine.assert_serves_all_points(Server::Node);
}
