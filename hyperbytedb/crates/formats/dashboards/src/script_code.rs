//! Tells the code of a Flux script from its comments, texts and patterns. It needs no script that this node can parse.

/// Stands for each byte that is no code.
pub(crate) const BLANK: u8 = 0;

#[derive(Clone, Copy, PartialEq)]
enum Context {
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
    let mut context = Context::Code;
    let mut is_escaped = false;

    for (index, character) in script.char_indices() {
        if matches!(context, Context::Code | Context::Interpolation) {
            code.push(character);
        } else {
            code.extend(std::iter::repeat_n(char::from(BLANK), character.len_utf8()));
        }

        let (before, rest) = script.split_at(index);
        context = match (context, character) {
            _ if is_escaped => context,
            (Context::Code, '/') if rest.starts_with("//") => Context::Comment,
            (Context::Code, '/') if before.trim_end().ends_with(['~', ':']) => Context::Pattern,
            (Context::Code, '"') | (Context::Interpolation, '}') => Context::Text,
            (Context::Text, '$') if rest.starts_with("${") => Context::Interpolation,
            (Context::Text, '"') | (Context::Comment, '\n') | (Context::Pattern, '/') => {
                Context::Code
            }
            _ => context,
        };
        is_escaped =
            !is_escaped && character == '\\' && matches!(context, Context::Text | Context::Pattern);
    }
    code
}
