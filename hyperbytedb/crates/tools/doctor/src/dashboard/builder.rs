//! Converts the model of Grafana's query editor to InfluxQL, exactly as Grafana does.

use serde_json::Value;

use super::{array_member, string_member};

/// Builds the statement for one entry in a panel's `targets`.
#[must_use]
pub fn build_query(target: &Value) -> Option<String> {
    let columns: Vec<String> = array_member(target, "select")
        .iter()
        .filter_map(|parts| {
            let parts = parts.as_array()?;
            Some(
                parts
                    .iter()
                    .fold(String::new(), |inner, part| render_part(part, &inner)),
            )
        })
        .filter(|column| !column.is_empty())
        .collect();
    let columns = if columns.is_empty() {
        // The defaults of the editor.
        "mean(\"value\")".to_string()
    } else {
        columns.join(", ")
    };
    let mut query = format!("SELECT {columns} FROM {} WHERE ", render_source(target)?);

    let conditions: Vec<String> = array_member(target, "tags")
        .iter()
        .enumerate()
        .map(|(index, tag)| render_condition(index, tag))
        .collect();
    if !conditions.is_empty() {
        query.push_str(&format!("({}) AND ", conditions.join(" ")));
    }
    query.push_str("$timeFilter");

    for (index, part) in array_member(target, "groupBy").iter().enumerate() {
        query.push_str(match (index, part["type"].as_str()) {
            (0, _) => " GROUP BY ",
            (_, Some("fill")) => " ",
            _ => ", ",
        });
        query.push_str(&render_part(part, ""));
    }

    if target["orderByTime"] == "DESC" {
        query.push_str(" ORDER BY time DESC");
    }
    for (key, keyword) in [("limit", "LIMIT"), ("slimit", "SLIMIT")] {
        let number = string_member(target, key);
        if !number.is_empty() {
            query.push_str(&format!(" {keyword} {number}"));
        }
    }
    let zone = string_member(target, "tz");
    if !zone.is_empty() {
        query.push_str(&format!(" tz('{zone}')"));
    }
    Some(query)
}

fn render_source(target: &Value) -> Option<String> {
    let name = string_member(target, "measurement");
    let is_regex = name.len() > 1 && name.starts_with('/') && name.ends_with('/');
    let name = match is_regex {
        true => name,
        false if name.is_empty() => return None,
        false => format!("\"{name}\""),
    };
    Some(match string_member(target, "policy").as_str() {
        "" | "default" => name,
        policy => format!("\"{policy}\".{name}"),
    })
}

/// Renders one part of a column, wrapped around the output of the preceding parts.
fn render_part(part: &Value, inner: &str) -> String {
    let parameters: Vec<String> = array_member(part, "params")
        .iter()
        .map(|parameter| match parameter {
            Value::String(text) => text.clone(),
            other => other.to_string(),
        })
        .collect();
    let first = parameters.first().map_or("", String::as_str);
    match part["type"].as_str().unwrap_or_default() {
        "field" | "tag" => quote_name(first),
        "math" => format!("{inner} {first}"),
        "alias" => format!("{inner} AS \"{first}\""),
        function => {
            let resolve_auto = |text: String| match (function, text.as_str()) {
                ("time", "auto") => "$__interval".to_string(),
                _ => text,
            };
            let inner = Some(inner.to_string()).filter(|inner| !inner.is_empty());
            let arguments: Vec<String> = inner
                .into_iter()
                .chain(parameters.into_iter().map(resolve_auto))
                .collect();
            format!("{function}({})", arguments.join(", "))
        }
    }
}

/// Quotes a name, leaving any cast outside the quotes.
fn quote_name(text: &str) -> String {
    let casts = ["::tag", "::field"];
    let cast = casts
        .into_iter()
        .find_map(|cast| Some((text.strip_suffix(cast)?, cast)));
    match (text, cast) {
        ("*", _) => "*".to_string(),
        (_, Some((identifier, cast))) => format!("\"{identifier}\"{cast}"),
        _ => format!("\"{text}\""),
    }
}

/// Renders a tag condition, prefixed with `AND` or `OR` unless it is the first.
pub fn render_condition(index: usize, tag: &Value) -> String {
    let value = string_member(tag, "value");
    let is_regex = value.len() > 1 && value.starts_with('/') && value.ends_with('/');
    let operator = match string_member(tag, "operator").as_str() {
        "" if is_regex => "=~".to_string(),
        "" => "=".to_string(),
        "Is" => "=".to_string(),
        "Is Not" => "!=".to_string(),
        explicit => explicit.to_string(),
    };
    let value = match operator.as_str() {
        "=~" | "!~" | "<" | ">" | "<=" | ">=" => value,
        _ => format!("'{}'", value.replace('\\', "\\\\").replace('\'', "\\'")),
    };
    let conjunction = match (index, string_member(tag, "condition").as_str()) {
        (0, _) => String::new(),
        (_, "") => "AND ".to_string(),
        (_, keyword) => format!("{keyword} "),
    };
    format!(
        "{conjunction}{} {operator} {value}",
        quote_name(&string_member(tag, "key"))
    )
}
