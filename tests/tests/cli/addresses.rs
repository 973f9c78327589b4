//! What "all addresses" covers. Each node has a network of its own, in which IPv6 sockets exclude IPv4 by default.

use std::process::Command;

use process_tests::{Node, Sandbox, environment, privileges, tools, wait};
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule,
};

const PREPARATION: &str = "
    PATH=$PATH:/usr/sbin ip link set lo up
    echo 1 >/proc/sys/net/ipv6/bindv6only
    trap '' XFSZ
    export INFLUXDB_CONFIG_PATH=influxdb.conf";
const INFLUXDB_CONF: &str = "
    [http]
    bind-address = ':8086'
    [[udp]]
    enabled = true
    bind-address = '0.0.0.0:8089'
    database = 'd'
    batch-size = 1
    [[graphite]]
    enabled = true
    database = 'd'
    batch-size = 1";

/// The settings of a node that replaces InfluxDB, except that it picks its HTTP port.
fn isolated_sandbox() -> Sandbox {
    let mut sandbox = Sandbox::new();
    std::fs::write(sandbox.path().join("influxdb.conf"), INFLUXDB_CONF).unwrap();
    sandbox.unset("server", "bind_address");
    sandbox.set("auth", "enabled", "false");
    sandbox.unshare("--net", PREPARATION);
    sandbox
}

/// A script that runs in the node's network.
fn script(node: &Node, text: &str) -> Command {
    let mut command = environment::command("nsenter");
    command.args(["--target", &node.pid().to_string(), "--net"]);
    if !privileges::is_root() {
        command.args(["--user", "--preserve-credentials"]);
    }
    command.args(["bash", "-ec", text]);
    command
}

/// Posts a body, and returns the response unless the request fails.
fn post(node: &Node, host: &str, path: &str, body: &str) -> Option<String> {
    let url = format!("http://{host}:{}{path}", node.port());
    let curl = format!("curl --fail --max-time 30 '{url}' --data '{body}'");

    let output = script(node, &curl).output().unwrap();
    output
        .status
        .success()
        .then(|| String::from_utf8(output.stdout).unwrap())
}

fn assert_serves_all_protocols(node: &Node, host: &str, label: &str) {
    let ip = host.trim_matches(['[', ']']);
    let send =
        format!("echo udp_{label} v=1 >/dev/udp/{ip}/8089; echo tcp_{label} 1 >/dev/tcp/{ip}/2003");
    tools::run(&mut script(node, &send));

    wait::until("the points of both listeners", || {
        post(node, host, "/query?db=d", "q=SHOW MEASUREMENTS")
            .filter(|response| response.matches(label).count() == 2)
    });
}

/// Makes this thread and its children see a kernel that was booted with `ipv6.disable=1`.
fn disable_ipv6() {
    const SOCKET_CALL: i64 = if cfg!(target_arch = "x86_64") {
        41
    } else {
        198
    };
    const AF_INET6: u64 = 10;
    const EAFNOSUPPORT: u32 = 97;

    let is_ipv6 =
        SeccompCondition::new(0, SeccompCmpArgLen::Dword, SeccompCmpOp::Eq, AF_INET6).unwrap();
    let filter = SeccompFilter::new(
        [(SOCKET_CALL, vec![SeccompRule::new(vec![is_ipv6]).unwrap()])].into(),
        SeccompAction::Allow,
        SeccompAction::Errno(EAFNOSUPPORT),
        std::env::consts::ARCH.try_into().unwrap(),
    )
    .unwrap();
    seccompiler::apply_filter(&BpfProgram::try_from(filter).unwrap()).unwrap();
}

#[test]
fn all_addresses_of_influxdb_cover_both_families_in_namespace() {
    let node = isolated_sandbox().start_unready();

    assert_serves_all_protocols(&node, "127.0.0.1", "ipv4");
    assert_serves_all_protocols(&node, "[::1]", "ipv6");
}

#[test]
fn native_ipv4_wildcard_excludes_ipv6_in_namespace() {
    let node = isolated_sandbox()
        .with("server", "bind_address", "'0.0.0.0'")
        .start_unready();

    assert_serves_all_protocols(&node, "127.0.0.1", "ipv4");
    assert_eq!(post(&node, "[::1]", "/query", "q=SHOW DATABASES"), None);
}

#[test]
fn node_without_ipv6_serves_ipv4_and_keeps_its_port_across_a_recovery_in_namespace() {
    disable_ipv6();
    let node = isolated_sandbox()
        .with("server", "bind_address", "'::'")
        .start_unready();
    assert_serves_all_protocols(&node, "127.0.0.1", "ipv4");

    let write = || post(&node, "127.0.0.1", "/write?db=d", "udp_ipv4 v=2");
    node.set_limit("fsize", "0");
    assert_eq!(write(), None);

    // The port was picked at random, so the node must have kept it.
    node.set_limit("fsize", "unlimited");
    wait::until("a write after the restart", write);
}
