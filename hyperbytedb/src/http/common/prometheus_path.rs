//! The paths below `/prometheus/`, which name a database and perhaps a retention policy before their route.

use percent_encoding::percent_decode_str;

pub const BASE_PATH: &str = "/prometheus/";
const API: &str = "api/v1/";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PrometheusPath<'a> {
    database: &'a str,
    policy: Option<&'a str>,
    /// What follows `/api/v1/`.
    pub route: &'a str,
}

fn decode(segment: &str) -> String {
    percent_decode_str(segment).decode_utf8_lossy().into_owned()
}

impl<'a> PrometheusPath<'a> {
    #[must_use]
    pub fn parse(path: &'a str) -> Option<Self> {
        let (database, rest) = path.strip_prefix(BASE_PATH)?.split_once('/')?;
        let (policy, route) = match rest.strip_prefix(API) {
            Some(route) => (None, route),
            None => {
                let (policy, rest) = rest.split_once('/')?;
                // A client that adds a slash to a base with a final one leaves an empty segment.
                (
                    Some(policy).filter(|name| !name.is_empty()),
                    rest.strip_prefix(API)?,
                )
            }
        };

        (!database.is_empty()).then_some(Self {
            database,
            policy,
            route,
        })
    }

    #[must_use]
    pub fn database(self) -> String {
        decode(self.database)
    }

    #[must_use]
    pub fn policy(self) -> Option<String> {
        self.policy.map(decode)
    }

    /// The name in `label/NAME/values`.
    #[must_use]
    pub fn label(self) -> Option<String> {
        let name = self.route.strip_prefix("label/")?.strip_suffix("/values")?;
        (!name.is_empty() && !name.contains('/')).then(|| decode(name))
    }

    /// Returns true if this is the route that has the path `template` in the table of routes.
    #[must_use]
    pub fn matches(self, template: &str) -> bool {
        PrometheusPath::parse(template).is_some_and(|other| {
            other.route == self.route || other.label().is_some() && self.label().is_some()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_names_its_database_and_policy_even_if_they_look_like_the_route() {
        for (path, database, policy) in [
            ("/prometheus/d/api/v1/query", "d", None),
            ("/prometheus/d//api/v1/query", "d", None),
            (
                "/prometheus/my%20home/one%20week/api/v1/query",
                "my home",
                Some("one week"),
            ),
            ("/prometheus/api/v1/api/v1/query", "api", Some("v1")),
            ("/prometheus/d/api/api/v1/query", "d", Some("api")),
        ] {
            let parsed = PrometheusPath::parse(path).unwrap();
            assert_eq!(parsed.database(), database);
            assert_eq!(parsed.policy().as_deref(), policy);
            assert_eq!(parsed.route, "query");
        }

        for path in [
            "/prometheus/api/v1/query",
            "/prometheus/d/query",
            "/prometheus/a/b/c/api/v1/query",
        ] {
            assert_eq!(PrometheusPath::parse(path), None, "{path}");
        }
    }
}
