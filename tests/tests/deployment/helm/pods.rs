//! Runs the pods of releases.

use std::fs;
use std::io::Write;
use std::net::{TcpStream, UdpSocket};
use std::process::Command;

use process_tests::manual::{assert_output_matches, page_blocks};
use process_tests::tools::{self, ChildGuard};
use process_tests::{environment, wait};
use serde_json::{Value, json};

use super::control_plane::{NAME, NAMESPACE, TIMEOUT, items, text};
use super::kubelet::{Kubelet, with_kubelet};

/// Sends `kubectl exec [-i] POD -- COMMAND` to the stand-in for the kubelet.
const KUBECTL_FUNCTION: &str = r#"
kubectl() {
    [ "$1" = exec ] || { command kubectl "$@"; return; }
    shift
    [ "$1" != -i ] || shift
    local pod=$1
    shift 2
    sh "exec/$pod" "$@"
}
"#;

const ADMIN: &str = "o'neil \"$(POD_NAME)\" $$";
const PASSWORD: &str = "007 '\\\" $(x)";
const POD_DOMAIN: &str = "db-hyperbytedb-headless.default.svc.cluster.local";

#[test]
#[ignore = "needs Helm and Kubernetes: make helm"]
fn manual_installs_backs_up_scales_and_restores_as_root() {
    with_kubelet(|kubelet| {
        let (mut script, mut expected) = (KUBECTL_FUNCTION.to_string(), String::new());
        for block in page_blocks("docs/cluster/kubernetes.md") {
            if block.is_tagged("sh kubernetes") {
                script.push_str(&block.text);
            } else if block.is_tagged("yaml kubernetes") {
                let file = &block.tags[2];
                script.push_str(&format!("cat >>{file} <<'END'\n{}END\n", block.text));
            } else if block.is_tagged("text output") {
                expected.push_str(&block.text);
            }
        }
        let deploy = process_tests::tests_path("../deploy");
        std::os::unix::fs::symlink(deploy, kubelet.plane.path().join("deploy")).unwrap();
        let mut shell = kubelet.plane.command("timeout");
        shell.args(["1800", "bash", "-euo", "pipefail", "-c"]);
        let output = tools::run(shell.arg(format!("exec 2>&1\n{script}")));
        assert_output_matches(&output, &expected);
    });
}

/// Starts an S3 service on the first host, with the bucket `files`.
fn start_s3(kubelet: &Kubelet) -> ChildGuard {
    let program = tools::s3s_fs();
    let root = kubelet.plane.path().join("s3");
    fs::create_dir_all(root.join("files")).unwrap();
    let (launcher, address) = (kubelet.network.launcher(0), kubelet.network.address(0));
    let mut command = environment::command(&launcher[0]);
    command.args(&launcher[1..]).arg(program).arg(&root);
    command.args(["--host", &address, "--port", "8014"]);
    command.args(["--access-key", "0123", "--secret-key", "[secret]"]);
    let process = tools::start(&mut command, &root.with_extension("log"));
    wait::until_within("S3", TIMEOUT, || TcpStream::connect((&*address, 8014)).ok());
    let keys = json!({"AWS_ACCESS_KEY_ID": "0123", "AWS_SECRET_ACCESS_KEY": "[secret]"});
    kubelet.plane.create_secret("s3", &keys);
    process
}

/// Creates the Secret `tls` with a certificate for the names that the manual requires.
fn create_certificate(kubelet: &Kubelet) {
    let new_key = "openssl req -x509 -newkey rsa:2048 -nodes -days 2";
    let script = format!(
        "{new_key} -subj /CN=ca -keyout ca.key -out ca.crt
         {new_key} -subj /CN=db -keyout tls.key -out tls.crt -CA ca.crt -CAkey ca.key \
             -addext basicConstraints=CA:FALSE -addext 'subjectAltName=DNS:*.{POD_DOMAIN}'
         kubectl create secret generic tls --from-file=tls.crt --from-file=tls.key --from-file=ca.crt"
    );
    tools::run(kubelet.plane.command("sh").args(["-euc", &script]));
}

/// The command `hyperbytedb` in the pod of a node, as the manual runs it with TLS.
fn on_node(kubelet: &Kubelet, node: u32, arguments: &[&str]) -> Command {
    let mut command = kubelet.exec(&format!("{NAME}-{node}"));
    command.arg("hyperbytedb").args(arguments);
    command.args(["--config", "/etc/hyperbytedb/node.toml", "--user", ADMIN]);
    command.args(["--password-file", "/etc/hyperbytedb-admin/password"]);
    command
}

/// Waits until each of the three nodes returns this value of a measurement.
fn assert_replicated(kubelet: &Kubelet, measurement: &str, value: &str) {
    let statement = format!("SELECT value FROM {measurement}");
    for node in 1..=3 {
        wait::until_within(&format!("{measurement} on node {node}"), TIMEOUT, || {
            let output = on_node(kubelet, node, &["query", "--db", "home", &statement]).output();
            let output = String::from_utf8(output.unwrap().stdout).unwrap();
            output.contains(&format!(",{value}\n")).then_some(())
        });
    }
}

/// Waits for the client Service to have three ready endpoints. Returns one address and the port with this name.
fn service_endpoint(kubelet: &Kubelet, port_name: &str) -> String {
    let path = format!(
        "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices?labelSelector=kubernetes.io/service-name={NAME}"
    );
    wait::until_within("three endpoints", TIMEOUT, || {
        let slice = kubelet.plane.get(&path)?["items"].get(0)?.clone();
        let endpoints = items(&slice["endpoints"]);
        let ready: Vec<_> = endpoints
            .filter(|endpoint| endpoint["conditions"]["ready"] == true)
            .collect();
        let port = items(&slice["ports"]).find(|port| port["name"] == port_name)?;
        (ready.len() == 3).then(|| format!("{}:{}", text(&ready[0]["addresses"][0]), port["port"]))
    })
}

/// The HTTP status of a request to a port of the client Service, verified against the CA.
fn https_status(kubelet: &Kubelet, port_name: &str, target: &str, flags: &[&str]) -> String {
    let mut curl = kubelet.plane.command("curl");
    curl.args([
        "--silent",
        "--output",
        "/dev/null",
        "--write-out",
        "%{http_code}",
    ]);
    let route = format!("::{}", service_endpoint(kubelet, port_name));
    curl.args(["--cacert", "ca.crt", "--connect-to", &route]);
    tools::run(
        curl.args(flags)
            .arg(format!("https://any.{POD_DOMAIN}{target}")),
    )
}

fn check_service_ports(kubelet: &Kubelet) {
    let query = "/query?q=SHOW+DATABASES";
    let login = ["--user", &format!("{ADMIN}:{PASSWORD}")];
    wait::until_within("the administrator", TIMEOUT, || {
        (https_status(kubelet, "https", query, &login) == "200").then_some(())
    });
    assert_eq!(https_status(kubelet, "https", query, &[]), "401");
    assert_eq!(https_status(kubelet, "clickhouse", "/ping", &[]), "200");
    let socket = UdpSocket::bind((kubelet.network.gateway_address(), 0)).unwrap();
    let udp = service_endpoint(kubelet, "udp-8089");
    socket.send_to(b"datagram value=1.5\n", udp).unwrap();
    let mut graphite = TcpStream::connect(service_endpoint(kubelet, "tcp-2003")).unwrap();
    graphite.write_all(b"nas.load 2.5\n").unwrap();
    assert_replicated(kubelet, "datagram", "1.5");
    assert_replicated(kubelet, "load", "2.5");
}

/// Evicts node 1 and replaces its volume as the manual says. Until it is back, the budget must protect the others.
fn replace_first_node(kubelet: &Kubelet) {
    let plane = kubelet.plane;
    let evict = |node: u32| {
        let name = format!("{NAME}-{node}");
        let eviction =
            json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}});
        plane.request(
            "POST",
            &format!("{NAMESPACE}/pods/{name}/eviction"),
            Some(&eviction),
        )
    };
    // The finalizer holds back the new pod until the bucket is ready for it.
    let set_finalizers = |finalizers: Value| {
        let claim = format!("{NAMESPACE}/persistentvolumeclaims/data-{NAME}-1");
        let patch = json!({"metadata": {"finalizers": finalizers}});
        plane.request("PATCH", &claim, Some(&patch)).unwrap();
    };
    set_finalizers(json!(["example.test/hold"]));
    plane.kubectl(&format!("delete pvc data-{NAME}-1 --wait=false"));
    wait::until_within("an eviction", TIMEOUT, || evict(1));
    assert_eq!(evict(2), None);
    plane.kubectl(&format!("wait --for=delete --timeout=5m pod/{NAME}-1"));
    fs::remove_file(plane.path().join("s3/files/first/node-1/owner")).unwrap();
    set_finalizers(json!([]));
    wait::until_within("a new pod", TIMEOUT, || {
        let pod = plane.get(&format!("{NAMESPACE}/pods/{NAME}-1"));
        pod.filter(|pod| pod["status"]["phase"] == "Running")
    });
}

fn back_up(kubelet: &Kubelet, job: &str) {
    let plane = kubelet.plane;
    plane.kubectl(&format!("create job {job} --from=cronjob/{NAME}-backup"));
    plane.kubectl(&format!(
        "wait --for=condition=complete --timeout=5m job/{job}"
    ));
}

fn secured_cluster(kubelet: &Kubelet) -> Value {
    json!({
        "replicas": 3,
        "image": {"repository": "hyperbytedb-slim"},
        "cluster": {"enabled": true, "minReadySeconds": 1},
        "auth": {"adminUser": ADMIN, "existingSecret": "admin"},
        "tls": {"enabled": true, "existingSecret": "tls"},
        "s3": {
            "enabled": true, "bucket": "files", "prefix": "first", "region": "test", "existingSecret": "s3",
            "endpoint": format!("http://{}:8014", kubelet.network.address(0)),
        },
        "listeners": {
            "udp": [{"port": 8089, "database": "home"}],
            "graphite": [{"port": 2003, "database": "home", "templates": ["host.measurement"]}],
            "clickhouse": {"enabled": true},
        },
        "backup": {"enabled": true, "s3Url": "s3://files/backups", "keep": 2, "node": 2, "maxMbPerSec": 50},
        "extraEnv": [{"name": "INFLUXDB_DB", "value": "home"}],
    })
}

#[test]
#[ignore = "needs Helm and Kubernetes: make helm"]
fn cluster_with_tls_and_s3_replicates_through_update_eviction_and_restore_as_root() {
    with_kubelet(|kubelet| {
        let plane = kubelet.plane;
        let _s3 = start_s3(kubelet);
        create_certificate(kubelet);
        plane.create_secret("admin", &json!({"password": format!("{PASSWORD}\n")}));
        let mut values = secured_cluster(kubelet);
        plane.release(&values, &["--wait"]);
        check_service_ports(kubelet);

        values["config"] = json!({"server": {"max_body_size_bytes": 1000}});
        plane.release(&values, &["--wait"]);
        let login = format!("{ADMIN}:{PASSWORD}");
        let write = |body: &str| {
            let target = "/write?db=home&consistency=all";
            https_status(kubelet, "https", target, &["--user", &login, "-d", body])
        };
        assert_eq!(write(&"updated value=3.5\n".repeat(100)), "413");
        assert_eq!(write("updated value=3.5"), "204");
        replace_first_node(kubelet);
        assert_replicated(kubelet, "updated", "3.5");

        for job in ["first", "second", "third"] {
            back_up(kubelet, job);
        }
        let manifests = fs::read_dir(plane.path().join("s3/files/backups/manifests"));
        assert_eq!(manifests.unwrap().count(), 2);

        tools::run(plane.command("helm").args(["uninstall", "db", "--wait"]));
        plane.kubectl("delete pvc --all");
        values["s3"]["prefix"] = json!("second");
        plane.release(&values, &["--set=restore.enabled=true"]);
        plane.kubectl(&format!(
            "wait --for=condition=complete --timeout=5m job/{NAME}-restore"
        ));
        plane.release(&values, &["--wait", "--set=replicas=1,backup.node=1"]);
        plane.release(&values, &["--wait"]);
        assert_replicated(kubelet, "updated", "3.5");
        assert_replicated(kubelet, "datagram", "1.5");
        wait::until_within("the restored files in the bucket", TIMEOUT, || {
            plane
                .path()
                .join("s3/files/second/node-3")
                .is_dir()
                .then_some(())
        });
    });
}
