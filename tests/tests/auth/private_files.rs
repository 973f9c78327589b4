//! Files written by a node, its replicator and the commands are accessible only to their user.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use process_tests::Cluster;

/// The files and directories to which other users have access.
fn find_exposed_paths(directory: &Path) -> Vec<PathBuf> {
    let is_exposed =
        |path: &Path| fs::metadata(path).is_ok_and(|metadata| metadata.mode_bits() & 0o077 != 0);
    let mut exposed: Vec<PathBuf> = Vec::new();
    let mut directories = vec![directory.to_path_buf()];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(&directory).into_iter().flatten().flatten() {
            let path = entry.path();
            if path.is_dir() {
                directories.push(path);
            } else {
                exposed.extend(Some(path).filter(|path| is_exposed(path)));
            }
        }
        exposed.extend(Some(directory).filter(|path| is_exposed(path)));
    }
    exposed
}

trait ModeBits {
    fn mode_bits(&self) -> u32;
}

impl ModeBits for fs::Metadata {
    fn mode_bits(&self) -> u32 {
        self.permissions().mode()
    }
}

#[test]
fn files_are_private_and_old_permissions_are_tightened() {
    let mut cluster = Cluster::new(1).with_elections().start_all();
    let home = cluster.nodes[0].sandbox.path().to_path_buf();
    let subdirs = ["data", "wal", "meta", "replicator", "backups"];
    let exposed_paths = || {
        subdirs
            .map(|subdir| find_exposed_paths(&home.join(subdir)))
            .concat()
    };
    cluster.create_database("d");
    cluster.client(0).write("d", "m v=1 1");
    let backup_dir = home.join("backups").display().to_string();
    let url = cluster.urls()[0].clone();
    let backup_args = ["backup", "--to", &backup_dir, "--url", &url];
    let status = cluster.nodes[0].sandbox.command(&backup_args).status();
    assert!(status.unwrap().success());
    assert_eq!(exposed_paths(), Vec::<PathBuf>::new());

    // Simulate the looser permissions that older versions used.
    cluster.nodes[0].kill();
    for subdir in &subdirs[..4] {
        let mut files = process_tests::node::find_files(&home.join(subdir), "");
        assert!(!files.is_empty(), "{subdir}");
        for file in files.drain(..) {
            fs::set_permissions(&file, Permissions::from_mode(0o644)).unwrap();
            let directory = file.parent().unwrap();
            fs::set_permissions(directory, Permissions::from_mode(0o755)).unwrap();
        }
        fs::set_permissions(home.join(subdir), Permissions::from_mode(0o755)).unwrap();
    }
    assert!(!exposed_paths().is_empty());
    cluster.nodes[0].start();
    cluster.wait_for_leader();
    assert_eq!(exposed_paths(), Vec::<PathBuf>::new());
}
