//! Where the HTTP chunks of a streamed response end. Some clients parse each one as it comes.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use process_tests::{Node, Sandbox};
use serde_json::Value;

/// More than a node answers in one piece.
const ROWS: usize = 60_000;

/// The HTTP chunks of the response to a query for all rows.
fn http_chunks(node: &Node, parameters: &str) -> Vec<Vec<u8>> {
    let mut stream = TcpStream::connect(node.address()).unwrap();
    let target = format!("/query?db=d&q=SELECT+v+FROM+m&{parameters}");
    write!(stream, "GET {target} HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();

    let mut reader = BufReader::new(stream);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        assert_ne!(reader.read_line(&mut head).unwrap(), 0, "{head}");
    }
    assert!(head.to_lowercase().contains("encoding: chunked"), "{head}");

    let mut chunks = Vec::new();
    loop {
        let mut size_line = String::new();
        reader.read_line(&mut size_line).unwrap();
        let size = usize::from_str_radix(size_line.trim_end(), 16).unwrap();
        if size == 0 {
            return chunks;
        }

        let mut chunk = vec![0; size];
        reader.read_exact(&mut chunk).unwrap();
        reader.read_exact(&mut [0; "\r\n".len()]).unwrap();
        chunks.push(chunk);
    }
}

/// The number of rows in a text that must consist of whole documents.
fn count_rows(documents: &[u8]) -> usize {
    serde_json::Deserializer::from_slice(documents)
        .into_iter::<Value>()
        .map(|document| {
            let values = &document.unwrap()["results"][0]["series"][0]["values"];
            values.as_array().unwrap().len()
        })
        .sum()
}

#[test]
fn chunk_has_whole_documents_unless_one_is_too_large_to_hold() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let lines: String = (0..ROWS).map(|n| format!("m v={n} {n}\n")).collect();
    node.client().write("d", &lines);

    for size in ["", "&chunk_size=7", "&chunk_size=20000"] {
        let chunks = http_chunks(&node, &format!("chunked=true{size}"));
        let rows: usize = chunks.iter().map(|chunk| count_rows(chunk)).sum();
        assert_eq!(rows, ROWS, "{size}");
    }

    // A single document has over 2 MiB.
    for (parameters, max_bytes) in [
        ("chunked=true&chunk_size=60000", 1100 << 10),
        ("chunked=false", 100 << 10),
    ] {
        let chunks = http_chunks(&node, parameters);
        let largest = chunks.iter().map(Vec::len).max().unwrap();
        assert!(largest <= max_bytes, "{parameters}: {largest}");
        assert_eq!(count_rows(&chunks.concat()), ROWS, "{parameters}");
    }
}
