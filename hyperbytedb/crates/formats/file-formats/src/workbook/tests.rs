//! Tests workbooks that are put together from their XML.

use std::io::Cursor;

use proptest::prelude::*;
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

use super::*;
use crate::csv::{CsvSource, DecimalMark};
use crate::{CsvOptions, CsvPlan};

const RELATIONSHIPS: &str = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
/// 2026-01-31T12:00:00Z, in nanoseconds, and its day as a serial number.
const NOON: i64 = 1_769_860_800_000_000_000;
const DAY: f64 = 46_053.0;

const SMALL: WorkbookLimits = WorkbookLimits {
    unpacked_bytes: 2 << 20,
    string_bytes: 200_000,
    definition_bytes: 1 << 20,
    csv_bytes: 1 << 20,
    cells: 10_000,
    ..WorkbookLimits::UPLOAD
};

/// The parts of a workbook. Style 1 is a date, style 2 a time of day, and style 3 a duration.
#[derive(Default)]
struct Book {
    sheets: Vec<String>,
    strings: String,
    styles: String,
    properties: String,
    more_sheets: String,
    merged: Vec<&'static str>,
}

impl Book {
    fn with_rows(rows: &[Vec<String>]) -> Self {
        let rows = rows
            .iter()
            .map(|cells| format!("<row>{}</row>", cells.concat()));
        Self::with_sheet(rows.collect())
    }

    fn with_sheet(sheet: String) -> Self {
        Self {
            sheets: vec![sheet],
            ..Self::default()
        }
    }

    fn parts(&self) -> Vec<(String, String)> {
        let mut parts = Vec::new();
        let mut sheets = String::new();
        let mut links = String::new();
        let ranges = self
            .merged
            .iter()
            .map(|range| format!(r#"<mergeCell ref="{range}"/>"#));
        let merged: String = ranges.collect();
        for (index, rows) in self.sheets.iter().enumerate() {
            sheets += &format!(r#"<sheet name="S{index}" r:id="r{index}"/>"#);
            links += &format!(
                r#"<Relationship Id="r{index}" Type="{RELATIONSHIPS}/worksheet" Target="{index}.xml"/>"#
            );
            parts.push((
                format!("xl/{index}.xml"),
                format!("<worksheet><sheetData>{rows}</sheetData><mergeCells>{merged}</mergeCells></worksheet>"),
            ));
        }

        let Self {
            strings,
            styles,
            properties,
            more_sheets,
            ..
        } = self;
        let root = format!(
            r#"<Relationship Id="r" Type="{RELATIONSHIPS}/officeDocument" Target="xl/workbook.xml"/>"#
        );
        let formats = r#"<cellXfs><xf numFmtId="0"/><xf numFmtId="22"/><xf numFmtId="20"/><xf numFmtId="46"/></cellXfs>"#;
        let others = [
            (
                "_rels/.rels",
                format!("<Relationships>{root}</Relationships>"),
            ),
            (
                "xl/_rels/workbook.xml.rels",
                format!("<Relationships>{links}</Relationships>"),
            ),
            (
                "xl/workbook.xml",
                format!("<workbook>{properties}<sheets>{sheets}{more_sheets}</sheets></workbook>"),
            ),
            (
                "xl/sharedStrings.xml",
                format!(r#"<sst uniqueCount="4000000000">{strings}</sst>"#),
            ),
            (
                "xl/styles.xml",
                format!("<styleSheet>{styles}{formats}</styleSheet>"),
            ),
            (
                "customXml/item1.xml",
                "<other><unclosed></other>".to_string(),
            ),
        ];
        parts.extend(others.map(|(name, xml)| (name.to_string(), xml)));
        parts
    }

    fn pack(&self) -> Vec<u8> {
        pack(&self.parts())
    }
}

fn pack(parts: &[(String, String)]) -> Vec<u8> {
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    let options = SimpleFileOptions::default().compression_method(CompressionMethod::Deflated);
    for (name, xml) in parts {
        archive.start_file(name, options).unwrap();
        archive.write_all(xml.as_bytes()).unwrap();
    }
    archive.finish().unwrap().into_inner()
}

fn text(text: &str) -> String {
    format!(r#"<c t="inlineStr"><is><t>{text}</t></is></c>"#)
}

fn number(style: u8, number: f64) -> String {
    format!(r#"<c s="{style}"><v>{number}</v></c>"#)
}

fn convert(bytes: &[u8], sheet: Option<&str>) -> Result<(Vec<u8>, ConvertedSheet), WorkbookError> {
    let mut csv = Vec::new();
    let sheet = convert_sheet(&mut &*bytes, sheet, &SMALL, &mut csv)?;
    Ok((csv, sheet))
}

/// The line protocol, with a comment for each rejected row.
fn import(book: &Book, mut options: CsvOptions) -> String {
    let (csv, sheet) = convert(&book.pack(), None).unwrap();
    options.set_sheet(sheet.shape);
    options.measurement = Some("m".to_string());
    options.tags.get_or_insert_default();

    let open = || Ok(Box::new(csv.as_slice()) as CsvSource<'_>);
    let plan = CsvPlan::new(&open, &options).unwrap();
    let mut points = plan.points(open().unwrap()).unwrap();
    let mut lines = Vec::new();
    while let Some((line, result)) = points.next(&mut lines).unwrap() {
        if result.is_err() {
            writeln!(lines, "# {line}").unwrap();
        }
    }
    String::from_utf8(lines).unwrap()
}

#[test]
fn cells_give_their_values_whatever_notation_the_texts_have() {
    let header = ["time", "sum", "code", "written", "on", "error"]
        .map(text)
        .to_vec();
    let book = Book::with_rows(&[
        header,
        vec![
            number(1, DAY + 0.5 + 1.2504 / 86_400.0),
            "<c><f>A1+B1</f><v>1.234</v></c>".to_string(),
            text("007"),
            text("1,5"),
            r#"<c t="b"><v>1</v></c>"#.to_string(),
            r#"<c t="e"><v>#DIV/0!</v></c>"#.to_string(),
        ],
        vec![number(1, DAY + 0.5), number(0, 1e-7), text("12")],
    ]);

    for decimal in [None, Some(DecimalMark::Comma)] {
        let options = CsvOptions {
            decimal,
            ..CsvOptions::default()
        };
        let lines = import(&book, options);
        let first = format!(
            "m sum=1.234,code=\"007\",written=1.5,on=true {}\n",
            NOON + 1_250_000_000
        );
        assert!(lines.starts_with(&first), "{lines}");
        assert!(
            lines.ends_with(&format!(",code=\"12\" {NOON}\n")),
            "{lines}"
        );
    }

    let (_, sheet) = convert(&book.pack(), None).unwrap();
    assert!(sheet.notes[0].contains(r##""#DIV/0!" (line 2)"##));
}

#[test]
fn dates_from_1900_and_from_1904_are_combined_with_their_times_in_the_given_zone() {
    for (properties, day) in [("", DAY), (r#"<workbookPr date1904="1"/>"#, DAY - 1462.0)] {
        let book = Book {
            properties: properties.to_string(),
            ..Book::with_rows(&[
                ["Datum", "Uhrzeit", "v"].map(text).to_vec(),
                vec![number(1, day), number(2, 13.0 / 24.0), number(0, 1.0)],
                vec![number(1, day), number(3, 1.0), number(0, 2.0)],
            ])
        };
        let options = CsvOptions {
            zone: Some("Europe/Berlin".to_string()),
            ..CsvOptions::default()
        };

        let midnight = NOON + 11 * 3_600_000_000_000;
        assert_eq!(
            import(&book, options),
            format!("m v=1 {NOON}\nm v=2 {midnight}\n")
        );
    }
}

#[test]
fn rejected_row_has_its_number_despite_empty_rows_and_line_breaks() {
    let sheet = format!(
        r#"<row r="2">{}</row><row r="4"><c r="B4"/>{}{}</row><row><c r="C5" s="1"><v>46053.5</v></c>{}</row>
        <row r="9"><c r="B9"/>{}{}</row>"#,
        text("A\ntitle"),
        text("time"),
        text("net\nuse"),
        text("a\n&quot;b"),
        text("Total 1"),
        text("c")
    );

    let lines = import(&Book::with_sheet(sheet), CsvOptions::default());

    assert_eq!(lines, format!("m net\\ use=\"a\n\\\"b\" {NOON}\n# 9\n"));
}

#[test]
fn only_sheet_with_data_is_chosen_and_several_need_a_name() {
    let filled = |name: &str| format!("<row>{}</row>", text(name));
    let mut book = Book {
        sheets: vec![r#"<row><c s="1"/></row>"#.to_string(), filled("a")],
        ..Book::default()
    };
    assert_eq!(convert(&book.pack(), None).unwrap().0, b"\"a\"\n");

    book.sheets.push(filled("b"));
    let refusal = |sheet| convert(&book.pack(), sheet).unwrap_err().to_string();
    assert!(refusal(None).ends_with("--sheet 'S1' or --sheet 'S2'"));
    assert!(refusal(Some("S3")).contains("--sheet 'S0' or"));
    assert_eq!(convert(&book.pack(), Some("s2")).unwrap().0, b"\"b\"\n");
}

#[test]
fn workbook_past_a_limit_is_refused_with_that_limit() {
    let cell = |place: &str| format!(r#"<c r="{place}"><v>1</v></c>"#);
    let long_font = format!(
        r#"<fonts><font><name val="{}"/></font></fonts>"#,
        "x".repeat(50_000)
    );
    let repeated_string = Book {
        strings: format!("<si><t>{}</t></si>", "x".repeat(100_000)),
        ..Book::with_sheet(r#"<c t="s"><v>0</v></c>"#.repeat(20))
    };
    let many_strings = Book {
        strings: "<si/>".repeat(10_000),
        ..Book::default()
    };
    let copied_font = Book {
        styles: format!(
            "{long_font}<cellXfs>{}</cellXfs>",
            r#"<xf fontId="0"/>"#.repeat(30)
        ),
        ..Book::default()
    };
    let shared_cells = Book {
        more_sheets: (0..20)
            .map(|index| format!(r#"<sheet name="{index}" r:id="r0"/>"#))
            .collect(),
        ..Book::with_sheet(String::new())
    };
    let many_ranges = Book {
        merged: vec!["A1:A2"; 30_000],
        ..Book::with_sheet(cell("A1"))
    };
    let sparse: String = (1..20).map(|row| cell(&format!("ZZ{row}"))).collect();

    for (book, message) in [
        (
            Book::with_sheet(cell("A1") + &cell("XFD1048576")),
            "2000 columns",
        ),
        (Book::with_sheet(sparse), "10000 cells"),
        (Book::with_sheet(cell("B1") + &cell("A1")), "out of order"),
        (
            Book::with_sheet("<row/>".repeat(400_000)),
            "unpacks to more",
        ),
        (Book::with_sheet("<a>".repeat(100)), "nested too deeply"),
        (
            Book::with_sheet(text(&"a&amp;".repeat(200_000))),
            "a cell or another item",
        ),
        (repeated_string, "MiB of text"),
        (many_strings, "shared strings"),
        (copied_font, "styles, names and"),
        (many_ranges, "merged cells need"),
        (shared_cells, "share their cells"),
    ] {
        let error = convert(&book.pack(), None).unwrap_err().to_string();
        assert!(error.contains(message), "{message}: {error}");
    }
}

#[test]
fn source_past_the_limit_is_not_read_to_its_end() {
    let size = 4 * SMALL.unpacked_bytes;
    let mut source = io::repeat(0).take(size);

    let error = convert_sheet(&mut source, None, &SMALL, &mut Vec::new()).unwrap_err();

    assert!(error.to_string().contains("unpacks to more"), "{error}");
    assert!(source.limit() > size / 2);
}

#[test]
fn merged_date_and_tag_go_to_all_their_rows_but_a_merged_title_or_header_is_not_repeated() {
    let gap = || "<c/>".to_string();
    let book = Book {
        merged: vec![
            "C7:C9", "A1:D2", "A3:A4", "B3:B4", "C3:C4", "A5:A8", "C5:C6",
        ],
        ..Book::with_rows(&[
            vec![text("Report")],
            vec![],
            ["Date", "Time", "room", "v"].map(text).to_vec(),
            vec![gap(), gap(), gap(), text("kWh")],
            vec![number(1, DAY), number(2, 0.5), text("hall"), number(0, 1.0)],
            vec![gap(), number(2, 0.0), gap(), number(0, 2.0)],
            vec![gap(), number(2, 0.5), text("attic"), number(0, 3.0)],
            vec![gap(), number(2, 0.0), gap(), number(0, 4.0)],
            vec![],
            vec![number(1, DAY), number(2, 0.5), gap(), number(0, 5.0)],
        ])
    };
    let options = CsvOptions {
        tags: Some(vec!["room".to_string()]),
        ..CsvOptions::default()
    };

    let midnight = NOON - 12 * 3_600_000_000_000;
    assert_eq!(
        import(&book, options),
        format!(
            "m,room=hall v=1 {NOON}\nm,room=hall v=2 {midnight}\nm,room=attic v=3 {NOON}\n\
             m,room=attic v=4 {midnight}\nm v=5 {NOON}\n"
        )
    );
}

#[test]
fn merged_text_that_begins_in_a_row_without_data_is_not_repeated_and_gets_a_note() {
    let book = Book {
        merged: vec!["A1:A2", "C1:C3"],
        ..Book::with_rows(&[
            ["Date", "v", "Remarks"].map(text).to_vec(),
            vec!["<c/>".to_string(), number(0, 2026.0)],
            vec![number(1, DAY + 0.5), number(0, 1.0)],
        ])
    };

    assert_eq!(
        import(&book, CsvOptions::default()),
        format!("# 2\nm v=1 {NOON}\n")
    );

    let (_, sheet) = convert(&book.pack(), None).unwrap();
    assert!(
        sheet.notes[0].contains("empty below it (3 cells, such as A2)"),
        "{sheet:?}"
    );
}

/// The questions that an import of a workbook would ask.
fn questions(book: &Book, mut options: CsvOptions, accepted: &[String]) -> String {
    let (csv, sheet) = convert(&book.pack(), None).unwrap();
    options.set_sheet(sheet.shape);
    options.measurement = Some("m".to_string());
    options.tags.get_or_insert_default();

    let plan = CsvPlan::new(&|| Ok(Box::new(csv.as_slice()) as CsvSource<'_>), &options).unwrap();
    sheet
        .doubts
        .iter()
        .filter_map(|doubt| doubt.question(&plan, accepted))
        .collect()
}

fn book_with_formulas(results: [&str; 2]) -> Book {
    let formula = |result: &str| format!("<c{result}</c>");
    let row = |day: f64, result: &str| vec![number(1, day), number(0, 1.0), formula(result)];
    Book::with_rows(&[
        ["time", "a", "b"].map(text).to_vec(),
        row(DAY, results[0]),
        row(DAY + 1.0, results[1]),
        vec![
            text("Total"),
            formula("><f>SUM(B:B)</f>"),
            formula("><f>SUM(C:C)</f><v>0</v>"),
        ],
    ])
}

#[test]
fn column_of_formulas_without_results_or_with_only_zeros_is_a_question_unless_an_option_settles_it()
{
    const ZERO: &str = "><f>A1</f><v>0</v>";
    const TWO: &str = "><f>A1</f><v>2</v>";
    let ignoring = || CsvOptions {
        ignore: vec!["b".to_string()],
        ..CsvOptions::default()
    };

    for (results, message) in [
        ([TWO, "><f>A1</f><v/>"], "no stored result (cell C3)"),
        (
            [ZERO, ZERO],
            "hold 0, and may never have been calculated (2 cells, such as C2)",
        ),
    ] {
        let book = book_with_formulas(results);
        let question = questions(&book, CsvOptions::default(), &[]);
        assert!(
            question.starts_with("column \"b\"") && question.contains(message),
            "{question}"
        );

        assert_eq!(questions(&book, ignoring(), &[]), "");
        assert_eq!(
            questions(&book, CsvOptions::default(), &["b".to_string()]),
            ""
        );
    }

    let typed = CsvOptions {
        types: vec![("b".to_string(), points::FieldType::Float)],
        ..CsvOptions::default()
    };
    assert_eq!(questions(&book_with_formulas([ZERO, ZERO]), typed, &[]), "");
    for results in [
        [ZERO, TWO],
        [TWO, r#" t="str"><f>""</f><v></v>"#],
        [TWO, r#" t="str"><f>""</f><v/>"#],
    ] {
        assert_eq!(
            questions(&book_with_formulas(results), CsvOptions::default(), &[]),
            "",
            "{results:?}"
        );
    }
}

#[test]
fn merged_number_is_a_question_in_a_field_and_a_label_above_its_rows_is_repeated() {
    let gap = || "<c/>".to_string();
    let book = Book {
        merged: vec!["A2:A4", "C3:C4"],
        ..Book::with_rows(&[
            ["room", "time", "bill", "v"].map(text).to_vec(),
            vec![text("hall")],
            vec![gap(), number(1, DAY - 0.5), number(0, 30.5), number(0, 1.0)],
            vec![gap(), number(1, DAY + 0.5), gap(), number(0, 2.0)],
        ])
    };
    let with_tags = |tags: &[&str]| CsvOptions {
        tags: Some(tags.iter().map(ToString::to_string).collect()),
        ..CsvOptions::default()
    };

    let question = questions(&book, with_tags(&["room"]), &[]);

    assert!(
        question.contains("(cell C4)") && question.contains("--accept 'bill'"),
        "{question}"
    );
    assert_eq!(questions(&book, with_tags(&["room", "bill"]), &[]), "");
    let lines = import(&book, with_tags(&["room", "bill"]));
    assert!(
        lines.ends_with(&format!("m,bill=30.5,room=hall v=2 {NOON}\n")),
        "{lines}"
    );
}

#[test]
fn times_of_the_strict_format_are_rounded_and_a_dummy_date_is_dropped() {
    let iso = |text: &str| format!(r#"<c t="d" s="1"><v>{text}</v></c>"#);
    let cells = [
        iso("2026-03-02T15:59:59.99999979045242400"),
        iso("2026-03-02T00:00:00.000"),
        iso("15:59:59.99999979045242400"),
        iso("PT25H29M59.99999979045242400S"),
        iso("2026-03-02T16:00:00+01:00"),
        number(2, 25_569.25),
    ];

    let (csv, sheet) =
        convert(&Book::with_rows(&cells.map(|cell| vec![cell])).pack(), None).unwrap();

    assert_eq!(
        String::from_utf8(csv).unwrap().replace('"', ""),
        "2026-03-02 16:00:00\n2026-03-02\n16:00:00\n25:30:00\n2026-03-02T16:00:00+01:00\n06:00:00\n"
    );
    assert_eq!(sheet.notes, [""; 0]);
}

#[test]
fn serial_date_without_a_format_follows_a_workbook_that_counts_from_1904() {
    let book = Book {
        properties: r#"<workbookPr date1904="1"/>"#.to_string(),
        ..Book::with_rows(&[
            ["time", "v"].map(text).to_vec(),
            vec![number(0, DAY - 1461.5), number(0, 1.0)],
        ])
    };

    assert_eq!(
        import(&book, CsvOptions::default()),
        format!("m v=1 {NOON}\n")
    );
}

#[test]
fn time_of_day_past_midnight_gives_what_it_shows_but_a_duration_or_a_whole_date_keeps_its_value() {
    let cells = [(2, 1.0), (2, 2.25), (3, 1.25), (2, DAY + 0.5), (1, 61.5)];
    let book = Book::with_rows(&cells.map(|(style, serial)| vec![number(style, serial)]));

    let (csv, sheet) = convert(&book.pack(), None).unwrap();

    assert_eq!(
        String::from_utf8(csv).unwrap().replace('"', ""),
        "00:00:00\n06:00:00\n30:00:00\n2026-01-31 12:00:00\n1900-03-01 12:00:00\n"
    );
    assert!(sheet.notes[0].contains("2 cells, such as A1"), "{sheet:?}");
}

#[test]
fn midnight_is_the_start_or_the_end_of_its_date_as_the_rows_beside_it_show_or_else_a_question() {
    let book_with = |rows: &[(f64, f64)]| {
        let rows = rows
            .iter()
            .map(|(day, clock)| vec![number(1, DAY + day), number(2, *clock), number(0, 1.0)]);
        let header = ["Date", "Time", "v"].map(text).to_vec();
        Book::with_rows(&[header].into_iter().chain(rows).collect::<Vec<_>>())
    };
    let midnight = NOON + 12 * 3_600_000_000_000;

    for rows in [
        &[(0.0, 0.5), (0.0, 1.0)][..],
        &[(0.0, 0.5), (1.0, 1.0)],
        &[(1.0, 1.0), (1.0, 1.25)],
        &[(0.0, 1.5), (0.0, 2.0)],
        &[(1.0, 0.5), (1.0, 0.25), (0.0, 1.0)],
    ] {
        let book = book_with(rows);
        let lines = import(&book, CsvOptions::default());
        assert!(
            lines.contains(&format!(" {midnight}\n")),
            "{rows:?}: {lines}"
        );
        assert_eq!(questions(&book, CsvOptions::default(), &[]), "", "{rows:?}");
    }

    let question = questions(
        &book_with(&[(0.0, 1.0), (1.0, 1.0)]),
        CsvOptions::default(),
        &[],
    );
    assert!(
        question.contains("2 cells, such as B2") && question.contains("'24:00"),
        "{question}"
    );

    let newest_first = book_with(&[(1.0, 0.5), (1.0, 1.0), (0.0, 0.5), (0.0, 1.0)]);
    assert_ne!(questions(&newest_first, CsvOptions::default(), &[]), "");
}

#[test]
fn merged_text_is_a_question_only_if_it_becomes_a_number() {
    let book = Book {
        merged: vec!["B2:B3"],
        ..Book::with_rows(&[
            ["time", "bill"].map(text).to_vec(),
            vec![number(1, DAY), text("$30.5")],
            vec![number(1, DAY + 1.0)],
        ])
    };

    for strips_units in [false, true] {
        let options = CsvOptions {
            strips_units,
            ..CsvOptions::default()
        };
        assert_eq!(
            questions(&book, options, &[]).contains("merged"),
            strips_units
        );
    }
}

#[test]
fn sheet_with_formulas_merged_cells_and_clocks_together_is_converted() {
    let book = Book {
        merged: vec!["A1:A2"],
        ..Book::with_rows(&[
            vec![text("hall"), number(2, 0.5), number(0, 6.0)],
            vec![
                r#"<c/><c s="2"><f>B1*2</f><v>1</v></c>"#.to_string(),
                number(0, 7.0),
            ],
        ])
    };

    let (csv, _) = convert(&book.pack(), None).unwrap();

    assert_eq!(
        String::from_utf8(csv).unwrap().replace('"', ""),
        "hall,12:00:00,6\nhall,24:00:00,7\n"
    );
}

#[test]
fn archive_that_understates_a_size_is_refused() {
    let book = Book::with_sheet(format!("<!--{}-->", " ".repeat(1000)).repeat(3000));
    let size = u32::try_from(book.parts()[0].1.len())
        .unwrap()
        .to_le_bytes();
    let mut bytes = book.pack();
    while let Some(offset) = bytes.windows(4).position(|window| window == size) {
        bytes[offset..offset + 4].copy_from_slice(&100_u32.to_le_bytes());
    }

    let error = convert(&bytes, None).unwrap_err();

    assert!(
        matches!(
            error,
            WorkbookError::TooLarge { .. } | WorkbookError::Unreadable(_)
        ),
        "{error}"
    );
}

#[test]
fn archive_with_too_many_parts_or_too_long_a_list_of_them_is_refused() {
    for (count, name_bytes, message) in [(5001, 4, "5000 parts"), (80, 60_000, "cannot be read")] {
        let mut archive = ZipWriter::new(tempfile::tempfile().unwrap());
        let options = SimpleFileOptions::default().compression_method(CompressionMethod::Stored);
        for index in 0..count {
            archive
                .start_file(format!("{index:name_bytes$}"), options)
                .unwrap();
        }

        let checked = package::check(archive.finish().unwrap(), &WorkbookLimits::UPLOAD);

        let error = checked.err().unwrap().to_string();
        assert!(error.contains(message), "{error}");
    }
}

proptest! {
    #[test]
    fn workbook_with_a_changed_part_is_converted_or_refused_without_a_panic(
        part in 0_usize..6,
        start in any::<prop::sample::Index>(),
        length in 0_usize..12,
        inserted in "[-<>/\"=&#0-9a-fE ]{0,6}",
    ) {
        let mut parts = Book::with_rows(&[vec![text("a"), number(1, DAY), number(2, -0.5)]]).parts();
        let xml = &mut parts[part].1;
        let start = start.index(xml.len());
        xml.replace_range(start..xml.len().min(start + length), &inserted);

        if let Ok((csv, _)) = convert(&pack(&parts), None) {
            prop_assert!(csv.ends_with(b"\n"));
        }
    }
}
