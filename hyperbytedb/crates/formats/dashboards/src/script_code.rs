//! Tells the code of a Flux script from its comments, texts and patterns. It needs no script that this node can parse.

/// Stands for each byte that is no code.
pub(crate) const BLANK: u8 = 0;

#[derive(Clone, Copy, PartialEq)]
enum Place {
    Code,
    Comment,
    Text,
    /// The code in a text's `${…}`.
    Interpolation,
    Pattern,
}

/// Returns a script of the same length in bytes. The character that opens a text counts as code.
pub(crate) fn blank_all_but_code(script: &str) -> String {
    let mut code = String::with_capacity(script.len());
    let mut place = Place::Code;
    let mut is_escaped = false;

    for (index, character) in script.char_indices() {
        if matches!(place, Place::Code | Place::Interpolation) {
            code.push(character);
        } else {
            code.extend(std::iter::repeat_n(char::from(BLANK), character.len_utf8()));
        }

        let (before, rest) = script.split_at(index);
        place = match (place, character) {
            _ if is_escaped => place,
            (Place::Code, '/') if rest.starts_with("//") => Place::Comment,
            (Place::Code, '/') if before.trim_end().ends_with(['~', ':']) => Place::Pattern,
            (Place::Code, '"') | (Place::Interpolation, '}') => Place::Text,
            (Place::Text, '$') if rest.starts_with("${") => Place::Interpolation,
            (Place::Text, '"') | (Place::Comment, '\n') | (Place::Pattern, '/') => Place::Code,
            _ => place,
        };
        is_escaped =
            !is_escaped && character == '\\' && matches!(place, Place::Text | Place::Pattern);
    }
    code
}
