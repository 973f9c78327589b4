use super::*;
use crate::fixtures::TestDirectory;

fn config(directory: &TestDirectory, [meta, data, wal]: [&str; 3]) -> String {
    let [meta, data, wal] = [meta, data, wal].map(|name| directory.path(name));
    format!("[meta]\n dir = {meta:?}\n[data]\n dir = {data:?}\n wal-dir = {wal:?}\n[[udp]]\n")
}

fn directories(directory: &TestDirectory, names: [&str; 3]) -> InfluxSource {
    let [meta, data, wal] = names.map(|name| directory.path(name));
    InfluxSource::Directories(InfluxDbDirectories { meta, data, wal })
}

fn find(directory: &TestDirectory, name: &str) -> Result<InfluxSource, Error> {
    InfluxSource::find(&directory.path(name), &FindOptions::default())
}

#[test]
fn root_is_found_from_meta_data_and_wal_directories_but_not_from_others() {
    let directory = TestDirectory::new();
    for name in ["meta/meta.db", "data/x", "wal/x", "backup/x"] {
        directory.write(name, "");
    }
    for name in ["", "data", "meta", "wal"] {
        let expected = directories(&directory, ["meta", "data", "wal"]);
        assert_eq!(find(&directory, name).unwrap(), expected);
    }
    let error = find(&directory, "backup").unwrap_err();
    assert!(matches!(error, Error::NotInfluxDb { .. }), "{error}");
}

#[test]
fn directories_come_from_the_config_unless_the_wal_option_is_given() {
    let directory = TestDirectory::new();
    let names = ["lib/meta", "disk", "ssd"];
    directory.write("lib/meta/meta.db", "").write("disk/x", "");
    directory.write("influxdb.conf", config(&directory, names));
    for name in ["lib", "disk", "influxdb.conf"] {
        assert_eq!(
            find(&directory, name).unwrap(),
            directories(&directory, names)
        );
    }
    fs::rename(
        directory.path("influxdb.conf"),
        directory.path("other.conf"),
    )
    .unwrap();
    let options = FindOptions {
        config: Some(directory.path("other.conf")),
        wal_dir: Some(directory.path("moved")),
        scratch_dir: None,
        engine_dir: None,
    };
    let source = InfluxSource::find(&directory.path("lib"), &options).unwrap();
    assert_eq!(
        source,
        directories(&directory, ["lib/meta", "disk", "moved"])
    );
}

#[test]
fn config_of_original_is_not_applied_to_copy() {
    let directory = TestDirectory::new();
    directory
        .write("meta/meta.db", "")
        .write("copy/meta/meta.db", "");
    directory.write(
        "copy/influxdb.conf",
        config(&directory, ["meta", "data", "wal"]),
    );
    let expected = directories(&directory, ["copy/meta", "copy/data", "copy/wal"]);
    assert_eq!(find(&directory, "copy").unwrap(), expected);
    let options = FindOptions {
        config: Some(directory.path("copy/influxdb.conf")),
        ..FindOptions::default()
    };
    let error = InfluxSource::find(&directory.path("copy"), &options).unwrap_err();
    assert!(matches!(error, Error::Config { .. }), "{error}");
}

#[test]
fn invalid_config_error_does_not_leak_secrets() {
    let directory = TestDirectory::new();
    for content in ["shared-secret = \"hunter2", "[meta]\ndir = \"meta\""] {
        let error = find(directory.write("x.conf", content), "x.conf").unwrap_err();
        assert!(matches!(error, Error::Config { .. }), "{error}");
        assert!(!error.to_string().contains("hunter2"));
    }
}

#[test]
fn directory_options_are_rejected_when_the_source_is_a_backup() {
    let directory = TestDirectory::new();
    directory.write("meta.00", "");
    let path = Some(directory.path(""));
    for (wal_dir, config) in [(path.clone(), None), (None, path)] {
        let options = FindOptions {
            wal_dir,
            config,
            scratch_dir: None,
            engine_dir: None,
        };
        let error = InfluxSource::find(&directory.path(""), &options).unwrap_err();
        assert!(matches!(error, Error::UnusedOption { .. }), "{error}");
    }
}

#[test]
fn influxdb_2_is_found_from_each_of_its_parts_and_needs_both() {
    let directory = TestDirectory::new();
    directory.write("engine/data/x", "");
    let error = find(&directory, "").unwrap_err();
    assert!(matches!(error, Error::IncompleteV2 { .. }), "{error}");
    directory.write("influxd.bolt", "");
    let [bolt, data, wal] =
        ["influxd.bolt", "engine/data", "engine/wal"].map(|name| directory.path(name));
    let expected = InfluxSource::V2Directories { bolt, data, wal };
    for name in ["", "influxd.bolt", "engine", "engine/data"] {
        assert_eq!(find(&directory, name).unwrap(), expected);
    }
    // An upgraded server still has the files of 1.x.
    directory.write("meta/meta.db", "");
    assert_eq!(find(&directory, "influxd.bolt").unwrap(), expected);
}

#[test]
fn influxdb_3_is_rejected() {
    let directory = TestDirectory::new();
    directory
        .write("node0/catalog/00000000000000000001.catalog", "")
        .write("node0/wal/00000000001.wal", "");
    for name in ["", "node0"] {
        let error = find(&directory, name).unwrap_err();
        assert!(matches!(error, Error::UnsupportedVersion { .. }), "{error}");
    }
}
