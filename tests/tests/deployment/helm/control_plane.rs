//! A real etcd, API server and controller manager on 127.0.0.1. The default namespace enforces the restricted Pod
//! Security level.

use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use process_tests::https::{CertificateAuthority, FASTEST_KEY_KIND};
use process_tests::tools::{self, ChildGuard};
use process_tests::{environment, wait};
use serde_json::{Value, json};
use tempfile::TempDir;

pub const TIMEOUT: Duration = Duration::from_secs(300);
pub const NAMESPACE: &str = "/api/v1/namespaces/default";
/// The prefix of the object names in the release `db`.
pub const NAME: &str = "db-hyperbytedb";

const CONTROLLERS: &str =
    "statefulset,job,disruption,endpointslice,serviceaccount,garbagecollector,pvc-protection";

pub fn chart() -> PathBuf {
    process_tests::tests_path("../deploy/helm/hyperbytedb")
}

pub fn program(name: &str) -> PathBuf {
    tools::find_program(name, "the tools for the Helm chart")
}

/// Keeps Helm and kubectl away from the user's own configuration, and so from the user's clusters.
pub fn isolate(command: &mut Command, home: &Path) {
    command
        .env("HOME", home)
        .env("KUBECONFIG", home.join("kubeconfig"))
        .current_dir(home);
}

pub struct ControlPlane {
    processes: Vec<ChildGuard>,
    address: String,
    directory: TempDir,
}

impl ControlPlane {
    pub fn start() -> Self {
        let mut plane = Self {
            processes: Vec::new(),
            address: tools::free_address(),
            directory: tempfile::tempdir().unwrap(),
        };
        plane.write_credentials();
        let etcd = format!("http://{}", tools::free_address());
        let peer = format!("http://{}", tools::free_address());
        plane.spawn(
            "etcd",
            &format!(
                "--data-dir=etcd --listen-client-urls={etcd} --advertise-client-urls={etcd} \
                 --listen-peer-urls={peer} --initial-advertise-peer-urls={peer} --initial-cluster=default={peer}"
            ),
        );
        let port = plane.address.rsplit_once(':').unwrap().1.to_string();
        plane.spawn(
            "kube-apiserver",
            &format!(
                "--etcd-servers={etcd} --bind-address=127.0.0.1 --secure-port={port} \
                 --advertise-address=127.0.0.1 --endpoint-reconciler-type=none \
                 --tls-cert-file=server.pem --tls-private-key-file=server.key --token-auth-file=tokens.csv \
                 --anonymous-auth=false --service-cluster-ip-range=10.214.0.0/24 --service-account-issuer=test \
                 --service-account-key-file=server.key --service-account-signing-key-file=server.key"
            ),
        );
        wait::until_within("the API server", TIMEOUT, || plane.get(NAMESPACE));
        plane.spawn(
            "kube-controller-manager",
            &format!(
                "--kubeconfig=kubeconfig --secure-port=0 --leader-elect=false --controllers={CONTROLLERS}"
            ),
        );
        plane.kubectl("label namespace default pod-security.kubernetes.io/enforce=restricted");
        plane.apply(&json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "local"}}));
        plane.define_service_monitors();
        let account = format!("{NAMESPACE}/serviceaccounts/default");
        wait::until_within("the controllers", TIMEOUT, || plane.get(&account));
        plane
    }

    fn write_credentials(&self) {
        let directory = self.path();
        let authority = CertificateAuthority::new(directory, "kubernetes");
        let _server = authority.issue(directory, "server", FASTEST_KEY_KIND);
        let mut bytes = [0; 16];
        let mut entropy = fs::File::open("/dev/urandom").unwrap();
        entropy.read_exact(&mut bytes).unwrap();
        let token = format!("{:032x}", u128::from_le_bytes(bytes));
        let kubeconfig = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {
                "server": format!("https://{}", self.address), "certificate-authority": authority.certificate,
            }}],
            "users": [{"name": "test", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        });
        for (name, text) in [
            ("tokens.csv", format!("{token},test,test,system:masters\n")),
            ("headers", format!("Authorization: Bearer {token}\n")),
            ("kubeconfig", kubeconfig.to_string()),
        ] {
            fs::write(directory.join(name), text).unwrap();
        }
    }

    /// `SERVICEMONITOR_CRD` may name the Prometheus Operator's definition. The stand-in accepts any content.
    fn define_service_monitors(&self) {
        let name = "servicemonitors.monitoring.coreos.com";
        match std::env::var("SERVICEMONITOR_CRD") {
            Ok(path) => drop(tools::run(self.command("kubectl").args(["create", "-f", &path]))),
            Err(_) => self.apply(&json!({
                "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
                "metadata": {"name": name},
                "spec": {
                    "group": "monitoring.coreos.com", "scope": "Namespaced",
                    "names": {"kind": "ServiceMonitor", "plural": "servicemonitors"},
                    "versions": [{"name": "v1", "served": true, "storage": true, "schema": {
                        "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true},
                    }}],
                },
            })),
        }
        let path = "/apis/monitoring.coreos.com/v1/servicemonitors";
        wait::until_within(name, TIMEOUT, || self.get(path));
    }

    fn spawn(&mut self, name: &str, arguments: &str) {
        let log = self.path().join(name).with_extension("log");
        let process = tools::start(self.command(name).args(arguments.split(' ')), &log);
        self.processes.push(process);
    }

    /// The working directory of all commands.
    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    pub fn command(&self, name: &str) -> Command {
        let mut command = environment::command(program(name));
        isolate(&mut command, self.path());
        command
    }

    pub fn kubectl(&self, arguments: &str) -> String {
        tools::run(self.command("kubectl").args(arguments.split(' ')))
    }

    pub fn apply(&self, object: &Value) {
        fs::write(self.path().join("object.json"), object.to_string()).unwrap();
        self.kubectl("apply -f object.json");
    }

    pub fn create_secret(&self, name: &str, data: &Value) {
        self.apply(
            &json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data}),
        );
    }

    pub fn secret_value(&self, name: &str, key: &str) -> String {
        let template = format!("--output=go-template={{{{index .data {key:?} | base64decode}}}}");
        tools::run(
            self.command("kubectl")
                .args(["get", "secret", name, &template]),
        )
    }

    /// Lints the chart with these values, and then installs or upgrades the release `db`.
    pub fn release(&self, values: &Value, flags: &[&str]) {
        // Helm reads JSON as YAML, which needs these characters to be escaped.
        let mut json = values.to_string();
        for character in ['\u{7f}', '\u{85}', '\u{2028}'] {
            json = json.replace(character, &format!("\\u{:04x}", u32::from(character)));
        }
        fs::write(self.path().join("values.json"), json).unwrap();
        let helm = |arguments: &[&str], flags: &[&str]| {
            let mut command = self.command("helm");
            command.args(arguments).arg(chart()).args(flags);
            tools::run(command.arg("--values=values.json"));
        };
        helm(&["lint", "--strict"], &[]);
        helm(&["upgrade", "--install", "db"], flags);
    }

    /// Sends a request to the API server, which is much cheaper than kubectl. Returns `None` unless it succeeds.
    pub fn request(&self, method: &str, path: &str, body: Option<&Value>) -> Option<Value> {
        let mut curl = self.command("curl");
        curl.args(["--silent", "--fail", "--max-time", "30", "-X", method])
            .args(["--cacert", "kubernetes.pem", "-H", "@headers"])
            .arg(format!("https://{}{path}", self.address));
        if let Some(body) = body {
            let content_type = match method {
                "PATCH" => "Content-Type: application/merge-patch+json",
                _ => "Content-Type: application/json",
            };
            curl.args(["-H", content_type, "-d", &body.to_string()]);
        }
        serde_json::from_slice(&curl.output().unwrap().stdout).ok()
    }

    pub fn get(&self, path: &str) -> Option<Value> {
        self.request("GET", path, None)
    }
}

impl Drop for ControlPlane {
    fn drop(&mut self) {
        self.processes.clear();
        if std::thread::panicking() {
            self.directory.disable_cleanup(true);
            eprintln!("the logs and volumes are in {}", self.path().display());
        }
    }
}

/// The elements of a JSON array, or none if it is absent.
pub fn items(value: &Value) -> impl DoubleEndedIterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

pub fn text(value: &Value) -> &str {
    value
        .as_str()
        .unwrap_or_else(|| panic!("{value} is not text"))
}
