//! Stands in for the scheduler and the kubelet, which need a container runtime and a registry. Needs root.
//!
//! Each pod of the real controllers gets a thread and a network namespace. The thread starts the containers in order,
//! runs their probes, reports the pod's status, and stops the containers when the pod is deleted. A replaced pod gets
//! another address, as in Kubernetes. Nothing is restarted: where the kubelet would restart a container, the test fails.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use process_tests::network::Network;
use process_tests::node::{kill_and_reap, signal};
use process_tests::{environment, tools, wait};
use serde_json::{Value, json};

use super::container::PodSandbox;
use super::control_plane::{ControlPlane, NAMESPACE, TIMEOUT, items, text};

const SYNC_PERIOD: Duration = Duration::from_millis(500);
/// The hosts of the network. The first is for services of the test, the others are for pods.
const HOST_COUNT: usize = 8;

pub struct Kubelet<'a> {
    pub plane: &'a ControlPlane,
    pub network: Network,
    free_hosts: Mutex<VecDeque<usize>>,
    /// The address of each pod that has a DNS name.
    dns: Mutex<BTreeMap<String, String>>,
    /// The UIDs of the pods that are being deleted.
    terminating: Mutex<BTreeSet<String>>,
    is_stopped: AtomicBool,
}

struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

struct RunningContainer<'a> {
    spec: &'a Value,
    process: Child,
    failed_liveness_probes: u64,
}

impl Drop for RunningContainer<'_> {
    fn drop(&mut self) {
        kill_and_reap(&mut self.process);
    }
}

/// Runs `test` while the pods of a new control plane are running.
pub fn with_kubelet(test: impl FnOnce(&Kubelet)) {
    let network = Network::new(HOST_COUNT);
    let plane = ControlPlane::start();
    fs::write(plane.path().join("nsswitch.conf"), "hosts: files\n").unwrap();
    fs::write(plane.path().join("hosts"), "").unwrap();
    fs::create_dir(plane.path().join("exec")).unwrap();
    let kubelet = &Kubelet {
        plane: &plane,
        network,
        free_hosts: Mutex::new((1..HOST_COUNT).collect()),
        dns: Mutex::default(),
        terminating: Mutex::default(),
        is_stopped: AtomicBool::new(false),
    };
    thread::scope(|scope| {
        let _stop = StopOnDrop(&kubelet.is_stopped);
        scope.spawn(move || {
            let mut started = BTreeSet::new();
            while kubelet.tick() {
                let pods = kubelet.plane.get(&format!("{NAMESPACE}/pods"));
                for pod in items(&pods.unwrap_or_default()["items"]).cloned() {
                    let uid = text(&pod["metadata"]["uid"]).to_string();
                    if pod["metadata"]["deletionTimestamp"].is_string() {
                        kubelet.terminating.lock().unwrap().insert(uid);
                    } else if started.insert(uid) {
                        scope.spawn(move || kubelet.run_pod(&pod));
                    }
                }
            }
        });
        test(kubelet);
    });
}

/// Sends an HTTP probe. Like the kubelet, it does not verify the certificate.
fn probe_succeeds(probe: &Value, address: &str) -> bool {
    if probe.is_null() {
        return true;
    }
    let request = &probe["httpGet"];
    let (scheme, path) = (text(&request["scheme"]), text(&request["path"]));
    let mut curl = environment::command("curl");
    curl.args(["--silent", "--fail", "--insecure"])
        .args(["--max-time", &probe["timeoutSeconds"].to_string()])
        .arg(format!("{scheme}://{address}:{}{path}", request["port"]));
    curl.output().unwrap().status.success()
}

/// How long a readiness probe must succeed before its pod is ready.
pub fn time_to_become_ready(probe: &Value) -> Duration {
    let repetitions = probe["successThreshold"].as_u64().unwrap_or(1) - 1;
    Duration::from_secs(repetitions * probe["periodSeconds"].as_u64().unwrap_or(10))
}

impl Kubelet<'_> {
    /// Lets one period pass. Returns false once the test has ended.
    fn tick(&self) -> bool {
        thread::sleep(SYNC_PERIOD);
        !self.is_stopped.load(Ordering::Relaxed)
    }

    /// What `kubectl exec` does.
    pub fn exec(&self, pod: &str) -> Command {
        let mut command = self.plane.command("sh");
        command.arg(format!("exec/{pod}"));
        command
    }

    fn set_dns_record(&self, pod: &Value, address: Option<&str>) {
        let Some(subdomain) = pod["spec"]["subdomain"].as_str() else {
            return;
        };
        let hostname = text(&pod["spec"]["hostname"]);
        let name = format!("{hostname}.{subdomain}.default.svc.cluster.local");
        let mut dns = self.dns.lock().unwrap();
        match address {
            Some(address) => dns.insert(name, address.to_string()),
            None => dns.remove(&name),
        };
        let lines = dns.iter().map(|(name, address)| [address, " ", name, "\n"]);
        let lines: String = lines.flatten().collect();
        // The file is mounted in the running containers, so it is overwritten without ever being empty.
        let hosts = File::options()
            .write(true)
            .open(self.plane.path().join("hosts"));
        let padded = format!("{lines:\n<2048}");
        hosts.unwrap().write_all_at(padded.as_bytes(), 0).unwrap();
    }

    fn report(&self, path: &str, address: &str, phase: &str, is_ready: bool) {
        let now = tools::run(environment::command("date").args(["--utc", "+%FT%TZ"]));
        let status = json!({"status": {
            "phase": phase, "podIP": address, "podIPs": [{"ip": address}],
            "conditions": [{
                "type": "Ready", "status": if is_ready { "True" } else { "False" }, "lastTransitionTime": now.trim(),
            }],
        }});
        let path = format!("{path}/status");
        self.plane.request("PATCH", &path, Some(&status)).unwrap();
    }

    fn run_pod(&self, pod: &Value) {
        let name = text(&pod["metadata"]["name"]);
        let path = format!("{NAMESPACE}/pods/{name}");
        let binding = json!({"metadata": {"name": name}, "target": {"name": "local"}});
        let binding_path = format!("{path}/binding");
        if self
            .plane
            .request("POST", &binding_path, Some(&binding))
            .is_none()
        {
            // The controller has already replaced the pod.
            return;
        }
        let host = self.free_hosts.lock().unwrap().pop_front().unwrap();
        let address = self.network.address(host);
        self.set_dns_record(pod, Some(&address));
        let sandbox = PodSandbox::new(self.plane, pod);
        let specs = items(&pod["spec"]["initContainers"]).chain(items(&pod["spec"]["containers"]));
        let mut containers: Vec<_> = specs
            .map(|spec| self.start_container(name, &sandbox, spec, host))
            .collect();
        if pod["spec"]["restartPolicy"] == "Never" {
            let job = &mut containers[0].process;
            let status = wait::until_within(name, TIMEOUT, || job.try_wait().unwrap());
            assert!(status.success(), "{name}: {status}");
            self.report(&path, &address, "Succeeded", false);
        } else if self.supervise(pod, &path, &address, &mut containers) {
            containers
                .iter_mut()
                .rev()
                .for_each(|container| container.stop(pod));
            self.set_dns_record(pod, None);
            let options = json!({"gracePeriodSeconds": 0});
            self.plane.request("DELETE", &path, Some(&options)).unwrap();
        }
        self.free_hosts.lock().unwrap().push_back(host);
    }

    /// Starts a container and waits for its startup probe.
    fn start_container<'p>(
        &self,
        pod_name: &str,
        sandbox: &PodSandbox,
        spec: &'p Value,
        host: usize,
    ) -> RunningContainer<'p> {
        let command = sandbox.command_line(spec);
        let log = sandbox.directory.join(text(&spec["name"]));
        let log = File::create(log.with_extension("log")).unwrap();
        let launcher = self.network.launcher(host);
        let process = environment::command(&launcher[0])
            .args(&launcher[1..])
            .args(&command.enter)
            .args(&command.environment)
            .args(&command.program)
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn();
        let mut container = RunningContainer {
            spec,
            process: process.unwrap(),
            failed_liveness_probes: 0,
        };
        let script = sandbox.exec_script(container.process.id(), &command);
        fs::write(self.plane.path().join("exec").join(pod_name), script).unwrap();
        while !probe_succeeds(&spec["startupProbe"], &self.network.address(host)) && self.tick() {
            container.assert_running();
        }
        container
    }

    /// Probes the containers. Returns true when the pod is deleted, and false when the test ends.
    fn supervise(
        &self,
        pod: &Value,
        path: &str,
        address: &str,
        containers: &mut [RunningContainer],
    ) -> bool {
        let (mut reported, mut succeeding_since) = (None, None);
        let probes = containers
            .iter()
            .map(|container| &container.spec["readinessProbe"]);
        let delay = probes.map(time_to_become_ready).max().unwrap();
        while self.tick() {
            let uid = text(&pod["metadata"]["uid"]);
            if self.terminating.lock().unwrap().contains(uid) {
                return true;
            }
            let mut is_ready = true;
            for container in containers.iter_mut() {
                container.check_liveness(address);
                is_ready &= probe_succeeds(&container.spec["readinessProbe"], address);
            }
            succeeding_since = is_ready.then(|| succeeding_since.unwrap_or_else(Instant::now));
            let is_ready = succeeding_since.is_some_and(|since: Instant| since.elapsed() >= delay);
            if reported.replace(is_ready) != Some(is_ready) {
                self.report(path, address, "Running", is_ready);
            }
        }
        false
    }
}

impl RunningContainer<'_> {
    fn assert_running(&mut self) {
        let status = self.process.try_wait().unwrap();
        assert_eq!(status, None, "{} has exited", self.spec["name"]);
    }

    fn check_liveness(&mut self, address: &str) {
        self.assert_running();
        let probe = &self.spec["livenessProbe"];
        if probe_succeeds(probe, address) {
            self.failed_liveness_probes = 0;
        } else {
            self.failed_liveness_probes += 1;
            let threshold = probe["failureThreshold"].as_u64().unwrap();
            assert!(self.failed_liveness_probes < threshold, "{probe} fails");
        }
    }

    fn stop(&mut self, pod: &Value) {
        let seconds = |value: &Value| Duration::from_secs(value.as_u64().unwrap_or(0));
        thread::sleep(seconds(
            &self.spec["lifecycle"]["preStop"]["sleep"]["seconds"],
        ));
        signal(&self.process, "TERM");
        let grace = seconds(&pod["spec"]["terminationGracePeriodSeconds"]);
        let status = wait::until_within("an exit", grace, || self.process.try_wait().unwrap());
        assert!(status.success(), "{}: {status}", self.spec["name"]);
    }
}
