//! What the owner has built around InfluxDB's service, and goes on doing after the takeover.

use super::machine::{Machine, Server};

const ANONYMOUS_STATUS: &str = "curl --silent --output /dev/null --write-out '%{http_code}' 'https://localhost:8086/query?q=SHOW+DATABASES'";

const CLIENT_UNIT: &str = r"
    printf '[Unit]\nRequires=influxdb.service\nAfter=influxdb.service\n[Service]\nType=oneshot\nExecStart=%s\n' \
        'curl --fail https://localhost:8086/ready' >/etc/systemd/system/client.service
    systemctl daemon-reload";

#[test]
#[ignore = "make machines"]
fn variable_that_turns_authentication_on_after_the_takeover_closes_the_node_as_root() {
    let machine = Machine::boot();
    machine.run("echo >/etc/default/influxdb; systemctl restart influxdb");
    machine.wait_for(Server::InfluxDb);
    machine.run("hyperbytedb take-over --yes");

    machine.run(
        "echo INFLUXDB_HTTP_AUTH_ENABLED=true >/etc/default/influxdb; systemctl restart influxdb",
    );

    assert_eq!(machine.run(ANONYMOUS_STATUS), "401");
}

#[test]
#[ignore = "make machines"]
fn start_of_influxdbs_service_starts_the_node_and_follows_only_a_change_that_closes_it_as_root() {
    let machine = Machine::boot();
    machine.run("echo >/etc/default/influxdb; systemctl restart influxdb");
    machine.wait_for(Server::InfluxDb);
    machine.run("hyperbytedb take-over --yes");
    machine.run(CLIENT_UNIT);

    machine.run("systemctl stop hyperbytedb; systemctl start client");
    machine.run("systemctl stop influxdb; systemctl is-active hyperbytedb");
    assert_eq!(machine.run(ANONYMOUS_STATUS), "200");

    machine.run("echo 'auth-enabled = true' >>/etc/influxdb/influxdb.conf");
    machine.run("systemctl restart influxdb");
    assert_eq!(machine.run(ANONYMOUS_STATUS), "401");
    let output = machine.run("hyperbytedb take-over --check-settings 2>&1");
    assert!(
        output.contains("Its settings are in /etc/hyperbytedb/node.toml"),
        "{output}"
    );

    machine.run("sed -i /auth-enabled/d /etc/influxdb/influxdb.conf; systemctl restart influxdb hyperbytedb");
    assert_eq!(machine.run(ANONYMOUS_STATUS), "401");

    machine.run("hyperbytedb take-over --undo --yes");
    machine.wait_for(Server::InfluxDb);
    machine.assert_has_no_takeover();
}

#[test]
#[ignore = "make machines"]
fn dry_run_names_hooks_jobs_and_dead_queries_and_finds_a_disk_that_is_not_mounted_as_root() {
    let machine = Machine::boot();
    machine.run(
        r#"mkdir -p /etc/cron.d /etc/systemd/system/influxdb.service.d
        echo '0 3 * * * root influxd backup -portable /backup' >/etc/cron.d/nightly
        printf '[Service]\nMemoryMax=2G\n' >/etc/systemd/system/influxdb.service.d/own.conf
        systemctl daemon-reload
        influx -ssl -username anna -password secret -execute "CREATE DATABASE gone; \
            CREATE CONTINUOUS QUERY dead ON telegraf BEGIN SELECT mean(v) INTO gone..h FROM cpu GROUP BY time(1h) END; \
            DROP DATABASE gone""#,
    );

    let plan = machine.run("hyperbytedb take-over --dry-run");

    for expected in [
        "/etc/cron.d/nightly",
        "own.conf do not apply",
        "MemoryMax",
        "\"dead\"",
    ] {
        assert!(plan.contains(expected), "{expected}: {plan}");
    }

    machine.run("cd /var/lib/influxdb; for name in data wal; do mv $name/telegraf/autogen $name/telegraf/elsewhere; done");
    let refusal = machine.run_failing("hyperbytedb take-over --dry-run");
    assert!(refusal.contains("not mounted"), "{refusal}");
}

#[test]
#[ignore = "make machines"]
fn data_on_another_disk_needs_a_place_which_a_purge_does_not_delete_as_root() {
    let machine = Machine::boot();
    machine.run(
        "systemctl stop influxdb
        mkdir '/mnt/big disk'; mount -t tmpfs tmpfs '/mnt/big disk'
        cp -a /var/lib/influxdb '/mnt/big disk'; mount --bind '/mnt/big disk/influxdb' /var/lib/influxdb
        systemctl start influxdb",
    );
    machine.start_writer();

    for (options, cause) in [
        ("", "--into DIRECTORY"),
        ("--into /var/lib/influxdb/node", "purge"),
        ("--into /root/node", "cannot reach"),
        ("--into /etc", "has other files"),
    ] {
        let output = machine.run_failing(&format!("hyperbytedb take-over --yes {options}"));
        assert!(output.contains(cause), "{options}: {output}");
    }

    machine.run("hyperbytedb take-over --yes --into '/mnt/big disk/node'");
    machine.assert_serves_all_points(Server::Node);
    machine.run("test -e '/mnt/big disk/node/meta/CURRENT'; systemctl show --property RequiresMountsFor hyperbytedb | grep 'big disk'");

    machine.run("hyperbytedb take-over --undo --yes");
    machine.wait_for(Server::InfluxDb);
    machine.assert_has_no_takeover();
}
