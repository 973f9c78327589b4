//! The parameter `params`: values for the placeholders (`$name`) of a query.

use influxql::{ParamValue, Params};
use serde_json::Value;

use crate::http::common::error::HttpError;

/// The maximum nesting depth of arrays and objects.
const MAX_DEPTH: usize = 100;

/// Parses a JSON object that maps each name to a plain value or to a `{"type": value}` object. A number is an integer
/// unless it has a decimal point. Text after the object is ignored.
///
/// # Errors
/// When the text is invalid. The message is that of Go's JSON decoder, as in InfluxDB.
pub fn parse_bound_params(text: &str) -> Result<Params, HttpError> {
    let invalid =
        |error: String| HttpError::Parameter(format!("error parsing query parameters: {error}"));
    let mut scanner = JsonScanner {
        rest: text,
        numbers: Vec::new(),
        depth: 0,
    };
    scanner.scan_value().map_err(invalid)?;
    let json_text = &text[..text.len() - scanner.rest.len()];
    // Check the numbers first. serde_json also rejects a number that overflows a float, but with a different message.
    for number in &scanner.numbers {
        check_number(number)
            .map_err(|error| HttpError::Parameter(format!("error parsing json value: {error}")))?;
    }
    let value: Value =
        serde_json::from_str(json_text).map_err(|error| invalid(error.to_string()))?;
    let kind = match &value {
        Value::Null => return Ok(Params::new()),
        Value::Object(_) => None,
        Value::Array(_) => Some("array"),
        Value::String(_) => Some("string"),
        Value::Number(_) => Some("number"),
        Value::Bool(_) => Some("bool"),
    };
    if let Some(kind) = kind {
        return Err(invalid(format!(
            "json: cannot unmarshal {kind} into Go value of type map[string]interface {{}}"
        )));
    }
    let Value::Object(object) = value else {
        return Ok(Params::new());
    };
    Ok(object
        .into_iter()
        .map(|(name, value)| (name, to_param_value(&value)))
        .collect())
}

fn check_number(text: &str) -> Result<(), String> {
    if text.contains('.') {
        return match text.parse::<f64>() {
            Ok(value) if value.is_finite() => Ok(()),
            _ => Err(format!(
                "strconv.ParseFloat: parsing \"{text}\": value out of range"
            )),
        };
    }
    let digits = text.strip_prefix('-').unwrap_or(text);
    if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(format!(
            "strconv.ParseInt: parsing \"{text}\": invalid syntax"
        ));
    }
    match text.parse::<i64>() {
        Ok(_) => Ok(()),
        Err(_) => Err(format!(
            "strconv.ParseInt: parsing \"{text}\": value out of range"
        )),
    }
}

fn to_param_value(value: &Value) -> ParamValue {
    match value {
        Value::Bool(flag) => ParamValue::Boolean(*flag),
        Value::String(text) => ParamValue::String(text.clone()),
        Value::Number(number) => match (number.as_i64(), number.as_u64(), number.as_f64()) {
            (Some(integer), _, _) => ParamValue::Integer(integer),
            (None, Some(unsigned), _) => ParamValue::Unsigned(unsigned),
            (None, None, float) => ParamValue::Float(float.unwrap_or(f64::NAN)),
        },
        Value::Object(object) => match object.iter().next() {
            Some((kind, value)) if object.len() == 1 => {
                ParamValue::from_kind(kind, to_param_value(value))
            }
            _ => ParamValue::Invalid(
                "bound object parameter value must have exactly one entry".into(),
            ),
        },
        Value::Null => ParamValue::Invalid("unable to bind parameter with type <nil>".into()),
        Value::Array(_) => {
            ParamValue::Invalid("unable to bind parameter with type []interface {}".into())
        }
    }
}

/// Scans a JSON text for its first syntax error, reported with Go's message. Also collects the numbers that are values
/// of the outermost object.
struct JsonScanner<'a> {
    rest: &'a str,
    numbers: Vec<&'a str>,
    depth: usize,
}

impl<'a> JsonScanner<'a> {
    /// The next character that is not whitespace.
    fn peek(&mut self) -> Result<char, String> {
        self.rest = self.rest.trim_start_matches([' ', '\t', '\r', '\n']);
        self.current_char()
    }

    fn current_char(&self) -> Result<char, String> {
        self.rest
            .chars()
            .next()
            .ok_or_else(|| "unexpected EOF".to_string())
    }

    fn skip(&mut self, character: char) {
        self.rest = &self.rest[character.len_utf8()..];
    }

    fn scan_value(&mut self) -> Result<(), String> {
        let character = self.peek()?;
        match character {
            '{' => self.scan_nested(Self::scan_object),
            '[' => self.scan_nested(Self::scan_array),
            '"' => self.scan_string(),
            '-' | '0'..='9' => self.scan_number(),
            't' => self.scan_literal("true"),
            'f' => self.scan_literal("false"),
            'n' => self.scan_literal("null"),
            other => Err(invalid_character(other, "looking for beginning of value")),
        }
    }

    fn scan_nested(
        &mut self,
        scan_inner: fn(&mut Self) -> Result<(), String>,
    ) -> Result<(), String> {
        if self.depth >= MAX_DEPTH {
            return Err("exceeded max depth".to_string());
        }
        self.depth += 1;
        self.rest = &self.rest[1..];
        scan_inner(self)?;
        self.depth -= 1;
        Ok(())
    }

    fn scan_object(&mut self) -> Result<(), String> {
        if self.peek()? == '}' {
            self.skip('}');
            return Ok(());
        }
        loop {
            match self.peek()? {
                '"' => self.scan_string()?,
                other => {
                    return Err(invalid_character(
                        other,
                        "looking for beginning of object key string",
                    ));
                }
            }
            match self.peek()? {
                ':' => self.skip(':'),
                other => return Err(invalid_character(other, "after object key")),
            }
            self.peek()?;
            let start = self.rest;
            self.scan_value()?;
            let text = &start[..start.len() - self.rest.len()];
            if self.depth == 1 && text.starts_with(|c: char| c == '-' || c.is_ascii_digit()) {
                self.numbers.push(text);
            }
            match self.peek()? {
                ',' => self.skip(','),
                '}' => {
                    self.skip('}');
                    return Ok(());
                }
                other => return Err(invalid_character(other, "after object key:value pair")),
            }
        }
    }

    fn scan_array(&mut self) -> Result<(), String> {
        if self.peek()? == ']' {
            self.skip(']');
            return Ok(());
        }
        loop {
            self.scan_value()?;
            match self.peek()? {
                ',' => self.skip(','),
                ']' => {
                    self.skip(']');
                    return Ok(());
                }
                other => return Err(invalid_character(other, "after array element")),
            }
        }
    }

    fn scan_string(&mut self) -> Result<(), String> {
        self.skip('"');
        loop {
            let character = self.current_char()?;
            self.skip(character);
            match character {
                '"' => return Ok(()),
                '\\' => {
                    let escape = self.current_char()?;
                    self.skip(escape);
                    match escape {
                        '"' | '\\' | '/' | 'b' | 'f' | 'n' | 'r' | 't' => {}
                        'u' => {
                            for _ in 0..4 {
                                let digit = self.current_char()?;
                                self.skip(digit);
                                if !digit.is_ascii_hexdigit() {
                                    return Err(invalid_character(
                                        digit,
                                        "in \\u hexadecimal character escape",
                                    ));
                                }
                            }
                        }
                        other => return Err(invalid_character(other, "in string escape code")),
                    }
                }
                control if control < ' ' => {
                    return Err(invalid_character(control, "in string literal"));
                }
                _ => {}
            }
        }
    }

    fn scan_number(&mut self) -> Result<(), String> {
        if self.rest.starts_with('-') {
            self.skip('-');
        }
        match self.current_char()? {
            '0' => self.skip('0'),
            '1'..='9' => self.skip_digits(),
            other => return Err(invalid_character(other, "in numeric literal")),
        }
        if self.rest.starts_with('.') {
            self.skip('.');
            self.require_digits("after decimal point in numeric literal")?;
        }
        if self.rest.starts_with(['e', 'E']) {
            self.skip('e');
            if self.rest.starts_with(['+', '-']) {
                self.skip('+');
            }
            self.require_digits("in exponent of numeric literal")?;
        }
        Ok(())
    }

    fn require_digits(&mut self, context: &str) -> Result<(), String> {
        match self.current_char()? {
            '0'..='9' => self.skip_digits(),
            other => return Err(invalid_character(other, context)),
        }
        Ok(())
    }

    fn skip_digits(&mut self) {
        self.rest = self.rest.trim_start_matches(|c: char| c.is_ascii_digit());
    }

    fn scan_literal(&mut self, word: &str) -> Result<(), String> {
        for expected in word.chars() {
            let character = self.current_char()?;
            if character != expected {
                let context = format!("in literal {word} (expecting '{expected}')");
                return Err(invalid_character(character, &context));
            }
            self.skip(character);
        }
        Ok(())
    }
}

fn invalid_character(character: char, context: &str) -> String {
    let quoted = match character {
        '\'' => "'\\''".to_string(),
        '"' => "'\"'".to_string(),
        '\n' => "'\\n'".to_string(),
        '\t' => "'\\t'".to_string(),
        '\r' => "'\\r'".to_string(),
        '\\' => "'\\\\'".to_string(),
        control if control < ' ' => format!("'\\x{:02x}'", u32::from(control)),
        other => format!("'{other}'"),
    };
    format!("invalid character {quoted} {context}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected messages are those of InfluxDB 1.6.7.
    #[test]
    fn syntax_errors_match_go_messages() {
        let cases = [
            ("{", "unexpected EOF"),
            (r#"{"a" 1}"#, "invalid character '1' after object key"),
            (
                r#"{"a":1 "b"}"#,
                "invalid character '\"' after object key:value pair",
            ),
            (
                r#"{"a":[1 2]}"#,
                "invalid character '2' after array element",
            ),
            (
                r#"{"a":tru}"#,
                "invalid character '}' in literal true (expecting 'e')",
            ),
            (r#"{"a":-}"#, "invalid character '}' in numeric literal"),
            (
                r#"{"a":01}"#,
                "invalid character '1' after object key:value pair",
            ),
            (
                r#"{"a":"\q"}"#,
                "invalid character 'q' in string escape code",
            ),
            (
                r#"{"a":1,}"#,
                "invalid character '}' looking for beginning of object key string",
            ),
            (
                r#"{"a":}"#,
                "invalid character '}' looking for beginning of value",
            ),
            (
                "{'a':1}",
                "invalid character '\\'' looking for beginning of object key string",
            ),
            (
                "[1]",
                "json: cannot unmarshal array into Go value of type map[string]interface {}",
            ),
        ];
        for (text, expected) in cases {
            let error = parse_bound_params(text).unwrap_err().to_string();
            assert_eq!(
                error,
                format!("error parsing query parameters: {expected}"),
                "{text}"
            );
        }
    }

    #[test]
    fn invalid_or_overflowing_numbers_are_rejected() {
        let error = |text: &str| parse_bound_params(text).unwrap_err().to_string();
        assert_eq!(
            error(r#"{"v":99999999999999999999}"#),
            "error parsing json value: strconv.ParseInt: parsing \"99999999999999999999\": value out of range"
        );
        assert_eq!(
            error(r#"{"v":1e3}"#),
            "error parsing json value: strconv.ParseInt: parsing \"1e3\": invalid syntax"
        );
        assert_eq!(
            error(r#"{"v":1.5e999}"#),
            "error parsing json value: strconv.ParseFloat: parsing \"1.5e999\": value out of range"
        );
    }

    #[test]
    fn undecodable_value_beside_valid_number_is_rejected() {
        for text in [
            r#"{"a":1,"b":{"float":1e999}}"#,
            r#"{"a":1,"b":[1e999]}"#,
            r#"{"a":1,"b":"\ud800"}"#,
        ] {
            let error = parse_bound_params(text).unwrap_err().to_string();
            assert!(
                error.starts_with("error parsing query parameters: "),
                "{error}"
            );
        }
    }

    #[test]
    fn values_keep_their_types() {
        let params =
            parse_bound_params(r#" {"i":-3,"f":1.5,"s":"x","b":true,"d":{"duration":"5m"}} x"#);
        let params = params.unwrap();
        assert_eq!(params["i"], ParamValue::Integer(-3));
        assert_eq!(params["f"], ParamValue::Float(1.5));
        assert_eq!(params["d"], ParamValue::Duration(300_000_000_000));
        assert!(parse_bound_params("null").unwrap().is_empty());
    }

    #[test]
    fn excessive_nesting_is_rejected() {
        let deep = format!("{{\"a\":{}", "[".repeat(100_000));
        assert!(parse_bound_params(&deep).is_err());
    }
}
