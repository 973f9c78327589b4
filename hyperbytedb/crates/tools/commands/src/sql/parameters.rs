//! The values of `--param`, and how they are sent.

use sql_syntax::{Token, tokenize};

use super::UsageError;

/// The node does not unescape values of these types. It takes an identifier as it is, and the others are literals
/// whose strings have their own quotes and escapes.
const VERBATIM_TYPES: [&str; 4] = ["Array", "Identifier", "Map", "Tuple"];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Parameter {
    name: String,
    value: String,
}

impl Parameter {
    pub(super) fn parse(argument: &str) -> Result<Self, String> {
        match argument.split_once('=') {
            Some((name, value)) if !name.is_empty() => Ok(Self {
                name: name.to_string(),
                value: value.to_string(),
            }),
            _ => Err("expected NAME=VALUE".to_string()),
        }
    }

    /// The first word of the type in this parameter's placeholder, if the statement has one.
    fn type_in<'a>(&self, tokens: &[Token<'a>]) -> Option<&'a str> {
        tokens.windows(4).find_map(|window| match window {
            [brace, name, colon, type_name]
                if brace.is_symbol('{') && name.text == self.name && colon.is_symbol(':') =>
            {
                Some(type_name.text)
            }
            _ => None,
        })
    }
}

/// Rejects parameters that can have no effect. `statement` is given if it is the only one.
pub(super) fn check(parameters: &[Parameter], statement: Option<&str>) -> Result<(), UsageError> {
    let tokens: Vec<Token<'_>> = tokenize(statement.unwrap_or_default()).collect();
    for (index, parameter) in parameters.iter().enumerate() {
        let name = &parameter.name;
        if parameters[..index].iter().any(|other| other.name == *name) {
            return Err(UsageError::DuplicateParameter(name.clone()));
        }
        if statement.is_some() && parameter.type_in(&tokens).is_none() {
            return Err(UsageError::UnusedParameter(name.clone()));
        }
    }
    Ok(())
}

/// The names and values to send for the parameters that `statement` uses.
pub(super) fn form_fields(parameters: &[Parameter], statement: &str) -> Vec<(String, String)> {
    let tokens: Vec<Token<'_>> = tokenize(statement).collect();
    let field = |parameter: &Parameter| {
        let type_name = parameter.type_in(&tokens)?;
        let value = if VERBATIM_TYPES.contains(&type_name) {
            parameter.value.clone()
        } else {
            escape(&parameter.value)
        };
        Some((format!("param_{}", parameter.name), value))
    };
    parameters.iter().filter_map(field).collect()
}

/// Converts plain text to ClickHouse's escaped format.
fn escape(text: &str) -> String {
    text.replace('\\', "\\\\")
        .replace('\t', "\\t")
        .replace('\n', "\\n")
        .replace('\r', "\\r")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_all(arguments: &[&str]) -> Vec<Parameter> {
        let parsed = arguments.iter().map(|text| Parameter::parse(text).unwrap());
        parsed.collect()
    }

    #[test]
    fn text_is_escaped_but_array_literal_is_not() {
        let parameters = parse_all(&["s=a=\\\t\n", r"list=['it\'s']", "quoted=1"]);
        let statement = "SELECT {s:Nullable(String)}, { list : Array(String) }, '{quoted:Int8}'";
        let expected = [("param_s", r"a=\\\t\n"), ("param_list", r"['it\'s']")];
        assert_eq!(
            form_fields(&parameters, statement),
            expected.map(|(name, value)| (name.to_string(), value.to_string()))
        );
    }

    #[test]
    fn malformed_repeated_and_unused_parameters_are_rejected() {
        assert!(Parameter::parse("a").is_err() && Parameter::parse("=1").is_err());
        assert_eq!(
            check(&parse_all(&["a=1", "a=2"]), None),
            Err(UsageError::DuplicateParameter("a".to_string()))
        );
        let parameters = parse_all(&["a=1", "b="]);
        assert_eq!(
            check(&parameters, Some("SELECT {a:Int8}")),
            Err(UsageError::UnusedParameter("b".to_string()))
        );
        assert_eq!(check(&parameters, None), Ok(()));
    }
}
