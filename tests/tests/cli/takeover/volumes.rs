//! The image `drop-in` declares volumes, and has two directories where the other images have one directory and a link.

use std::fs;
use std::path::{Path, PathBuf};

use process_tests::compose::image;
use process_tests::{Sandbox, environment, tools};
use serde_json::json;
use tempfile::TempDir;

use super::{failure, files_with, start_influxdb_in, values};
use crate::first_start::influxdb_files::run_quoted_command;
use crate::migrate::v2::V2Files;

const THEIRS: &str = "/var/lib/influxdb";
const OURS: &str = "/var/lib/hyperbytedb";
const THEIRS_2: &str = "/var/lib/influxdb2";

/// The directories of a Docker host, which share a device.
struct Host(TempDir);

impl Host {
    fn new() -> Self {
        Self(TempDir::new().unwrap())
    }

    fn named_volume(&self, name: &str) -> PathBuf {
        let path = self.0.path().join(name).join("_data");
        fs::create_dir_all(&path).unwrap();
        path
    }

    fn anonymous_volume(&self) -> PathBuf {
        let number = fs::read_dir(self.0.path()).unwrap().count();
        self.named_volume(&format!("{number:064x}"))
    }

    /// A container with these mounts. In `drop-in`, each declared path without a mount gets a new anonymous volume. Its node
    /// stays root, since no other user may enter the checkout.
    fn container(&self, target: &str, mounts: &[(&str, &Path)], variables: &[&str]) -> Sandbox {
        let is_drop_in = target == "drop-in";
        let anonymous = [THEIRS, THEIRS_2]
            .into_iter()
            .filter(|point| is_drop_in && mounts.iter().all(|(mounted, _)| mounted != point))
            .map(|point| (point, self.anonymous_volume()));
        let mounts = mounts
            .iter()
            .map(|(point, volume)| (*point, volume.to_path_buf()));

        let mut script = vec![format!(
            "mount -t tmpfs image /var/lib; mkdir {OURS} {THEIRS_2}"
        )];
        script.extend((!is_drop_in).then(|| format!("ln -s hyperbytedb {THEIRS}")));
        script.extend(anonymous.chain(mounts).map(|(point, volume)| {
            format!(
                "mkdir -p {point}; mount --bind '{}' {point}",
                volume.display()
            )
        }));

        let mut sandbox = Sandbox::new();
        sandbox.unshare("--mount", &script.join("\n"));
        sandbox.launcher.push("env".into());
        let in_image = image::read(target)
            .variables
            .into_iter()
            .filter(|(name, _)| {
                name.ends_with("_DIR") && name.starts_with("INFLUXDB_")
                    || name.ends_with("_IN_IMAGE")
            })
            .map(|(name, value)| format!("{name}={value}"));
        sandbox.launcher.extend(in_image);
        sandbox
            .launcher
            .extend(variables.iter().map(ToString::to_string));
        for key in ["data_dir", "wal_dir", "meta_dir"] {
            sandbox.unset("storage", key);
        }
        sandbox.set("sql", "enabled", "false");
        sandbox
    }
}

fn fill(volume: PathBuf, files: &Path) -> PathBuf {
    tools::run(
        environment::command("cp")
            .arg("-aT")
            .arg(files)
            .arg(&volume),
    );
    volume
}

fn add_point(container: &Sandbox) {
    let node = container.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=2 2");
    node.stop();
}

#[test]
fn volume_keeps_its_node_in_either_image_and_on_either_path_as_root() {
    let files = files_with("m v=1 1");
    for (has_influxdb, expected) in [(false, json!([2])), (true, json!([1, 2]))] {
        for first in [
            ("hyperbytedb", THEIRS),
            ("drop-in", THEIRS),
            ("drop-in", OURS),
        ] {
            let host = Host::new();
            let mut volume = host.named_volume("data");
            if has_influxdb {
                volume = fill(volume, files.path());
            }
            add_point(&host.container(first.0, &[(first.1, &volume)], &[]));

            for point in [THEIRS, OURS] {
                let container = host.container("drop-in", &[(point, &volume)], &[]);
                let node = container.start();
                assert_eq!(values(node.client()), expected, "{first:?}, then {point}");
                assert!(
                    !container.log().contains("anonymous"),
                    "{}",
                    container.log()
                );
            }
        }
    }
}

#[test]
fn variables_and_the_record_of_a_copy_may_name_the_other_path_as_root() {
    let host = Host::new();
    let volume = fill(host.named_volume("data"), files_with("m v=1 1").path());
    let variables = [("DATA", "files"), ("WAL", "wal"), ("META", "meta")]
        .map(|(key, name)| format!("HYPERBYTEDB__STORAGE__{key}_DIR={OURS}/own/{name}"));
    let variables = variables.each_ref().map(String::as_str);
    add_point(&host.container("hyperbytedb", &[(THEIRS, &volume)], &variables));

    let container = host.container("drop-in", &[(THEIRS, &volume)], &variables);
    assert_eq!(values(container.start().client()), json!([1, 2]));

    start_influxdb_in(&volume).client().write("d", "m v=3 3");
    assert!(failure(&container).contains("has run again"));
}

#[test]
fn node_on_three_mounts_keeps_nothing_on_the_anonymous_volume_around_them_as_root() {
    let files = files_with("m v=1 1");
    for (root, has_influxdb, expected) in [
        (THEIRS, false, json!([2])),
        (OURS, false, json!([2])),
        (THEIRS, true, json!([1, 2])),
    ] {
        let host = Host::new();
        let volumes = ["meta", "data", "wal"].map(|name| {
            let volume = host.named_volume(name);
            if has_influxdb {
                fill(volume.clone(), &files.path().join(name));
            }
            (format!("{root}/{name}"), volume)
        });
        let mounts = volumes
            .each_ref()
            .map(|(point, volume)| (point.as_str(), volume.as_path()));
        add_point(&host.container("drop-in", &mounts, &[]));

        let container = host.container("drop-in", &mounts, &[]);

        assert_eq!(values(container.start().client()), expected);
    }
}

#[test]
fn anonymous_volume_of_influxdb_is_taken_over_with_a_warning_also_beside_an_empty_mount_as_root() {
    let files = files_with("m v=1 1");
    let host = Host::new();
    let empty = host.named_volume("empty");
    for more in [None, Some((OURS, empty.as_path()))] {
        let volume = fill(host.anonymous_volume(), files.path());
        let mounts: Vec<_> = [(THEIRS, volume.as_path())]
            .into_iter()
            .chain(more)
            .collect();
        let container = host.container("drop-in", &mounts, &[]);
        add_point(&container);

        assert_eq!(values(container.start().client()), json!([1, 2]));
        assert!(
            container.log().contains("is on an anonymous volume"),
            "{}",
            container.log()
        );
    }
}

#[test]
fn node_requires_credentials_on_any_volume_of_2x_but_an_empty_anonymous_one_as_root() {
    let mut files = V2Files::new();
    files.remove_bucket_with_shared_name();
    let host = Host::new();

    for (point, volume, is_open) in [
        (THEIRS_2, host.anonymous_volume(), true),
        (THEIRS_2, host.named_volume("empty"), false),
        (THEIRS_2, fill(host.anonymous_volume(), files.path()), false),
        (
            "/var/lib/home/.influxdbv2",
            fill(host.named_volume("home"), files.path()),
            false,
        ),
    ] {
        let has_files = volume.join("influxd.bolt").exists();
        let container = host.container("drop-in", &[(point, &volume)], &[]);

        // The second start finds a catalog.
        for _ in 0..2 {
            let node = container.start();
            let status = node.client().get("/query?q=SHOW+DATABASES").status;
            assert_eq!(status == 200, is_open, "{volume:?}: {status}");
            node.stop();
        }
        assert_eq!(volume.join("hyperbytedb/meta/CURRENT").exists(), has_files);
    }
}

#[test]
fn files_of_1x_beside_2x_are_named_and_stop_the_takeover_if_they_have_later_points_as_root() {
    let mut v2_files = V2Files::new();
    v2_files.remove_bucket_with_shared_name();
    let host = Host::new();
    let container_with = |line: &str| {
        let v1 = fill(host.anonymous_volume(), files_with(line).path());
        let v2 = fill(host.anonymous_volume(), v2_files.path());
        (
            host.container("drop-in", &[(THEIRS, &v1), (THEIRS_2, &v2)], &[]),
            v2,
        )
    };

    let (upgraded, _) = container_with("m v=1 0");
    upgraded.start().stop();
    assert!(
        upgraded
            .log()
            .contains("1.x in /var/lib/influxdb/data stay behind"),
        "{}",
        upgraded.log()
    );

    let (gone_back, v2) = container_with("m v=1");
    assert!(failure(&gone_back).contains("rename its influxd.bolt"));
    fs::rename(v2.join("influxd.bolt"), v2.join("abandoned")).unwrap();
    assert_eq!(values(gone_back.start().client()), json!([1]));

    let (gone_back, v2) = container_with("m v=1");
    tools::run(&mut run_quoted_command(&gone_back, &failure(&gone_back)));
    gone_back.start().stop();
    assert!(v2.join("hyperbytedb/meta/CURRENT").exists());
}

#[test]
fn node_that_has_begun_empty_does_not_hide_the_volume_that_is_mounted_later_as_root() {
    let mut v2_files = V2Files::new();
    v2_files.remove_bucket_with_shared_name();
    let v1_files = files_with("m v=1 1");
    let host = Host::new();
    let anonymous = host.anonymous_volume();
    add_point(&host.container("drop-in", &[(THEIRS, &anonymous)], &[]));

    for (point, files) in [(OURS, v1_files.path()), (THEIRS_2, v2_files.path())] {
        let volume = fill(host.named_volume(&point.replace('/', "-")), files);

        let refusal =
            failure(&host.container("drop-in", &[(THEIRS, &anonymous), (point, &volume)], &[]));

        assert!(refusal.contains("--renew-anon-volumes"), "{refusal}");
        host.container("drop-in", &[(point, &volume)], &[])
            .start()
            .stop();
        assert!(volume.join("hyperbytedb/meta/CURRENT").exists());
    }
}

#[test]
fn node_keeps_its_directories_on_an_anonymous_volume_that_only_influxdb_conf_names_as_root() {
    let host = Host::new();
    let volume = host.anonymous_volume();
    let conf = "[meta]\ndir = '/var/lib/a/meta'\n[data]\ndir = '/var/lib/a/data'\nwal-dir = '/var/lib/a/wal'";
    fs::write(volume.join("conf"), conf).unwrap();
    let container = |target: &str| {
        host.container(
            target,
            &[("/var/lib/a", &volume)],
            &["INFLUXDB_CONFIG_PATH=/var/lib/a/conf"],
        )
    };
    add_point(&container("hyperbytedb"));

    assert_eq!(values(container("drop-in").start().client()), json!([2]));
}
