//! Parses the paths of the catalog.

use hyper::HeaderMap;
use percent_encoding::percent_decode_str;

use crate::http::common::error::HttpError;

/// Joins the levels of a namespace. Ours have one level, but clients split names at their dots.
const LEVEL_SEPARATOR: char = '\x1f';
const CLIENT_VERSION: &str = "x-client-version";
/// How Iceberg's Java library, and thus Trino and Spark, begins its [`CLIENT_VERSION`].
const JAVA_CLIENT: &[u8] = b"Apache Iceberg";

/// What a path refers to, with decoded names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Resource {
    Config,
    Namespaces,
    Namespace(String),
    Tables(String),
    Table { namespace: String, table: String },
    Views(String),
    View(String),
}

impl Resource {
    /// Parses the path below `/iceberg/v1/`. Java encodes a space as `+`, whereas other clients may mean a plus sign.
    /// For those, the reading with spaces is returned as an alternative, to be used if the first does not exist.
    pub fn parse(path: &str, headers: &HeaderMap) -> Result<(Self, Option<Self>), HttpError> {
        let client = headers.get(CLIENT_VERSION);
        let with_spaces = Self::parse_literal(&path.replace('+', "%20"))?;
        if !path.contains('+')
            || client.is_some_and(|name| name.as_bytes().starts_with(JAVA_CLIENT))
        {
            return Ok((with_spaces, None));
        }
        Ok((Self::parse_literal(path)?, Some(with_spaces)))
    }

    fn parse_literal(path: &str) -> Result<Self, HttpError> {
        let segments: Vec<_> = path.split('/').collect();
        let (namespace, rest) = match segments.as_slice() {
            ["config"] => return Ok(Self::Config),
            ["namespaces"] => return Ok(Self::Namespaces),
            // ClickHouse does not encode the slash in `db/policy`.
            ["namespaces", database, policy, rest @ ..]
                if !matches!(*policy, "tables" | "views") || rest.len() > 1 =>
            {
                (decode(&format!("{database}/{policy}"))?, rest)
            }
            ["namespaces", namespace, rest @ ..] => (decode(namespace)?, rest),
            _ => return Err(HttpError::NotFound),
        };
        let namespace = namespace.replace(LEVEL_SEPARATOR, ".");
        Ok(match rest {
            [] => Self::Namespace(namespace),
            ["tables"] => Self::Tables(namespace),
            ["tables", table] => Self::Table {
                namespace,
                table: decode(table)?,
            },
            ["views"] => Self::Views(namespace),
            ["views", view] => Self::View(decode(view)?),
            _ => return Err(HttpError::NotFound),
        })
    }
}

fn decode(segment: &str) -> Result<String, HttpError> {
    let name = percent_decode_str(segment).decode_utf8();
    name.map(String::from)
        .map_err(|_| HttpError::Parameter("a name in the path is not valid UTF-8".to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(namespace: &str, table: &str) -> Resource {
        let (namespace, table) = (namespace.to_string(), table.to_string());
        Resource::Table { namespace, table }
    }

    #[test]
    fn segments_are_decoded_after_the_path_is_split() {
        for (path, expected) in [
            ("db%2Fweek/tables/a%2Fb%252F", table("db/week", "a/b%2F")),
            ("db/week/tables/m", table("db/week", "m")),
            ("a%1Fb/tables/m%1F", table("a.b", "m\x1f")),
            ("tables/tables/tables", table("tables", "tables")),
            ("db/tables/tables/m", table("db/tables", "m")),
            ("db/week/tables", Resource::Tables("db/week".to_string())),
        ] {
            let parsed = Resource::parse(&format!("namespaces/{path}"), &HeaderMap::new());
            assert_eq!(parsed.unwrap(), (expected, None), "{path}");
        }
    }

    #[test]
    fn plus_is_always_a_space_for_java_only() {
        let path = "namespaces/db/tables/a+b%2Bc";
        let mut headers = HeaderMap::new();
        assert_eq!(
            Resource::parse(path, &headers).unwrap(),
            (table("db", "a+b+c"), Some(table("db", "a b+c")))
        );
        headers.insert(CLIENT_VERSION, "Apache Iceberg 1.4.2".parse().unwrap());
        assert_eq!(
            Resource::parse(path, &headers).unwrap(),
            (table("db", "a b+c"), None)
        );
    }
}
