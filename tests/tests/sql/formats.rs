//! A large result is valid and complete in every format, and neither process holds it in memory.

use std::fs::{self, File};
use std::io;

use process_tests::{Sandbox, environment, setting, tools};

use crate::engines::{Process, only_engine};
use crate::request::{SqlClient, start_with_database};

const FORMATS: [&str; 5] = ["json", "jsonl", "csv", "arrow", "parquet"];
/// The padding adds 128 bytes to each row. `read_result.py` knows these columns.
const SELECT: &str = "SELECT time, host, n, half, note, hex(randomString(64)) AS padding FROM m";

fn line(n: u64) -> String {
    let optional = if n.is_multiple_of(1000) {
        ",half=0.5,note=\"a \\\"é\\\",\nb\""
    } else {
        ""
    };
    format!(
        "m,host=h{} n={n}i{optional} {}\n",
        n % 10,
        1_600_000_000_000_000_000 + n
    )
}

#[test]
fn large_result_arrives_complete_in_every_format_with_flat_memory_measured() {
    let checked_rows = setting::size(400_000, 1_000_000);
    let all_rows = setting::size(2_400_000, 5_000_000);
    // The further rows have 256 MB of padding, or twice that at full size. The engine's peak varies by about 100 MB
    // between equal runs, so fewer rows could not tell growth from chance.
    let growth_max_mb = setting::size(190, 260);

    let python = tools::python("duckdb-oldest");
    // With more threads, the engine's peak varies with the number of blocks that they happen to hold.
    let sandbox =
        Sandbox::new()
            .with("query", "page_cache_mb", "1")
            .with("chdb", "max_threads", "1");
    let (node, sql) = start_with_database(&sandbox);
    for start in (0..all_rows).step_by(100_000) {
        sql.write(&(start..start + 100_000).map(line).collect::<String>());
    }
    // The restart resets the node's peak memory.
    node.stop();
    let node = sandbox.start();
    let server = Process(node.pid());
    let mut growing_formats = Vec::new();
    for format in FORMATS {
        let sql = SqlClient::new(&node, "db").with("format", format);
        let path = sandbox.path().join("result");
        let download = |statement: &str, mut output: &mut dyn io::Write| {
            let mut body = sql.open(statement);
            let engine = only_engine(&node);
            // The client reads nothing until the engine is blocked, or has put the whole result into a buffer.
            engine.wait_until_idle();
            io::copy(&mut body, &mut output).unwrap();
            [server, engine].map(Process::peak_memory_mb)
        };
        let before = download(
            &format!("{SELECT} WHERE n < {checked_rows}"),
            &mut File::create(&path).unwrap(),
        );
        let after = download(SELECT, &mut io::sink());
        eprintln!(
            "{format}: peak MiB of the node and the engine grew from {before:?} to {after:?}"
        );
        if (0..2).any(|index| after[index] > before[index] + growth_max_mb) {
            growing_formats.push(format);
        }

        let mut reader = environment::command(&python);
        reader.arg(process_tests::tests_path("tests/sql/read_result.py"));
        let output = tools::run(reader.arg(format).arg(&path));
        assert_eq!(output, format!("{checked_rows} correct rows\n"), "{format}");
        fs::remove_file(path).unwrap();
        // The next format gets a new engine, with a peak of its own.
        let engine = only_engine(&node);
        engine.signal("KILL");
        engine.assert_ends();
    }
    assert!(growing_formats.is_empty(), "{growing_formats:?}");
}

#[test]
fn small_and_empty_results_have_the_documented_form() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    sql.write("m,host=a/b n=9007199254740993i 1\nm b=true 2");
    let send = |format: &str, condition: &str| {
        let statement = format!("SELECT * FROM m WHERE {condition} ORDER BY time");
        let reply = sql.with("format", format).send(&statement);
        assert_eq!(reply.status, 200, "{}", reply.text());
        reply
    };
    let header = "\"time\",\"host\",\"b\",\"n\"\n";
    let rows = "\"1970-01-01T00:00:00.000000001Z\",\"a/b\",,9007199254740993\n\
                \"1970-01-01T00:00:00.000000002Z\",\"\",true,\n";
    assert_eq!(send("csv", "true").text(), format!("{header}{rows}"));
    assert_eq!(
        send("jsonl", "n > 0").text(),
        "{\"time\":\"1970-01-01T00:00:00.000000001Z\",\"host\":\"a/b\",\"b\":null,\"n\":9007199254740993}\n"
    );
    let nothing = "host = 'none'";
    assert_eq!(send("csv", nothing).text(), header);
    assert_eq!(send("jsonl", nothing).text(), "");
    let document = send("json", nothing).json();
    assert!(
        document["rows"] == 0 && document["meta"][3]["name"] == "n",
        "{document}"
    );
    assert!(
        send("arrow", nothing)
            .body
            .ends_with(&[0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0])
    );
    assert!(send("parquet", nothing).body.ends_with(b"PAR1"));
    // JSON has no form for these values, but the document must stay valid.
    let odd = sql.rows("SELECT 0 / 0, 1 / 0, unhex('ff')");
    assert_eq!(odd, serde_json::json!([[null, null, "\u{fffd}"]]));
}
