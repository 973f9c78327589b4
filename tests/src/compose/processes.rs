//! Runs services as processes, for machines without a Docker engine. To follow docker-compose.yml exactly, each process
//! gets its own address and environment variables, and has its volumes mounted at the configured paths. Needs root.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::chown;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use serde_json::Value;

use super::image::{self, ImageConfig};
use super::{ServiceRunner, resolve_services};
use crate::network::Network;
use crate::node::kill_and_reap;
use crate::{Checkout, environment, tools};

/// The user id of the processes, the same as in our images.
const USER_ID: u32 = 1500;

/// Mounts an empty overlay over the machine's files, and then mounts the volumes. The volumes are passed as pairs of
/// source and target arguments, terminated by `--`.
const ENTER_SCRIPT: &str = r#"
root=$1
shift
mount -t tmpfs -o mode=755 tmpfs "$root"
mkdir "$root/upper" "$root/work" "$root/all"
mount -t overlay -o "lowerdir=/,upperdir=$root/upper,workdir=$root/work" overlay "$root/all"
cd "$root/all"
mount -t proc proc proc
mount --rbind /dev dev
mount -t tmpfs -o mode=1777 tmpfs tmp
while [ "$1" != -- ]; do
    if [ -d "$1" ]; then
        mkdir -p ".$2"
    else
        mkdir -p "$(dirname ".$2")"
        [ -e ".$2" ] || : >".$2"
    fi
    mount --bind "$1" ".$2"
    shift 2
done
shift
exec chroot --userspec=1500:1500 "$root/all" "$@"
"#;

/// The services, each a process on its own host. They are stopped on drop.
#[derive(Debug)]
pub struct ProcessRunner {
    running: BTreeMap<String, Child>,
    network: Network,
    /// The service names, indexed by host.
    names: Vec<String>,
    /// The services in docker-compose.yml, with all variables substituted.
    services: Value,
    directory: tempfile::TempDir,
    /// Holds the programs.
    checkout: Checkout,
}

fn string_list(value: &Value) -> Vec<String> {
    let words = value.as_array().into_iter().flatten();
    words
        .filter_map(|word| Some(word.as_str()?.to_string()))
        .collect()
}

impl ProcessRunner {
    /// Creates a host for each service.
    #[must_use]
    pub fn create() -> Self {
        let services = resolve_services("");
        let names = services.as_object().expect("services").keys().cloned();
        let names: Vec<String> = names.collect();
        Self {
            running: BTreeMap::new(),
            network: Network::new(names.len()),
            names,
            services,
            directory: tempfile::tempdir().expect("a directory"),
            checkout: Checkout::with_dist().and_s3_server(),
        }
    }

    fn host(&self, service: &str) -> usize {
        let mut names = self.names.iter();
        names.position(|name| name == service).expect("a service")
    }

    /// The directory of a volume, created on first use and owned by the services' user.
    fn volume(&self, name: &str) -> PathBuf {
        let path = self.directory.path().join("volumes").join(name);
        if !path.exists() {
            fs::create_dir_all(&path).expect("a volume");
            chown(&path, Some(USER_ID), Some(USER_ID)).expect("its owner");
        }
        path
    }

    fn image(&self, service: &str) -> ImageConfig {
        let definitions = self.names.iter().map(|name| &self.services[name]);
        let target = definitions
            .filter(|other| other["image"] == self.services[service]["image"])
            .find_map(|other| other["build"]["target"].as_str());
        target.map(image::read).unwrap_or_default()
    }

    /// An `env` command prefix that sets the variables and working directory of a service.
    fn environment(&self, service: &str) -> Vec<String> {
        let mut image = self.image(service);
        let service_env = self.services[service]["environment"].as_object();
        let variables = service_env.into_iter().flatten();
        // A variable without a value is passed on only if it is set.
        for (name, value) in variables.filter(|(_, value)| !value.is_null()) {
            let value = value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_string);
            image.variables.insert(name.clone(), value);
        }
        let directory = match image.working_dir.as_str() {
            "" => "/",
            directory => directory,
        };
        let path =
            "PATH=/usr/lib/hyperbytedb:/usr/lib/hyperbytedb/s3/bin:/usr/sbin:/usr/bin:/sbin:/bin";
        let prefix = ["env", "--ignore-environment", "--chdir", directory, path];
        let assignments = image
            .variables
            .iter()
            .map(|(name, value)| format!("{name}={value}"));
        prefix
            .map(str::to_string)
            .into_iter()
            .chain(assignments)
            .collect()
    }

    /// Pairs of source and target for each mount.
    fn mounts(&self, service: &str) -> Vec<String> {
        let mount =
            |source: PathBuf, target: &str| [source.display().to_string(), target.to_string()];
        let hosts = self.directory.path().join("hosts");
        let programs = self.checkout.dist();
        let entrypoint = crate::tests_path("../scripts/docker-entrypoint");
        let mut mounts = [
            mount(hosts, "/etc/hosts"),
            mount(programs, "/usr/lib/hyperbytedb"),
            mount(entrypoint, "/entrypoint.sh"),
        ]
        .concat();
        // The directories that the image itself contains.
        mounts.extend(mount(
            self.volume(&format!("of-{service}")),
            "/var/lib/hyperbytedb",
        ));
        for volume in string_list(&self.services[service]["volumes"]) {
            let mut parts = volume.split(':');
            let (from, to) = (
                parts.next().unwrap_or_default(),
                parts.next().unwrap_or_default(),
            );
            let from = if from.starts_with('/') {
                PathBuf::from(from)
            } else {
                self.volume(from)
            };
            mounts.extend(mount(from, to));
        }
        mounts
    }

    fn spawn(&self, service: &str) -> Child {
        let (image, definition) = (self.image(service), &self.services[service]);
        let or_default = |value: &Value, default: Vec<String>| {
            if value.is_null() {
                default
            } else {
                string_list(value)
            }
        };
        let root = self.directory.path().join(service);
        fs::create_dir_all(&root).expect("a directory");
        let log = root.with_extension("log");
        let log = File::options()
            .create(true)
            .append(true)
            .open(log)
            .expect("a log");
        let launcher = self.network.launcher(self.host(service));
        let mut command = environment::command(&launcher[0]);
        command
            .args(&launcher[1..])
            .args(["sh", "-euc", ENTER_SCRIPT, "sh"])
            .arg(root)
            .args(self.mounts(service))
            .arg("--")
            .args(self.environment(service))
            .args(or_default(&definition["entrypoint"], image.entrypoint))
            .args(or_default(&definition["command"], image.command))
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a second log handle"))
            .stderr(log);
        command.spawn().expect("a process")
    }

    fn start_one(&mut self, service: &str) {
        let child = self.spawn(service);
        self.running.insert(service.to_string(), child);
    }

    fn kill_all(&mut self) {
        for mut child in std::mem::take(&mut self.running).into_values() {
            kill_and_reap(&mut child);
        }
    }

    /// Stops a service. Returns whether it exited successfully.
    fn terminate(&mut self, service: &str) -> bool {
        let Some(mut child) = self.running.remove(service) else {
            return true;
        };
        tools::run(environment::command("kill").arg(child.id().to_string()));
        child.wait().is_ok_and(|status| status.success())
    }
}

impl ServiceRunner for ProcessRunner {
    fn reset(&mut self, profile: &str) {
        self.kill_all();
        let _ignored = fs::remove_dir_all(self.directory.path().join("volumes"));
        self.services = resolve_services(profile);
        let hosts = self.names.iter().enumerate();
        let hosts = hosts.map(|(host, name)| format!("{} {name}\n", self.network.address(host)));
        let hosts = format!("127.0.0.1 localhost\n{}", hosts.collect::<String>());
        fs::write(self.directory.path().join("hosts"), hosts).expect("a file");
    }

    fn start(&mut self, services: &[&str]) {
        let is_one_shot = |service: &&str| self.services[*service]["restart"] == "no";
        let (one_shot, others): (Vec<&str>, Vec<&str>) =
            services.iter().partition(|name| is_one_shot(name));
        // Docker would keep restarting the other services until the one-shot services finish. Here, the one-shot
        // services simply run first.
        for service in one_shot {
            let status = self.spawn(service).wait().expect("a process");
            assert!(status.success(), "{service}: {status}");
        }
        for service in others {
            self.start_one(service);
        }
    }

    fn restart(&mut self, service: &str) {
        assert!(
            self.terminate(service),
            "{service} did not exit successfully"
        );
        self.start_one(service);
    }

    fn kill(&mut self, service: &str) {
        let mut child = self.running.remove(service).expect("a running service");
        kill_and_reap(&mut child);
    }

    fn stop(&mut self) {
        let names: Vec<String> = self.running.keys().cloned().collect();
        for name in names {
            assert!(self.terminate(&name), "{name} did not exit successfully");
        }
    }

    fn disconnect(&self, service: &str) {
        self.network.isolate(self.host(service));
    }

    fn connect(&self, _service: &str) {
        self.network.heal();
    }

    fn exec(&self, service: &str, arguments: &[&str]) -> Command {
        let pid = self.running[service].id().to_string();
        let user = USER_ID.to_string();
        let mut command = environment::command("nsenter");
        command
            .args(["--target", &pid, "--mount", "--net", "--root"])
            .args(["--setgid", &user, "--setuid", &user])
            .args(self.environment(service))
            .args(arguments);
        command
    }

    fn curl(&self) -> Command {
        let mut command = environment::command("curl");
        for (host, name) in self.names.iter().enumerate() {
            for port in string_list(&self.services[name]["ports"]) {
                let port = port.trim_end_matches("/tcp");
                let mut parts = port.rsplit(':');
                let (container_port, host_port) = (parts.next().unwrap_or_default(), parts.next());
                let to = format!("{}:{container_port}", self.network.address(host));
                let from = format!("localhost:{}", host_port.unwrap_or(container_port));
                command.arg("--connect-to").arg(format!("{from}:{to}"));
            }
        }
        command
    }

    fn is_healthy(&self, service: &str) -> bool {
        let health = self.exec(service, &["hyperbytedb", "health"]).output();
        health.is_ok_and(|health| health.status.success())
    }
}

impl Drop for ProcessRunner {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for name in self.running.keys() {
                let log = self.directory.path().join(name).with_extension("log");
                let log = fs::read_to_string(log).unwrap_or_default();
                let lines: Vec<&str> = log.lines().collect();
                let tail_start = lines.len().saturating_sub(10);
                eprintln!("{name}:\n{}", lines[tail_start..].join("\n"));
            }
        }
        self.kill_all();
    }
}
