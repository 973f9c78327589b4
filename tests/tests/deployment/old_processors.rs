//! The programs on emulated processors that lack the newer extensions of x86-64.

use process_tests::{Cluster, Sandbox, tools};

/// QEMU's name for the first x86-64 processor. It has less than any of Proxmox's default types.
const BASELINE: &str = "Opteron_G1";
/// Has SSE4.2, but neither PCLMUL nor AVX2.
const X86_64_V2: &str = "Nehalem";

const COUNT: &str = "SELECT count(v) FROM m";

fn emulator(processor: &str) -> Vec<String> {
    let program = tools::find_program("qemu-x86_64", "qemu-user");
    let words = [program.to_str().unwrap(), "-cpu", processor];
    words.map(str::to_string).to_vec()
}

/// Processors compute the WAL's checksums in different ways, which must agree for entries of any length.
#[test]
fn points_survive_kills_and_moves_between_old_and_new_processors() {
    let mut sandbox = Sandbox::new();
    let mut written = 0;
    let launchers = [
        emulator(BASELINE),
        vec![],
        emulator(X86_64_V2),
        emulator(BASELINE),
    ];
    for launcher in launchers {
        sandbox.launcher = launcher;
        let node = sandbox.start();
        node.client().run("CREATE DATABASE d");
        for length in 0..20 {
            written += 1;
            let text = "x".repeat(length);
            node.client()
                .write("d", &format!("m v=1,text=\"{text}\" {written}"));
        }
        assert_eq!(node.client().rows("d", COUNT)[0][1], written);
        node.kill();
    }
    // A shutdown writes the points to files.
    sandbox.start().stop();
    assert!(!sandbox.data_files(".parquet").is_empty());
    assert_eq!(sandbox.start().client().rows("d", COUNT)[0][1], written);
}

#[test]
fn cluster_of_baseline_processors_replicates_over_tls() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::new(2);
    cluster.enable_tls(&process_tests::https::SelfSignedCert::new(directory.path()));
    for node in &mut cluster.nodes {
        node.sandbox.launcher = emulator(BASELINE);
    }
    let cluster = cluster.start_all();
    cluster.create_database("d");
    cluster.client(0).write("d", "m v=1 1");
    cluster.wait_converged("d", COUNT, |response| {
        response["results"][0]["series"][0]["values"][0][1] == 1
    });
}

#[test]
fn sql_without_avx2_gets_501_with_the_reason() {
    let mut sandbox = Sandbox::new();
    sandbox.launcher = emulator(X86_64_V2);
    let node = sandbox.start();
    let reply = node.client().get("/api/v1/sql?q=SELECT+1");
    assert_eq!(reply.status, 501, "{}", reply.text());
    assert!(reply.text().contains("AVX2"), "{}", reply.text());
}
