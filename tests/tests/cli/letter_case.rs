//! Names that differ only in case, on a disk that tells them apart.

use process_tests::node::find_files;
use process_tests::{Sandbox, tools};

#[test]
fn names_that_differ_in_case_are_all_copied_on_an_ordinary_disk() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "kWh v=1 1\nkwh v=2 1");

    for (arguments, location) in [
        (&["export", "--parquet"][..], "parquet"),
        (&["export", "--iceberg"], "iceberg"),
        (&["backup"], "backups"),
    ] {
        let options = ["--database", "d", "--url", node.url(), "--to", location];
        tools::run(sandbox.command(arguments).args(options));

        let files = find_files(&sandbox.path().join(location), ".parquet");
        assert_eq!(files.len(), 2, "{files:?}");
    }
    for name in ["kWh", "kwh"] {
        assert!(sandbox.data_dir().join("d/autogen").join(name).is_dir());
    }
}
