//! The text that replaces a match, in which `$1` and `$name` stand for groups.

/// A part of the text that replaces a match.
#[derive(Debug, Clone, Copy)]
pub enum TemplatePart<'a> {
    Text(&'a str),
    Group(usize),
}

impl<'a> TemplatePart<'a> {
    /// `group` returns what the group with a number has matched.
    pub fn text(self, group: impl Fn(usize) -> Option<&'a str>) -> &'a str {
        match self {
            Self::Text(text) => text,
            Self::Group(number) => group(number).unwrap_or_default(),
        }
    }
}

/// Parses the replacement text by Go's rules. A name is as long as possible, so `$1x` is the group `1x`. An unknown
/// group is empty, and `$$` is a dollar sign.
pub fn parse_template<'a>(
    mut template: &'a str,
    group_number: impl Fn(&str) -> Option<usize>,
) -> Vec<TemplatePart<'a>> {
    let mut parts = Vec::new();
    while let Some((before, after)) = template.split_once('$') {
        parts.push(TemplatePart::Text(before));

        let braced = after.strip_prefix('{');
        let start = braced.unwrap_or(after);
        let (name, rest) = start.split_at(
            start
                .find(|c: char| !c.is_alphanumeric() && c != '_')
                .unwrap_or(start.len()),
        );
        let rest = if braced.is_some() {
            rest.strip_prefix('}')
        } else {
            Some(rest)
        };

        if let Some(rest) = rest
            && !name.is_empty()
        {
            let number = if name == "0" || !name.starts_with('0') {
                name.parse().ok()
            } else {
                None
            };
            parts.extend(
                number
                    .or_else(|| group_number(name))
                    .map(TemplatePart::Group),
            );
            template = rest;
        } else {
            parts.push(TemplatePart::Text("$"));
            template = after.strip_prefix('$').unwrap_or(after);
        }
    }

    parts.push(TemplatePart::Text(template));
    parts
}
