//! Adapts messages about CSV to `influx write`, which lacks most options of `hyperbytedb import`.

use file_formats::CsvError;

/// The options that both commands have.
const SHARED_OPTIONS: [&str; 2] = ["--encoding", "--precision"];
const ANNOTATION_ADVICE: &str = "describe the columns with annotations, in the file or in --header";

/// The message of an error, with advice that `influx write` can follow.
pub fn describe_for_bucket(error: &CsvError) -> String {
    match error {
        CsvError::NoTimeColumn { columns } => format!(
            "the rows need exactly one time column, and the columns are: {columns}; give it the data type dateTime, or \
             add one with --header '#constant dateTime:RFC3339,TIME'"
        ),
        CsvError::NoMeasurement => {
            "the rows have no measurement; give a column the data type measurement, or add \
                                    --header '#constant measurement,NAME'"
                .to_string()
        }
        CsvError::DataAboveHeader { line } => format!(
            "the rows above the header in line {line} look like data; write them from a separate file, or skip them \
             with --skipHeader"
        ),
        other => without_import_options(&other.to_string()),
    }
}

/// Ends a message before its first clause that names an option which only `hyperbytedb import` has.
pub fn without_import_options(message: &str) -> String {
    match find_foreign_advice(message) {
        Some(start) => format!("{}; {ANNOTATION_ADVICE}", &message[..start]),
        None => message.to_string(),
    }
}

/// The offset of the punctuation before that clause. Text in double quotes is the user's, and is passed over.
fn find_foreign_advice(message: &str) -> Option<usize> {
    let mut clause_start = None;
    let mut is_quoted = false;
    let mut characters = message.char_indices();
    while let Some((index, character)) = characters.next() {
        let rest = &message[index..];
        match character {
            '"' => is_quoted = !is_quoted,
            '\\' if is_quoted => {
                characters.next();
            }
            _ if is_quoted => {}
            ';' | '.' if rest[1..].starts_with(' ') => clause_start = Some(index),
            ' ' if clause_start.is_some() && is_foreign_option(&rest[1..]) => return clause_start,
            _ => {}
        }
    }
    None
}

fn is_foreign_option(text: &str) -> bool {
    text.starts_with("--") && !SHARED_OPTIONS.iter().any(|name| text.starts_with(name))
}

#[cfg(test)]
mod tests {
    use file_formats::RowError;
    use file_formats::csv::ExampleCell;

    use super::*;

    fn cell(value: &str) -> ExampleCell {
        ExampleCell {
            line: 2,
            value: value.to_string(),
        }
    }

    #[test]
    fn advice_on_options_of_import_is_replaced_and_quoted_cells_are_kept() {
        let error = CsvError::TagOrField {
            column: "a\"; --b".to_string(),
            cell: cell("x. --y"),
        };
        let problem = r#"column "a\"; --b" has text, such as "x. --y" (line 2)"#;
        assert_eq!(
            describe_for_bucket(&error),
            format!("{problem}; {ANNOTATION_ADVICE}")
        );

        let error = RowError::TooManyCells {
            cells: 3,
            columns: 2,
        };
        assert_eq!(
            without_import_options(&error.to_string()),
            format!("the row has 3 cells, but the header names 2 columns; {ANNOTATION_ADVICE}")
        );
    }

    #[test]
    fn advice_on_shared_options_is_kept() {
        let error = CsvError::AmbiguousTime {
            column: "t".to_string(),
            cell: cell("1"),
            choices: "--precision s or --precision ns".to_string(),
        };
        assert_eq!(describe_for_bucket(&error), error.to_string());
    }
}
