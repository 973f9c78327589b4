//! Reads JSON as InfluxDB does, which matches the names of members in any letter case.
//!
//! Memory stays proportional to what is used: unknown members are skipped without being built, and a member whose shape
//! is free is a [`BoundedValue`]. Do not use `#[serde(flatten)]` or `Value` in a body, since they build everything.

mod any_case;
mod bounded;

use serde::de::DeserializeOwned;

use self::any_case::AnyCase;
pub use self::bounded::BoundedValue;

/// Parses the body of a request to a route of InfluxDB 2.x.
///
/// # Errors
/// When it is not JSON of this shape, or has one member twice.
pub fn parse<T: DeserializeOwned>(body: &[u8]) -> serde_json::Result<T> {
    let mut deserializer = serde_json::Deserializer::from_slice(body);
    let value = T::deserialize(AnyCase(&mut deserializer))?;
    deserializer.end()?;
    Ok(value)
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;
    use serde_json::json;

    use super::*;

    #[derive(Debug, Default, PartialEq, Deserialize)]
    struct Body {
        #[serde(rename = "orgID")]
        org_id: Option<String>,
        parts: Option<Vec<Body>>,
    }

    #[test]
    fn members_match_in_any_case_at_any_depth() {
        let body = br#"{"other": [{"orgID": 1}], "PARTS": [{"OrgId": "A", "parts": null}]}"#;
        let part = Body {
            org_id: Some("A".into()),
            parts: None,
        };
        assert_eq!(parse::<Body>(body).unwrap().parts, Some(vec![part]));
    }

    #[test]
    fn ambiguous_body_is_refused() {
        for body in [r#"{"orgID": "a", "orgid": "b"}"#, r#"["a", null]"#, "{} {}"] {
            assert!(parse::<Body>(body.as_bytes()).is_err(), "{body}");
        }
    }

    #[test]
    fn free_value_is_kept_exactly_unless_it_exceeds_its_memory() {
        let value = json!({"A": [1, -2, 0.5, "é\n", true, null, {}]});
        let text = value.to_string();
        assert_eq!(parse::<BoundedValue<4>>(text.as_bytes()).unwrap().0, value);
        for part in [json!(0), json!([]), json!({"a": 0})] {
            let text = json!(vec![part; 100]).to_string();
            let error = parse::<BoundedValue<4>>(text.as_bytes()).unwrap_err();
            assert!(error.to_string().contains("4 KiB"), "{error}");
        }
    }
}
