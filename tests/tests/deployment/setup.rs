//! `scripts/setup`: what it takes the SQL engine's library from, and what it leaves as it is.

use std::fs;
use std::process::Output;

use process_tests::machines::debian_root;
use process_tests::{Checkout, MachineGroup, environment, tools};

/// Makes `release.tar.gz` like chDB's own archive, in which headers follow the library. Replaces the steps that have
/// nothing to do with the library.
const MAKE_ARCHIVE: &str = "head -c 5M /dev/urandom >libchdb.so; touch chdb.h chdb.hpp
    tar -czf release.tar.gz libchdb.so chdb.h chdb.hpp
    echo '#!/bin/sh' | tee scripts/rocksdb scripts/console";

/// Runs `scripts/setup` on such an archive, after pinning the checksum of `pinned_file`.
fn set_up_from_archive(checkout: &Checkout, pinned_file: &str) -> Output {
    let pin = format!(
        "{MAKE_ARCHIVE}
         sed -i -E \"s/SHA256=[0-9a-f]{{64}}/SHA256=$(sha256sum {pinned_file} | cut -c 1-64)/\" scripts/setup"
    );
    tools::run(checkout.command("sh").args(["-ec", &pin]));
    let mut setup = checkout.script("setup");
    setup.env("LIBCHDB_TARBALL", "release.tar.gz");
    setup.env("HYPERBYTEDB_CACHE", checkout.path().join("cache"));
    setup.output().unwrap()
}

#[test]
fn library_is_taken_from_a_release_archive_if_it_or_the_archive_is_pinned() {
    for pinned_file in ["libchdb.so", "release.tar.gz"] {
        let checkout = Checkout::fresh();
        let output = set_up_from_archive(&checkout, pinned_file);
        assert!(output.status.success(), "{pinned_file}: {output:?}");
        let compare = "cmp libchdb.so cache/libchdb/*/libchdb.so";
        tools::run(checkout.command("sh").args(["-c", compare]));
    }
}

#[test]
fn library_with_another_checksum_is_refused() {
    let checkout = Checkout::fresh();
    let output = set_up_from_archive(&checkout, "chdb.h");
    assert!(!output.status.success(), "{output:?}");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(stderr.contains("does not hold the pinned"), "{stderr}");
    let cached = fs::read_dir(checkout.path().join("cache/libchdb")).unwrap();
    assert_eq!(cached.count(), 0);
}

/// The machine runs an InfluxDB of its own. It lacks InfluxDB's client, and a package that brings a service.
#[test]
fn installing_packages_leaves_every_service_as_it_was_as_root() {
    let packages = ["influxdb", "influxdb-client", "victoria-metrics"];
    let downloads = tools::download_debs(&packages);
    let root = debian_root();
    let prepare = "mkdir srv/packages; cp \"$0\"/*.deb srv/packages; cp \"$1\" root
        echo 'deb [trusted=yes] file:/srv/packages ./' >etc/apt/sources.list
        cd srv/packages; apt-ftparchive packages . >Packages";
    let mut shell = environment::command("sh");
    shell.args(["-ec", prepare]).arg(downloads);
    shell.arg(process_tests::tests_path("../scripts/lib/packages.sh"));
    tools::run(shell.current_dir(root.path()));
    let machine = MachineGroup::boot(root.path(), 1);
    let state = |unit: &str| {
        let properties = "ActiveState,UnitFileState,InvocationID";
        machine.run(1, &format!("systemctl show --property={properties} {unit}"))
    };
    let _output = machine.run(1, "apt-get update; apt-get install influxdb");
    let before = state("influxdb");
    assert!(
        before.contains("=active") && before.contains("=enabled"),
        "{before}"
    );

    // Tests that a script starts in the background inherit an ignored Ctrl-C.
    let install = "setsid --wait env --default-signal=INT bash -euc '. ./packages.sh
        need influxdb have influxd; need influxdb-client have influx; need victoria-metrics
        install_missing'";
    // The second time, the user presses Ctrl-C just before apt ends.
    let interrupted = format!(
        "apt-get purge victoria-metrics
         echo '/usr/bin/apt-get \"$@\"; [ -z \"$SYSTEMD_OFFLINE\" ] || kill -INT 0' >/usr/local/bin/apt-get
         chmod +x /usr/local/bin/apt-get; if {install}; then exit 1; fi"
    );
    for commands in [install, &interrupted] {
        let _output = machine.run(1, &format!("{commands}; influx -version"));
        assert_eq!(state("influxdb"), before);
        let brought = state("victoria-metrics");
        let mut brought: Vec<&str> = brought.lines().collect();
        brought.sort_unstable();
        let never_started = [
            "ActiveState=inactive",
            "InvocationID=",
            "UnitFileState=disabled",
        ];
        assert_eq!(brought, never_started);
    }
}
