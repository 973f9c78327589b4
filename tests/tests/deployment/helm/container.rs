//! Turns a container of a pod into a process: its image's variables from the Dockerfile, and its
//! command, variables, volumes and user from the pod, on a read-only root.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};

use process_tests::binary;
use process_tests::compose::image;
use serde_json::Value;

use super::control_plane::{ControlPlane, NAMESPACE, items, text};

/// Takes a directory, triples of source, target and `ro` or `rw` up to `--`, and then the arguments of `chroot`.
const ENTER_SCRIPT: &str = r#"
root=$1
shift
mount -t tmpfs -o mode=755 tmpfs "$root"
mkdir "$root/upper" "$root/work" "$root/all"
mount -t overlay -o "lowerdir=/,upperdir=$root/upper,workdir=$root/work" overlay "$root/all"
cd "$root/all"
mount -t proc proc proc
mount --rbind /dev dev
while [ "$1" != -- ]; do
    mkdir -p "$(dirname ".$2")"
    if [ -d "$1" ]; then mkdir -p ".$2"; else rm -f ".$2"; : >".$2"; fi
    mount --bind -o "$3" "$1" ".$2"
    shift 3
done
mount -o remount,bind,ro "$root/all"
user=$2
shift 2
exec setpriv --no-new-privs chroot --userspec="$user" "$root/all" "$@"
"#;

const PROGRAMS: &str = "/usr/lib/hyperbytedb";

/// Expands `$(NAME)` and `$$` as the kubelet does in `env` and `args`.
fn expand(template: &str, variables: &BTreeMap<String, String>) -> String {
    let expand_part = |part: &str| {
        let variables = variables.iter();
        variables.fold(part.to_string(), |part, (name, value)| {
            part.replace(&format!("$({name})"), value)
        })
    };
    let parts: Vec<String> = template.split("$$").map(expand_part).collect();
    parts.join("$")
}

/// A pod whose volumes exist.
pub struct PodSandbox<'a> {
    plane: &'a ControlPlane,
    pod: &'a Value,
    pub directory: PathBuf,
    volumes: BTreeMap<&'a str, PathBuf>,
}

impl<'a> PodSandbox<'a> {
    pub fn new(plane: &'a ControlPlane, pod: &'a Value) -> Self {
        let (name, uid) = (&pod["metadata"]["name"], &pod["metadata"]["uid"]);
        let directory = format!("pods/{}-{}", text(name), text(uid));
        let mut sandbox = Self {
            plane,
            pod,
            directory: plane.path().join(directory),
            volumes: BTreeMap::new(),
        };
        for volume in items(&pod["spec"]["volumes"]) {
            let path = sandbox.create_volume(volume);
            sandbox.volumes.insert(text(&volume["name"]), path);
        }
        sandbox
    }

    fn id(&self, key: &str) -> u64 {
        self.pod["spec"]["securityContext"][key].as_u64().unwrap()
    }

    /// Gives a file to root and the pod's `fsGroup`, as the kubelet does.
    fn share(&self, path: &Path, mode: u64) {
        chown(path, Some(0), Some(self.id("fsGroup").try_into().unwrap())).unwrap();
        fs::set_permissions(path, Permissions::from_mode(mode.try_into().unwrap())).unwrap();
    }

    fn create_volume(&self, volume: &Value) -> PathBuf {
        let get = |kind: &str, name: &str| {
            let object = self.plane.get(&format!("{NAMESPACE}/{kind}/{name}"));
            object.unwrap_or_else(|| panic!("{kind}/{name} does not exist"))
        };
        let path = match volume["persistentVolumeClaim"]["claimName"].as_str() {
            Some(name) => {
                let claim = get("persistentvolumeclaims", name);
                let uid = text(&claim["metadata"]["uid"]);
                self.plane.path().join(format!("claims/{name}-{uid}"))
            }
            None => self.directory.join("volumes").join(text(&volume["name"])),
        };
        fs::create_dir_all(&path).unwrap();
        self.share(&path, 0o2775);
        let write = |name: &str, content: &str, source: &Value| {
            fs::write(path.join(name), content).unwrap();
            self.share(&path.join(name), source["defaultMode"].as_u64().unwrap());
        };
        if let Some(name) = volume["configMap"]["name"].as_str() {
            for (key, content) in get("configmaps", name)["data"].as_object().unwrap() {
                write(key, text(content), &volume["configMap"]);
            }
        }
        let secret = &volume["secret"];
        for item in items(&secret["items"]) {
            let (name, key) = (text(&secret["secretName"]), text(&item["key"]));
            write(
                text(&item["path"]),
                &self.plane.secret_value(name, key),
                secret,
            );
        }
        path
    }

    fn variables(&self, container: &Value) -> BTreeMap<String, String> {
        let mut variables = BTreeMap::new();
        for variable in items(&container["env"]) {
            let secret = &variable["valueFrom"]["secretKeyRef"];
            let value = match variable["valueFrom"]["fieldRef"]["fieldPath"].as_str() {
                Some("metadata.name") => text(&self.pod["metadata"]["name"]).to_string(),
                Some(path) => {
                    let label = path.split('\'').nth(1).unwrap();
                    text(&self.pod["metadata"]["labels"][label]).to_string()
                }
                None if secret.is_null() => expand(text(&variable["value"]), &variables),
                None => self
                    .plane
                    .secret_value(text(&secret["name"]), text(&secret["key"])),
            };
            variables.insert(text(&variable["name"]).to_string(), value);
        }
        variables
    }

    /// Sources, targets and modes for [`ENTER_SCRIPT`].
    fn mounts(&self, container: &Value) -> Vec<String> {
        let mount = |source: &Path, target: &str, mode: &str| {
            [source.to_str().unwrap(), target, mode].map(str::to_string)
        };
        let mut mounts = Vec::new();
        for name in ["hosts", "nsswitch.conf"] {
            let source = self.plane.path().join(name);
            mounts.extend(mount(&source, &format!("/etc/{name}"), "ro"));
        }
        for (name, source) in [
            ("hyperbytedb", binary::hyperbytedb()),
            ("hyperbytedb-replicator", binary::replicator()),
        ] {
            mounts.extend(mount(&source, &format!("{PROGRAMS}/{name}"), "ro"));
        }
        let mut has_data_volume = false;
        for volume in items(&container["volumeMounts"]) {
            let mode = if volume["readOnly"] == true {
                "ro"
            } else {
                "rw"
            };
            let (source, target) = (
                &self.volumes[text(&volume["name"])],
                text(&volume["mountPath"]),
            );
            has_data_volume |= target == "/var/lib/hyperbytedb";
            mounts.extend(mount(source, target, mode));
        }
        if !has_data_volume {
            // The image's working directory.
            let empty = self.directory.join("empty");
            fs::create_dir_all(&empty).unwrap();
            mounts.extend(mount(&empty, "/var/lib/hyperbytedb", "ro"));
        }
        mounts
    }

    pub fn command_line(&self, container: &Value) -> ContainerCommand {
        let mut image = image::read(match text(&container["image"]).split(':').next() {
            Some("hyperbytedb") => "hyperbytedb",
            Some("hyperbytedb-slim") => "slim",
            Some("hyperbytedb-replicator") => "replicator",
            other => panic!("the Dockerfile has no image {other:?}"),
        });
        let variables = self.variables(container);
        let words = items(&container["command"]).chain(items(&container["args"]));
        let program = words.map(|word| expand(text(word), &variables)).collect();
        image.variables.extend(variables);
        let path = format!("PATH={PROGRAMS}:/usr/bin:/bin");
        let prefix = [
            "env",
            "--ignore-environment",
            "--chdir",
            &image.working_dir,
            &path,
        ];
        let mut environment = prefix.map(str::to_string).to_vec();
        let assignments = image.variables.iter();
        environment.extend(assignments.map(|(name, value)| format!("{name}={value}")));
        let root = self.directory.join(text(&container["name"]));
        fs::create_dir_all(&root).unwrap();
        let prefix = ["sh", "-euc", ENTER_SCRIPT, "sh", root.to_str().unwrap()];
        let mut enter = prefix.map(str::to_string).to_vec();
        enter.extend(self.mounts(container));
        let (user, group) = (self.id("runAsUser"), self.id("runAsGroup"));
        enter.extend(["--".to_string(), format!("{user}:{group}")]);
        ContainerCommand {
            enter,
            environment,
            program,
        }
    }

    /// A script that runs its arguments in the container with this process ID.
    pub fn exec_script(&self, pid: u32, command: &ContainerCommand) -> String {
        let words = command.environment.iter();
        let words: Vec<String> = words
            .map(|word| format!("'{}'", word.replace('\'', r"'\''")))
            .collect();
        format!(
            "exec nsenter --target {pid} --mount --net --root --setuid {} --setgid {} {} \"$@\"\n",
            self.id("runAsUser"),
            self.id("runAsGroup"),
            words.join(" ")
        )
    }
}

/// The three consecutive parts of the command line that starts a container.
pub struct ContainerCommand {
    pub enter: Vec<String>,
    pub environment: Vec<String>,
    pub program: Vec<String>,
}
