//! Quoting for the commands that messages advise. Operators paste these into a shell, and anybody who may write chooses
//! the names in them.

use std::borrow::Cow;

use shlex::Quoter;

/// Quotes a word, if necessary. Of `--option=value`, only the value is quoted, which is easier to read.
#[must_use]
pub fn shell_quote(word: &str) -> String {
    match word.split_once('=') {
        Some((option, value)) if option.starts_with("--") => {
            format!("{}={}", quote(option), quote(value))
        }
        _ => quote(word).into_owned(),
    }
}

fn quote(text: &str) -> Cow<'_, str> {
    Quoter::new()
        .allow_nul(true)
        .quote(text)
        .expect("only a zero byte can be refused, and that is allowed")
}

/// A long option with its value.
#[must_use]
pub fn shell_flag(flag: &str, value: &str) -> String {
    // As a word of its own, such a value would be taken for another option.
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    format!("--{flag}{separator}{}", quote(value))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn shell_reads_each_quoted_word_back_even_an_empty_one() {
        let words = [
            "",
            "a b",
            "it's $(x) `y`",
            "/^a\\.b/",
            "\"ä\"!\n",
            "~",
            "--a=~ b=c",
        ];
        let script = format!("printf '%s|' {}", words.map(shell_quote).join(" "));

        let output = Command::new("sh").args(["-c", &script]).output().unwrap();

        let printed = String::from_utf8(output.stdout).unwrap();
        assert_eq!(printed, words.join("|") + "|");
    }

    #[test]
    fn option_with_a_plain_value_is_not_quoted() {
        assert_eq!(shell_quote("--db=d:old"), "--db=d:old");
    }

    #[test]
    fn value_that_begins_with_a_dash_is_joined_to_its_flag() {
        assert_eq!(shell_flag("db", "-a"), "--db=-a");
        assert_eq!(shell_flag("db", "a-b"), "--db a-b");
        assert_eq!(shell_flag("db", ""), "--db ''");
    }
}
