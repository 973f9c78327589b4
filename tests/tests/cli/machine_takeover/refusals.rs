//! What the command finds out while InfluxDB still runs.

use super::advised_commands;
use super::machine::{Machine, Server};

#[test]
#[ignore = "make machines"]
fn refusals_and_a_dry_run_leave_influxdb_running_and_their_advice_leads_to_a_takeover_as_root() {
    let machine = Machine::boot();
    machine.start_writer();
    let process = || machine.run("systemctl show --property MainPID influxdb");
    let first_process = process();

    let plan = machine.run("hyperbytedb take-over --dry-run --service influxd");
    assert!(
        plan.contains("telegraf") && plan.contains("authentication on and TLS on"),
        "{plan}"
    );
    for (command, cause) in [
        ("hyperbytedb take-over </dev/null", "--yes"),
        ("hyperbytedb take-over --undo", "nothing to undo"),
        ("hyperbytedb take-over --service absent", "--service"),
        (
            "hyperbytedb take-over --config other.toml",
            "leave out --config",
        ),
        ("sudo -u influxdb hyperbytedb take-over", "needs root"),
        (
            "unshare --mount sh -c 'mount -t tmpfs tmpfs /run; hyperbytedb take-over'",
            "#by-hand",
        ),
    ] {
        let output = machine.run_failing(command);
        assert!(output.contains(cause), "{command}: {output}");
    }
    assert_eq!(process(), first_process);
    machine.assert_has_no_takeover();

    // The running InfluxDB has its password from a file that no longer says so.
    machine.run(
        "rm /etc/default/influxdb; echo 'auth-enabled = true' >>/etc/influxdb/influxdb.conf; systemctl restart influxdb",
    );
    machine.wait_for(Server::InfluxDb);
    machine.run("sed -i /auth-enabled/d /etc/influxdb/influxdb.conf");
    let output = machine.run_failing("hyperbytedb take-over --yes");
    assert!(
        output.contains("the node would accept that query"),
        "{output}"
    );
    machine.run("echo 'auth-enabled = true' >>/etc/influxdb/influxdb.conf");

    // The owner has tried the node on another port, and has then let it wait for InfluxDB's.
    machine.run(
        "sed -i 's/^.server.$/&\\nport = 8096/' /etc/hyperbytedb/node.toml; systemctl enable --now hyperbytedb",
    );
    let output = machine.run_failing("hyperbytedb take-over --yes");
    assert!(output.contains("systemctl stop hyperbytedb"), "{output}");
    machine.run("sed -i /^port/d /etc/hyperbytedb/node.toml; systemctl stop hyperbytedb");
    let output = machine.run_failing("hyperbytedb take-over --yes");
    machine.run(&advised_commands(&output, "sudo systemctl stop").concat());
    machine.run_failing("systemctl start hyperbytedb");

    machine.run("hyperbytedb take-over --yes");
    machine.assert_serves_all_points(Server::Node);
}

#[test]
#[ignore = "make machines"]
fn node_gets_influxdbs_privileged_port_its_socket_and_its_address_filter_as_root() {
    let machine = Machine::boot();
    machine.run(
        "mkdir /etc/systemd/system/influxdb.service.d
        cat >/etc/systemd/system/influxdb.service.d/own.conf <<END
[Service]
AmbientCapabilities=CAP_NET_BIND_SERVICE
IPAddressDeny=any
IPAddressAllow=localhost
Environment=INFLUXDB_HTTP_BIND_ADDRESS=127.0.0.1:443
END
        cat >>/etc/influxdb/influxdb.conf <<END
unix-socket-enabled = true
bind-socket = '/var/lib/influxdb/socket'
access-log-path = '/var/lib/influxdb/access.log'
END
        chmod 644 /etc/influxdb/key.pem
        systemctl daemon-reload
        systemctl restart influxdb",
    );

    let output = machine.run("hyperbytedb take-over --yes");

    assert!(
        output.contains("port 443 of 127.0.0.1") && !output.contains("is copied to /etc"),
        "{output}"
    );
    machine.run(
        "curl --fail https://localhost/ping; curl --fail --unix-socket /run/hyperbytedb/influxdb.sock http://localhost/ping",
    );
    let filter = |service: &str| {
        let shown = machine.run(&format!(
            "systemctl show --property IPAddressAllow,IPAddressDeny {service}"
        ));
        let mut words: Vec<String> = shown.split(['=', ' ', '\n']).map(str::to_string).collect();
        words.sort();
        words
    };
    assert!(filter("hyperbytedb").contains(&"0.0.0.0/0".to_string()));
    assert_eq!(filter("hyperbytedb"), filter("influxdb"));
}

#[test]
#[ignore = "make machines"]
fn wider_address_and_unwritable_directory_are_refused_and_the_plan_names_what_stays_behind_as_root()
{
    let machine = Machine::boot();
    let assert_refused = |cause: &str| {
        let output = machine.run_failing("hyperbytedb take-over --yes");
        assert!(
            output.contains(cause) && !output.contains("Stopping"),
            "{output}"
        );
    };

    let restrict = "echo 'bind-address = \"127.0.0.1:8086\"' >>/etc/influxdb/influxdb.conf";
    machine.run(&format!("{restrict}; systemctl restart influxdb"));
    machine.wait_for(Server::InfluxDb);
    machine.run("sed -i /bind-address/d /etc/influxdb/influxdb.conf");
    assert_refused("InfluxDB listens on fewer");
    machine.run(restrict);

    machine.run("mkdir -p /srv/node; ln -s /srv/node /var/lib/hyperbytedb");
    assert_refused("is a link");
    machine.run(
        "rm /var/lib/hyperbytedb; rmdir /srv/node; sed -i 's|/var/lib/hyperbytedb/|/srv/node/|' /etc/hyperbytedb/node.toml",
    );
    assert_refused("may not write to /srv/node");

    machine.run(
        r"mkdir /etc/systemd/system/hyperbytedb.service.d
        printf '[Service]\nReadWritePaths=/srv/node\n' >/etc/systemd/system/hyperbytedb.service.d/directory.conf
        printf '[Unit]\nBindsTo=influxdb.service\n[Service]\nExecStart=sleep infinity\n' >/etc/systemd/system/panel.service
        systemctl daemon-reload
        systemctl start panel
        influx -ssl -username anna -password secret -execute 'CREATE DATABASE other'",
    );
    let output = machine.run("hyperbytedb take-over --yes --db telegraf");

    assert!(
        output.contains(r#"the database "other" stays behind"#),
        "{output}"
    );
    assert!(
        output.contains("BindsTo= afterwards: panel.service"),
        "{output}"
    );
    machine.wait_for(Server::Node);
}
