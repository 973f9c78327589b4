//! Tests the notes on files that are imported, but probably not as they were meant.

use super::*;

/// The one note that contains `words`.
#[track_caller]
fn note_with(words: &str, text: &str, option_text: &str) -> Option<String> {
    let mut notes = import(text, &options(option_text)).notes;
    notes.retain(|note| note.contains(words));
    assert!(notes.len() <= 1, "{notes:?}");
    notes.pop()
}

fn file_with_values(values: &[&str]) -> String {
    let rows = values
        .iter()
        .zip(1..)
        .map(|(value, day)| format!("2026-01-0{day};{value}\n"));
    format!("date;v\n{}", rows.collect::<String>())
}

#[test]
fn numbers_with_a_sign_are_named_with_an_example_and_become_text_only_on_request() {
    for value in [
        "$188.04",
        "-$1,188.04",
        "($78.00)",
        "41.5%",
        "12,50 €",
        "R$ 12,50",
        "£3",
        "21°",
        "(78.00)",
        "78.00-",
    ] {
        let text = file_with_values(&["n/a", value]);

        let note = assert_rejected(&text, &options("tags"), "with a sign");

        assert!(note.starts_with("column \"v\": "), "{note}");
        assert!(note.contains(&format!("{value:?} (line 3)")), "{note}");
        let lines = import_lines(&text, &options("types v=string"));
        assert!(lines.contains(&format!("v={value:?}")), "{lines}");
    }
}

#[test]
fn other_texts_with_digits_get_no_note_on_signs() {
    for values in [
        &["A1", "B2"][..],
        &["50%", "down by 20%"],
        &["down by 20%", "50%"],
        &["(555) 123-4567"],
        &["2026-01-31"],
        &["$", "%"],
        &["fine", "100%", "all good"],
    ] {
        let text = file_with_values(values);
        assert_eq!(note_with("with a sign", &text, "tags"), None, "{text}");
    }
}

#[test]
fn question_on_signs_names_each_column_once_and_its_options_end_it() {
    let text =
        "date,kind,Open,Close,Volume\n2026-01-01,a,(1.50),(2.50),7\n2026-01-01,b,(3.50),(4.50),8\n";
    let common = "tags; measurement-column kind";

    let note = assert_rejected(text, &options(common), "with a sign");

    assert!(note.starts_with(r#"columns "Open", "Close": "#), "{note}");
    assert!(note.contains("use --accounting"), "{note}");
    assert!(
        note.contains("--types 'Open=string,Close=string'"),
        "{note}"
    );
    for advised in ["accounting", "types Open=string+Close=string"] {
        let followed = format!("{common}; {advised}");
        assert_eq!(note_with("with a sign", text, &followed), None);
    }
}

#[test]
fn preview_suggests_no_numbers_with_a_sign_as_tags() {
    let text = "Date,Symbol,Close,Volume\n2026-01-30,XYZ,$188.04,5\n";

    let table = TablePreview::new(Box::new(text.as_bytes()), &options(""));

    let suggested = table.unwrap().unwrap().suggested;
    assert_eq!(
        (suggested.tags, suggested.undecided),
        (Some(Vec::new()), vec!["Symbol".to_string()])
    );
}

#[test]
fn numbers_with_a_sign_in_the_output_of_a_database_stay_text_with_a_note() {
    let text = "name,tags,time,v\nm,,1769860800,21.5 °C\n";

    assert!(note_with("with a sign", text, "").is_some());
}

/// The lines of a second import, with the `--columns` and `--skip-rows` that the first has advised.
#[track_caller]
fn lines_after_the_advice(text: &str, option_text: &str) -> String {
    let note = note_with("--skip-rows", text, option_text).expect(text);
    let (_, advice) = note.split_once("use --columns '").unwrap();
    let (columns, rows) = advice.split_once("' --skip-rows ").unwrap();

    let columns = columns.replace(',', "+");
    let followed = format!("{option_text}; columns {columns}; skip-rows {rows}");
    import_lines(text, &options(&followed))
}

#[test]
fn advice_on_a_skipped_row_stores_the_fields_under_its_names() {
    let row = "2026-01-31T12:00:00Z,1.5,2.5\n";
    for (rows_above, option_text) in [
        ("Price,a,b\nTicker,XYZ,XYZ\nDate,,\n", ""),
        (",a,b\nTime,°C,°C\n", ""),
        ("Zeitpunkt,a,b\nUhr,°C,°C\n", "time Uhr"),
        ("Report,,\n\nChannel,a,b\nTime,°C,°C\n", ""),
        ("Time,Sensor,Sensor\n,a,b\n", ""),
        ("sep=,\nChannel,a,b\nTime,°C,°C\n", ""),
        ("x,y,z\nChannel,a,b\nTime,°C,°C\n", "skip-rows 1"),
        ("\"two\nlines\",a,b\r\nTime,°C,°C\r\n", ""),
    ] {
        let text = format!("{rows_above}{row}");
        assert_eq!(
            lines_after_the_advice(&text, option_text),
            format!("m a=1.5,b=2.5 {NOON}\n"),
            "{text}"
        );
    }
}

#[test]
fn note_on_a_skipped_row_quotes_it_and_leaves_the_stored_names_alone() {
    let text = "Price,Close,Volume\nTicker,XYZ,XYZ\nDate,,\n2026-01-31T12:00:00Z,1.5,2\n";

    let note = note_with("--skip-rows", text, "").unwrap();

    assert_eq!(
        note,
        "line 1 is skipped, but may have the names of the columns: \"Price,Close,Volume\"; to take them, use \
         --columns 'Date,Close,Volume' --skip-rows 3"
    );
    assert_eq!(
        import_lines(text, &options("")),
        format!("m column_2=1.5,column_3=2 {NOON}\n")
    );
}

#[test]
fn advice_on_a_skipped_row_keeps_the_names_that_other_options_use() {
    let text = "Channel,Place,a,b\nTime,site,°C,°C\n2026-01-31T12:00:00Z,x,1.5,2.5\n";
    assert_eq!(
        lines_after_the_advice(text, "tags site"),
        format!("m,site=x a=1.5,b=2.5 {NOON}\n")
    );
}

#[test]
fn skipped_row_gets_no_note_if_the_names_are_good_or_it_cannot_improve_them() {
    for text in [
        "Channel,x,y\ntime,a,b\n2026-01-31,1,2\n",
        "Report,,\ntime,a,a\n2026-01-31,1,2\n",
        "Report,,\n,time,a\n0,2026-01-31,2\n",
        "Site,North\ntime,a,a\n2026-01-31,1,2\n",
        "Site,North,Pump\ntime,a,\n2026-01-31,1,\n",
        "time,a,a\n2026-01-31,1,2\n",
    ] {
        assert_eq!(note_with("--skip-rows", text, ""), None, "{text}");
    }
}
