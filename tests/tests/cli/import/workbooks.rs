//! Workbooks in the command and in an upload. The crate `file-formats` tests their cells and their limits.

use std::fs::File;
use std::io::{Cursor, Write};

use process_tests::Sandbox;
use serde_json::json;
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use super::{CommandOutput, ImportFixture};

/// A workbook with the sheets `One` and `Two`, each with a reading at 2026-01-31 12:00, and an error.
fn workbook() -> Vec<u8> {
    workbook_with_rows("")
}

/// Each sheet also has `more_rows`.
fn workbook_with_rows(more_rows: &str) -> Vec<u8> {
    let link = |id: &str, kind: &str, target: &str| {
        format!(r#"<Relationship Id="{id}" Type="x/relationships/{kind}" Target="{target}"/>"#)
    };
    let sheet = |value: &str| {
        let header = ["time", "v", "w"]
            .map(|name| format!(r#"<c t="str"><v>{name}</v></c>"#))
            .concat();
        let row =
            format!(r#"<c s="0"><v>46053.5</v></c><c><v>{value}</v></c><c t="e"><v>#REF!</v></c>"#);
        format!(
            "<worksheet><sheetData><row>{header}</row><row>{row}</row>{more_rows}</sheetData></worksheet>"
        )
    };
    let links = link("a", "worksheet", "a.xml") + &link("b", "worksheet", "b.xml");
    let sheets = r#"<sheets><sheet name="One" r:id="a"/><sheet name="Two" r:id="b"/></sheets>"#;
    let styles = r#"<cellXfs><xf numFmtId="22"/></cellXfs>"#;

    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, xml) in [
        (
            "_rels/.rels",
            format!(
                "<Relationships>{}</Relationships>",
                link("r", "officeDocument", "xl/workbook.xml")
            ),
        ),
        (
            "xl/_rels/workbook.xml.rels",
            format!("<Relationships>{links}</Relationships>"),
        ),
        ("xl/workbook.xml", format!("<workbook>{sheets}</workbook>")),
        (
            "xl/styles.xml",
            format!("<styleSheet>{styles}</styleSheet>"),
        ),
        ("xl/a.xml", sheet("1.125")),
        ("xl/b.xml", sheet("2.125")),
    ] {
        archive
            .start_file(name, SimpleFileOptions::default())
            .unwrap();
        archive.write_all(xml.as_bytes()).unwrap();
    }
    archive.finish().unwrap().into_inner()
}

#[test]
fn chosen_sheet_gives_the_same_point_from_a_file_from_standard_input_and_from_an_upload() {
    let fixture = ImportFixture::new();
    let path = fixture.write_file("file.xlsx", workbook());
    let refusal = fixture.import(&path, &[]);
    assert_eq!(refusal.status, Some(1), "{refusal:?}");
    assert!(refusal.stderr.contains("--sheet 'Two'"), "{refusal:?}");

    let from_file = fixture.import(&path, &["--sheet", "Two"]);
    let from_input: CommandOutput = fixture
        .command(&[
            "import",
            "-",
            "--db=d",
            "--sheet=Two",
            "--measurement=piped",
        ])
        .stdin(File::open(&path).unwrap())
        .output()
        .unwrap()
        .into();
    let url = "/api/v1/import?db=d&file_name=upload.xlsx&sheet=Two";
    let upload = fixture
        .client()
        .send("POST", url, &[], workbook())
        .unwrap()
        .text();

    for report in [&from_file.stderr, &from_input.stderr, &upload] {
        assert!(report.contains("1 cell has an error"), "{report}");
    }
    for measurement in ["file", "piped", "upload"] {
        assert_eq!(
            fixture.rows(&format!("SELECT * FROM {measurement}")),
            [[json!(1_769_860_800_000_000_000_i64), json!(2.125)]]
        );
    }
}

#[test]
fn option_or_command_that_does_not_fit_the_kind_of_file_is_refused() {
    let fixture = ImportFixture::new();
    let book = fixture.write_file("m.xlsx", workbook());
    let csv = fixture.write_file("m.csv", "time,v\n2026-01-31,1\n");

    for (output, message) in [
        (
            fixture.import(&csv, &["--sheet=One"]),
            "--sheet does not apply",
        ),
        (
            fixture.import(&book, &["--sheet=One", "--delimiter=;"]),
            "do not apply",
        ),
        (
            fixture.run(&["write", "--db=d", &book]),
            "use `hyperbytedb import`",
        ),
    ] {
        assert_eq!(output.status, Some(1), "{output:?}");
        assert!(output.stderr.contains(message), "{output:?}");
    }
}

#[test]
fn upload_whose_sheet_expands_past_the_limit_for_bodies_is_refused_although_the_command_reads_it() {
    let sandbox = Sandbox::new()
        .with("server", "max_body_size_bytes", "1000000")
        .with("server", "max_decompressed_body_size_bytes", "1048576");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let fixture = ImportFixture { sandbox, node };
    let row = |day: u32| {
        format!(
            r#"<row><c s="0"><v>{day}</v></c><c/><c t="str"><v>{}</v></c></row>"#,
            "x".repeat(30_000)
        )
    };
    let book = workbook_with_rows(&(46_000..46_040).map(row).collect::<String>());

    let url = "/api/v1/import?db=d&measurement=m&sheet=One&types=w=string";
    let upload = fixture
        .client()
        .send("POST", url, &[], book.clone())
        .unwrap();

    assert!(
        upload.text().contains("more than 1 MiB of text"),
        "{}",
        upload.text()
    );
    let output = fixture.import(
        &fixture.write_file("m.xlsx", book),
        &["--sheet=One", "--types=w=string"],
    );
    assert_eq!(output.status, Some(0), "{output:?}");
}
