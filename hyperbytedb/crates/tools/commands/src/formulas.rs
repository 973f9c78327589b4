//! Keeps a spreadsheet from running the text in CSV. Anybody who may write points chooses that text.
//!
//! An apostrophe makes a spreadsheet take a cell for text. Much of Europe splits cells at semicolons, and some imports at
//! tabs. Our quotation marks then protect nothing, so a cell also begins after each of these and after a line break.

const FORMULA_PREFIXES: [char; 4] = ['=', '+', '-', '@'];

/// Protects the text of a cell, which will be quoted if it has a comma.
pub(crate) fn protect_cell(text: &str) -> String {
    protect_parts(text, &[';', '\t', '\r', '\n'])
}

/// Protects a line that is not quoted.
pub(crate) fn protect_line(text: &str) -> String {
    protect_parts(text, &[',', ';', '\t', '\r', '\n'])
}

fn protect_parts(text: &str, separators: &[char]) -> String {
    let mut protected = String::with_capacity(text.len());
    for part in text.split_inclusive(separators) {
        if part
            .trim_start_matches([' ', '"'])
            .starts_with(FORMULA_PREFIXES)
        {
            protected.push('\'');
        }
        protected.push_str(part);
    }

    // A spreadsheet may skip these at the start of a cell.
    if protected.starts_with(['\t', '\r']) {
        protected.insert(0, '\'');
    }
    protected
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formula_gets_an_apostrophe_wherever_a_cell_may_begin() {
        for (text, expected) in [
            ("=1", "'=1"),
            ("done;=1+1;", "done;'=1+1;"),
            ("a\t@b\n-c", "a\t'@b\n'-c"),
            ("a; \"+1\"", "a;' \"+1\""),
            ("\t=1", "'\t'=1"),
            ("a=b;c-d,=e", "a=b;c-d,=e"),
        ] {
            assert_eq!(protect_cell(text), expected);
        }
        assert_eq!(protect_line("# m,+k=a;=1"), "# m,'+k=a;'=1");
    }
}
