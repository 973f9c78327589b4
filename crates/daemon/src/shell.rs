//! Quoting for the commands that messages advise.

/// Quotes a word, if necessary, so that a printed command can be pasted into a shell.
#[must_use]
pub fn shell_quote(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/._-=:,".contains(c);
    if word.chars().all(is_plain) {
        return word.to_string();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}
