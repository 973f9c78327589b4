//! The target of a request: a database and one of its policies.

use api_v2::{ApiError, ErrorCode};
use auth::{Forbidden, Identity, may_write};
use services::write::{WriteError, warn_if_forwarded};
use storage::{Action, Bucket, Engine, OldNamePolicy, ResourceId, StorageError};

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

    /// Parses the name of a bucket: `database` or `database/policy`.
    ///
    /// # Errors
    /// When it contains no database.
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
        let now_ns = engine.now_ns();
        let lookup = engine.with_schema(|schema| {
            let database = schema.write_target(&self.database, now_ns)?;
            let is_writable = |bucket: Bucket<'_>| identity.can_use_bucket(Action::Write, &bucket);
            let is_allowed = identity.can_write(&database.name)
                || database
                    .bucket(self.policy.as_deref())
                    .is_some_and(is_writable);
            if is_allowed {
                warn_if_forwarded(&self.database, database);
            }
            Ok::<_, StorageError>(is_allowed.then(|| database.name.clone()))
        });
        if let Ok(Some(database)) = lookup {
            return Ok(Self { database, ..self });
        }
        // Check the privilege before reporting a failed lookup, so that unprivileged users cannot find out whether a
        // database exists. For an old name, the check passes only if the request began before the rename.
        may_write(identity, &self.database)?;
        lookup.map_err(WriteError::Storage)?;
        Ok(self)
    }

    /// Returns the bucket to which a mapping leads these names, or `None` if no mapping uses the database name or the
    /// names lead nowhere.
    ///
    /// # Errors
    /// When the user lacks the right on that bucket.
    pub fn resolve_mapping(
        &self,
        action: Action,
        identity: &Identity,
        engine: &Engine,
    ) -> Result<Option<Self>, HttpError> {
        engine.with_schema(|schema| {
            let bucket = schema.mappings_for_database(&self.database).next();
            match bucket.and_then(|_| schema.resolve_names(&self.database, self.policy.as_deref()))
            {
                Some(bucket) if !identity.can_use_bucket(action, &bucket) => {
                    Err(Forbidden::points(identity, action, &self.database).into())
                }
                bucket => Ok(bucket.map(Self::from)),
            }
        })
    }

    /// The bucket with this id, if there is one and it may be written.
    pub fn writable_by_id(text: &str, identity: &Identity, engine: &Engine) -> Option<Self> {
        let id = ResourceId::parse(text)?;
        engine.with_schema(|schema| {
            let bucket = schema.bucket_by_id(id)?;
            identity
                .can_use_bucket(Action::Write, &bucket)
                .then(|| Self::from(bucket))
        })
    }

    /// Resolves the parameter `bucket` of a client of InfluxDB 2.x, which is an id or a name, and checks that the client
    /// may write to it. `refusal` is InfluxDB's message if not.
    ///
    /// # Errors
    /// When there is no such bucket, or the right is missing. As in InfluxDB a token learns which, but a user does not.
    pub fn writable_bucket(
        text: &str,
        identity: &Identity,
        refusal: &str,
        old_names: OldNamePolicy,
        engine: &Engine,
    ) -> Result<Self, HttpError> {
        let now_ns = engine.now_ns();
        let (database, policy) = text.split_once('/').unwrap_or((text, ""));
        engine.with_schema(|schema| {
            let forwarded = || {
                if old_names != OldNamePolicy::Forward {
                    return None;
                }
                let target = schema.write_target(database, now_ns).ok()?;
                target.bucket(Some(policy))
            };
            let named = schema.bucket(text);
            let is_forwarded = named.is_none();
            match named.or_else(forwarded) {
                Some(bucket) if identity.can_use_bucket(Action::Write, &bucket) => {
                    if is_forwarded {
                        warn_if_forwarded(database, bucket.database);
                    }
                    Ok(Self::from(bucket))
                }
                None if identity.token_id().is_some() || identity.can_write(database) => Err(
                    ApiError::new(ErrorCode::NotFound, format!("bucket {text:?} not found")).into(),
                ),
                _ => Err(ApiError::new(ErrorCode::Forbidden, refusal).into()),
            }
        })
    }
}

impl From<Bucket<'_>> for RequestTarget {
    fn from(bucket: Bucket<'_>) -> Self {
        Self {
            database: bucket.database.name.clone(),
            policy: Some(bucket.policy.name.clone()),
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
