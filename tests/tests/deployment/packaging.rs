//! Tests the distributed packages: the Debian packages, installed on separate machines according to the manual, and the
//! tarball.

use std::path::{Path, PathBuf};

use process_tests::first_pages::{Installation, PASSWORD};
use process_tests::machines::debian_root;
use process_tests::manual::{CodeBlock, IsolatedShell, WAIT_UNTIL_READY, page_blocks};
use process_tests::{Checkout, MachineGroup, environment, privileges, tools, wait};

use crate::sql;

/// The packages in a directory.
pub fn find_packages(dist_dir: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dist_dir).unwrap();
    let files = entries.map(|entry| entry.unwrap().path());
    files
        .filter(|path| path.extension().is_some_and(|extension| extension == "deb"))
        .collect()
}

#[test]
fn tarball_is_reproducible_and_relocatable_in_namespace() {
    let checkout = Checkout::with_dist();
    let dist_dir = checkout.dist();
    let pack = || {
        let output = tools::run(checkout.script("tarball").env("LEVEL", "1"));
        let file = checkout.path().join(output.trim());
        let checksum = tools::run(environment::command("sha256sum").arg(&file));
        (file, checksum)
    };
    let (file, checksum) = pack();
    assert_eq!(pack().1, checksum);
    let temp_dir = tempfile::tempdir().unwrap();
    let unpack_args = ["--strip-components=1", "--directory"];
    let mut tar = environment::command("tar");
    tools::run(
        tar.args(unpack_args)
            .arg(temp_dir.path())
            .arg("-xf")
            .arg(&file),
    );
    let mut unpacked = environment::command(temp_dir.path().join("hyperbytedb"));
    let output = tools::run(unpacked.arg("version"));
    assert_eq!(
        output,
        std::fs::read_to_string(dist_dir.join("VERSION")).unwrap()
    );

    // Follows the manual on an otherwise empty system.
    let shell = IsolatedShell::create();
    std::fs::copy(&file, shell.path().join(file.file_name().unwrap())).unwrap();
    let blocks = page_blocks("docs/reference/install.md");
    let block = blocks
        .iter()
        .find(|block| block.is_tagged("sh tarball"))
        .unwrap();
    // Without a cache, the engine has only the library from the tarball.
    let output = shell.run(&format!(
        "( export HYPERBYTEDB_CACHE=$PWD/no-cache; {} ) >node.log 2>&1 &\n{WAIT_UNTIL_READY}\n\
         test -d hyperbytedb-*/data/wal\nhyperbytedb query 'CREATE DATABASE demo' >/dev/null 2>&1\n{}",
        block.text,
        sql::request("SELECT 6 * 7 AS answer")
    ));
    let (status, body) = sql::parse_response(&output);
    assert_eq!(status, 200, "{body}");
    assert_eq!(body["data"][0]["answer"], 42, "{body}");
}

/// A checkout has no Git history, like a source archive.
#[test]
fn packages_of_another_build_have_another_version_and_replace_the_earlier_files() {
    let checkout = Checkout::with_dist();
    let shell = |commands: &str| tools::run(checkout.command("sh").args(["-ec", commands]));
    // Packing the large programs would only take time.
    shell(
        "cd dist; for file in libchdb.so hyperbytedb-*; do cp --remove-destination /bin/true $file; done",
    );
    let pack_after = |change: &str| {
        shell(&format!("{change}; scripts/package"));
        assert_eq!(find_packages(&checkout.dist()).len(), 4);
        let version = shell("dpkg-deb --field dist/hyperbytedb_*.deb Version");
        version.trim().to_string()
    };
    let first = pack_after("touch --date=yesterday Cargo.lock");
    let other_programs = pack_after("echo >>dist/hyperbytedb-replicator");
    let later_sources = pack_after("touch Cargo.lock");
    assert_ne!(first, other_programs);
    // Earlier builds had the bare version of the programs.
    for earlier in [env!("CARGO_PKG_VERSION"), &first, &other_programs] {
        shell(&format!(
            "dpkg --compare-versions {later_sources} gt {earlier}"
        ));
    }
}

/// Runs a shell command in the Debian installation and returns its output.
fn run_in_chroot(root: &Path, command: &str) -> String {
    let root = root.display();
    let script = format!("mount -t proc proc {root}/proc && exec chroot {root} sh -ec '{command}'");
    tools::run(environment::command("unshare").args(["--mount", "bash", "-c", &script]))
}

/// Creates a signed repository with the packages.
fn publish_repository(checkout: &Checkout) {
    let keys = tempfile::tempdir().unwrap();
    let generate = ["--batch", "--passphrase", "", "--quick-generate-key"];
    let mut gpg = environment::command("gpg");
    gpg.env("GNUPGHOME", keys.path()).args(generate);
    tools::run(gpg.args(["packages@localhost", "ed25519", "sign", "never"]));
    let signing_env = [("REPOSITORY_KEY", "packages@localhost")];
    tools::run(
        checkout
            .script("repository")
            .envs(signing_env)
            .env("GNUPGHOME", keys.path()),
    );
}

/// `docs/reference/building.md`: installs the packages from a web server.
fn install_from_repository(checkout: &Checkout, root: &Path) {
    publish_repository(checkout);
    let machine = MachineGroup::boot(root, 1);
    let serve = format!(
        "cd {}; python3 -m http.server 80 >/dev/null 2>&1 &",
        checkout.dist().join("repository").display()
    );
    let _serving = machine.run_on_host(&serve);
    let _output = machine.run(
        1,
        "echo 10.0.0.254 packages.example >>/etc/hosts; mkdir -p /etc/apt/keyrings; \
         curl --silent --retry 50 --retry-connrefused --retry-delay 0 http://packages.example >/dev/null",
    );
    let blocks = page_blocks("docs/reference/building.md");
    let block = blocks.iter().find(|block| block.is_tagged("sh repository"));
    let _installed = machine.run(1, &block.unwrap().text);
    // The engine is installed as a recommended package, and brings its library.
    let _output = machine.run(
        1,
        "hyperbytedb version; cd /usr/lib/hyperbytedb; ls hyperbytedb-engine libchdb.so",
    );
}

/// Copies the packages to root's home directory. The real packages of the database and the engine go into `new/`.
/// Repacked copies with an older version number take their place in the home directory.
fn copy_packages(package_files: &[PathBuf], root: &Path) {
    let to = root.join("root");
    std::fs::create_dir_all(to.join("new")).unwrap();
    for package in package_files {
        let name = package.file_name().unwrap();
        let is_upgraded = ["hyperbytedb_", "hyperbytedb-engine_"]
            .iter()
            .any(|prefix| name.to_string_lossy().starts_with(prefix));
        let subdir = if is_upgraded { "new" } else { "" };
        std::fs::copy(package, to.join(subdir).join(name)).unwrap();
    }
    let repack_script = "cd root; for name in hyperbytedb hyperbytedb-engine; do \
                 dpkg-deb --raw-extract new/${name}_*.deb x; \
                 sed -i -E \"s/^Version: .*/Version: 0.0.1/; s/(hyperbytedb(-engine)? [(]= )[^)]*/\\10.0.1/\" \
                 x/DEBIAN/control; \
                 dpkg-deb -Znone --build x ${name}_0.0.1.deb; rm -r x; done";
    run_in_chroot(root, repack_script);
}

/// A page's blocks for the machine db1, each with the output that directly follows it.
fn steps_on_db1(page: &str) -> Vec<CodeBlock> {
    let mut blocks = page_blocks(page);
    let mut follows_step = false;
    blocks.retain(|block| {
        let is_output = follows_step && block.is_tagged("text output");
        follows_step = block.has_tag("db1");
        follows_step || is_output
    });
    blocks
}

/// Installs, upgrades and downgrades the packages as the guide says, and removes them as the reference says.
fn check_package_lifecycle(root: &Path) {
    let pages = [
        "docs/guide/install.md",
        "docs/guide/upgrade.md",
        "docs/reference/install.md",
    ];
    let blocks = pages.map(steps_on_db1).concat();
    let [install_block, expected_output, upgrade, downgrade, remove] = &blocks[..] else {
        panic!("{blocks:#?}");
    };
    let machine = MachineGroup::boot(root, 1);
    machine.run_blocks([install_block, expected_output]);
    let assert_version = |expected: &str| {
        let output = machine.run(1, "dpkg-query --show --showformat='${Version}' hyperbytedb");
        assert_eq!(output == "0.0.1", expected == "old", "{output}");
        assert!(machine.run(1, "hyperbytedb health").contains("pass"));
    };
    assert_version("old");
    let _output = machine.run(
        1,
        "echo '# mine' >>/etc/hyperbytedb/node.toml; mkdir old; mv *_0.0.1.deb old; mv new/* .",
    );
    machine.run_blocks([upgrade]);
    assert_version("new");
    let last_config_line = machine.run(1, "tail -n 1 /etc/hyperbytedb/node.toml");
    assert_eq!(last_config_line, "# mine\n");
    let shell = |commands: &str| machine.run(1, commands);
    shell("hyperbytedb query 'CREATE DATABASE demo'");
    let node_pid = shell("systemctl show --property=MainPID --value hyperbytedb");
    sql::check_confined_engine(&shell, &shell, node_pid.trim().parse().unwrap());
    // A minimal system has no such program.
    shell("rm -f /bin/kill; systemctl reload hyperbytedb");
    wait::until("the node gets the signal", || {
        let log = shell("journalctl --unit hyperbytedb");
        log.contains("SIGHUP").then_some(())
    });
    machine.run_blocks([downgrade]);
    assert_version("old");
    // Small machines can run without the library. apt removes the engine with it.
    shell("apt-get remove hyperbytedb-libchdb; systemctl restart hyperbytedb");
    sql::check_missing_engine(&shell);
    // Removing a program's package stops its service but keeps its data.
    let _output = machine.run(
        1,
        "apt-get remove hyperbytedb; \
         ! curl --silent localhost:8086/ping; test -d /var/lib/hyperbytedb/files",
    );
    machine.run_blocks([remove]);
    let _output = machine.run(
        1,
        "! ls /var/lib/hyperbytedb /etc/hyperbytedb /usr/bin/hyperbytedb",
    );
}

/// `docs/reference/install.md`: sets up a service from the tarball.
fn install_from_tarball(dist_dir: &Path, root: &Path) {
    let unpacked = root.join("root/unpacked");
    std::fs::create_dir(&unpacked).unwrap();
    for program in ["hyperbytedb", "hyperbytedb-replicator"] {
        std::fs::copy(dist_dir.join(program), unpacked.join(program)).unwrap();
    }
    let units = process_tests::tests_path("../deploy/systemd");
    let mut copy = environment::command("cp");
    tools::run(copy.arg("-r").arg(units).arg(&unpacked));
    let machine = MachineGroup::boot(root, 1);
    let blocks = page_blocks("docs/reference/install.md");
    let block = blocks.iter().find(|block| block.is_tagged("sh service"));
    let commands = format!("cd unpacked; {}\nhyperbytedb health", block.unwrap().text);
    assert!(machine.run(1, &commands).contains("ready for queries"));
    std::fs::remove_dir_all(unpacked).unwrap();
}

/// The guide's first pages in order, their other cases in the reference, and the nightly jobs of both.
/// [`check_package_lifecycle`] follows `docs/guide/install.md`.
fn check_first_pages(root: &Path) {
    let machine = MachineGroup::boot(root, 1);
    let config = machine.run(1, "cat /etc/hyperbytedb/node.toml");
    let packages = Installation {
        tag: "db1",
        config_path: "/etc/hyperbytedb/node.toml",
        config: &config,
        password_path: "/run/password",
        // No reader reaches systemd's limit of five starts in ten seconds.
        start: "systemctl reset-failed; systemctl start hyperbytedb",
        stop: "systemctl stop hyperbytedb",
    };
    let pages = [
        "guide/first-steps",
        "guide/secure",
        "guide/connect-a-client",
        "guide/keep-and-roll-up",
        "guide/backup",
        "guide/watch",
        "reference/security",
        "reference/backup",
        "reference/moving",
    ];
    packages.follow(&pages, |steps| machine.run(1, steps));

    // cron sets only a few variables.
    let own_job = cron_job("docs/guide/backup.md");
    let output = machine.run(
        1,
        &format!("env -i HOME=\"$HOME\" PATH=/usr/bin:/bin sh -c '{own_job}'"),
    );
    assert!(output.contains("copied"), "{output}");

    let user_and_command = cron_job("docs/reference/backup.md");
    let output = machine.run(
        1,
        &format!(
            "echo {PASSWORD} >/etc/hyperbytedb/password; sudo -u {user_and_command}\
             hyperbytedb backup verify /var/backups/hyperbytedb"
        ),
    );
    assert!(output.contains("all checksums match"), "{output}");
}

/// What follows the schedule in a page's line for cron.
fn cron_job(page: &str) -> String {
    let blocks = page_blocks(page);
    let job = blocks.iter().find(|block| block.is_tagged("cron")).unwrap();
    // Five fields give the schedule.
    job.text.splitn(6, ' ').nth(5).unwrap().to_string()
}

/// `docs/cluster/clustering.md`, including the load balancer in front of the nodes, `docs/cluster/membership.md`,
/// `docs/cluster/restore.md` and `docs/cluster/new-cluster.md`.
fn check_cluster_setup(root: &Path) {
    let machines = MachineGroup::boot(root, 4);
    let blocks = page_blocks("docs/cluster/clustering.md");
    let proxy_index = blocks
        .iter()
        .position(|block| block.is_tagged("haproxy"))
        .unwrap();
    machines.run_blocks(&blocks[..proxy_index]);
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("haproxy.cfg");
    std::fs::write(&file, &blocks[proxy_index].text).unwrap();
    let _killed = machines.run(2, "systemctl kill --signal=KILL hyperbytedb");
    // HAProxy is stopped together with the machines.
    let script = format!(
        "export no_proxy=*; PATH=$PATH:/usr/sbin; haproxy -D -f {}; url=http://127.0.0.1:8086; \
         for time in 1 2 3 4 5 6; do \
         curl --silent --show-error --fail \"$url/write?db=demo\" --data-binary \"m v=1 $time\"; \
         curl --silent --show-error --fail \"$url/query?db=demo\" --data-urlencode 'q=SHOW DATABASES'; done",
        file.display()
    );
    let output = machines.run_on_host(&script);
    assert_eq!(output.matches("[\"demo\"]").count(), 6, "{output}");
    let backup = "install -d -o hyperbytedb /var/backups/hyperbytedb; \
                  sudo -u hyperbytedb hyperbytedb backup --to /var/backups/hyperbytedb";
    let _output = machines.run(1, backup);

    let membership = page_blocks("docs/cluster/membership.md");
    let return_index = membership
        .iter()
        .position(|block| block.text.contains("old-data-"))
        .unwrap();
    machines.run_blocks(&membership[..return_index]);
    let bring_back = recipes(&membership[return_index..]).next().unwrap();
    check_recipe_keeps_old_data(&machines, bring_back, &[4], 1);
    // The remaining blocks are for three nodes.
    let _removed = machines.run(1, "hyperbytedb cluster remove-node 4");
    let _stopped = machines.run(4, "systemctl stop hyperbytedb hyperbytedb-replicator");
    machines.run_blocks(&blocks[proxy_index..]);

    let blocks = ["docs/cluster/restore.md", "docs/cluster/new-cluster.md"]
        .map(page_blocks)
        .concat();
    let mut recipes = recipes(&blocks);
    // A disk of its own can be neither renamed nor removed.
    let mount = "cd /var/lib; mkdir hyperbytedb/lost+found; mount --bind hyperbytedb hyperbytedb";
    for machine in [1, 2] {
        let _mounted = machines.run(machine, mount);
    }
    check_recipe_keeps_old_data(&machines, recipes.next().unwrap(), &[1, 2, 3], 2);
    // A new cluster is refused beside a healthy majority.
    for machine in [2, 3] {
        let _stopped = machines.run(machine, "systemctl stop hyperbytedb-replicator");
    }
    check_recipe_keeps_old_data(&machines, recipes.next().unwrap(), &[2, 3], 1);
    // The last blocks formed a new cluster from the data of one node.
    let change = "hyperbytedb query 'CREATE DATABASE anew'; \
                  hyperbytedb cluster status --wait-equal 60";
    let output = machines.run(1, change);
    assert!(output.contains("10.0.0.3:8086: equal"), "{output}");
}

/// Splits a page's blocks after each step that deletes old data.
fn recipes(blocks: &[CodeBlock]) -> impl Iterator<Item = &[CodeBlock]> {
    blocks.split_inclusive(|block| block.is_tagged("sh on") && block.text.contains("-exec rm"))
}

/// Follows a recipe `attempts` times without its last step, and then takes that step. Until then, the `emptied` machines
/// must keep what each attempt has found on them, in a folder of its own.
fn check_recipe_keeps_old_data(
    machines: &MachineGroup,
    recipe: &[CodeBlock],
    emptied: &[usize],
    attempts: usize,
) {
    let run = |machine, commands: &str| {
        machines.run(machine, &format!("cd /var/lib/hyperbytedb; {commands}"))
    };
    let (deletion, steps) = recipe.split_last().unwrap();
    let mut catalogs = Vec::new();
    for _ in 0..attempts {
        for &machine in emptied {
            // RocksDB gives each new catalog a random id.
            catalogs.push((machine, run(machine, "cat meta/IDENTITY")));
        }
        machines.run_blocks(steps);
    }

    for (machine, id) in catalogs {
        let list_old_data = format!(
            "id_file=$(grep -l {} old-data-*/meta/IDENTITY); cd ${{id_file%%/*}}; ls -R files wal replicator",
            id.trim()
        );
        let listing = run(machine, &list_old_data);
        assert!(listing.contains(".parquet"), "db{machine}: {listing}");
    }

    machines.run_blocks([deletion]);
    for &machine in emptied {
        let listing = run(machine, "ls -d files wal meta replicator *");
        assert!(!listing.contains("old-data"), "db{machine}: {listing}");
    }
}

/// Follows the manual's pages about services on machines booted by systemd.
#[test]
fn packages_and_services_match_manual_as_root() {
    let root = debian_root();
    let root = root.path();
    let checkout = Checkout::with_dist();
    let dist_dir = checkout.dist();
    tools::run(&mut checkout.script("package"));
    let package_files = find_packages(&dist_dir);
    assert_eq!(package_files.len(), 4, "{package_files:?}");
    install_from_tarball(&dist_dir, root);
    copy_packages(&package_files, root);
    check_package_lifecycle(root);

    install_from_repository(&checkout, root);
    let install_all = "cd root; rm *_0.0.1.deb; mv new/* .; \
               apt-get install --no-install-recommends ./hyperbytedb_*.deb ./hyperbytedb-replicator_*.deb";
    run_in_chroot(root, install_all);
    let output = run_in_chroot(
        root,
        "hyperbytedb version; hyperbytedb-replicator --version; \
         hyperbytedb config check --config /etc/hyperbytedb/node.toml",
    );
    let after_versions: Vec<&str> = output.lines().skip(2).collect();
    assert_eq!(
        after_versions,
        [
            "the configuration is valid",
            "note: the settings were read from /etc/hyperbytedb/node.toml"
        ],
        "{output}"
    );
    check_first_pages(root);
    check_cluster_setup(root);
}

#[test]
fn systemd_units_are_valid() {
    let analyze = tools::find_program("systemd-analyze", "systemd");
    let temp_dir = tempfile::tempdir().unwrap();
    for name in ["hyperbytedb.service", "hyperbytedb-replicator.service"] {
        let unit = process_tests::tests_path(&format!("../deploy/systemd/{name}"));
        let text = std::fs::read_to_string(unit).unwrap();
        // The programs are not installed here.
        let text = text.replace("ExecStart=/usr/bin/hyperbytedb", "ExecStart=/bin/true ");
        let path = temp_dir.path().join(name);
        std::fs::write(&path, text).unwrap();
        let output = tools::run(environment::command(&analyze).arg("verify").arg(&path));
        assert!(!output.contains(name), "{output}");
    }
}

/// Python verifies in this way since version 3.13.
#[test]
fn certificate_of_the_compose_cluster_passes_strict_verification() {
    let directory = tempfile::tempdir().unwrap();
    let script = process_tests::tests_path("../deploy/certificates.sh");
    tools::run(environment::command("sh").arg(script).arg(directory.path()));

    let mut verify = environment::command("openssl");
    verify.args(["verify", "-x509_strict", "-CAfile", "authority.pem"]);
    tools::run(verify.arg("certificate.pem").current_dir(directory.path()));
}

#[test]
fn docker_context_has_sources_and_no_local_files_as_root() {
    privileges::require_root();
    let script = process_tests::tests_path("../scripts/check-docker-context");
    tools::run(environment::build_command(script).arg(Checkout::fresh().path()));
}

/// CI workflows cannot run here, but the targets that they call must exist.
#[test]
fn every_make_target_used_by_a_workflow_exists() {
    let root = process_tests::tests_path("..");
    let makefile = std::fs::read_to_string(root.join("Makefile")).unwrap();
    let mut call_count = 0;
    for entry in std::fs::read_dir(root.join(".github/workflows")).unwrap() {
        let text = std::fs::read_to_string(entry.unwrap().path()).unwrap();
        for command in text.lines().filter_map(|line| line.split_once("make ")) {
            let words = command.1.split_whitespace();
            for target in words.take_while(|word| word.chars().all(|c| c.is_ascii_lowercase())) {
                assert!(makefile.contains(&format!("\n{target}:")), "make {target}");
                call_count += 1;
            }
        }
    }
    assert!(call_count > 5, "{call_count}");
}
