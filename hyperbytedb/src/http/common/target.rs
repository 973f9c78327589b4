//! The target of a request: a database and one of its policies.

use auth::{Identity, may_write};
use services::write::WriteError;
use storage::Engine;

use super::error::HttpError;
use super::request::RequestParameters;

/// A database and, if the request names one, a policy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestTarget {
    pub database: String,
    pub policy: Option<String>,
}

impl RequestTarget {
    /// Parses the parameters `db` and `rp` of InfluxDB 1.x.
    ///
    /// # Errors
    /// When `db` is missing.
    pub fn from_db_params(parameters: &RequestParameters) -> Result<Self, HttpError> {
        let database = parameters.get("db").ok_or(WriteError::DatabaseRequired)?;
        Ok(Self {
            database: database.to_string(),
            policy: parameters.get("rp").map(str::to_string),
        })
    }

    /// Parses the parameter `bucket` of InfluxDB 2.x: `database` or `database/policy`.
    ///
    /// # Errors
    /// When it contains no database.
    pub fn from_bucket_param(parameters: &RequestParameters) -> Result<Self, HttpError> {
        Self::from_bucket_name(parameters.get("bucket").unwrap_or_default())
    }

    /// Like [`RequestTarget::from_bucket_param`], but takes the name itself.
    ///
    /// # Errors
    /// Like [`RequestTarget::from_bucket_param`].
    pub fn from_bucket_name(bucket: &str) -> Result<Self, HttpError> {
        let (database, policy) = match bucket.split_once('/') {
            Some(("", _)) => {
                return Err(HttpError::Bucket(format!(
                    "bucket name {bucket:?} is in db/rp form but has an empty database"
                )));
            }
            Some((database, policy)) => (database, policy),
            None if bucket.is_empty() => {
                return Err(HttpError::Bucket(format!(
                    "bucket name {bucket:?} is missing a slash; not in \"database/retention-policy\" format"
                )));
            }
            None => (bucket, ""),
        };
        Ok(Self {
            database: database.to_string(),
            policy: (!policy.is_empty()).then(|| policy.to_string()),
        })
    }

    /// Checks that the user may write to the target. If the target uses the old name of a renamed database, the result
    /// uses the current name.
    ///
    /// # Errors
    /// When the user lacks the privilege, or the database does not exist.
    pub fn authorize_write(self, identity: &Identity, engine: &Engine) -> Result<Self, HttpError> {
        match engine.write_target(&self.database) {
            Ok(database) if identity.can_write(&database) => Ok(Self { database, ..self }),
            lookup => {
                // Check the privilege before reporting a failed lookup, so that unprivileged users cannot find out
                // whether a database exists. For an old name, the check passes only if the request began before the
                // rename.
                may_write(identity, &self.database)?;
                lookup.map_err(WriteError::Storage)?;
                Ok(self)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_name_is_parsed_into_a_database_and_an_optional_policy() {
        let parse = |name: &str| {
            RequestTarget::from_bucket_name(name).map(|target| (target.database, target.policy))
        };
        let pair = |database: &str, policy: Option<&str>| {
            (database.to_string(), policy.map(str::to_string))
        };
        assert_eq!(parse("db").unwrap(), pair("db", None));
        assert_eq!(parse("db/").unwrap(), pair("db", None));
        assert_eq!(parse("db/week").unwrap(), pair("db", Some("week")));
        assert_eq!(parse("db/a/b").unwrap(), pair("db", Some("a/b")));
        assert!(
            parse("")
                .unwrap_err()
                .to_string()
                .contains("missing a slash")
        );
        assert!(
            parse("/rp")
                .unwrap_err()
                .to_string()
                .contains("empty database")
        );
    }
}
