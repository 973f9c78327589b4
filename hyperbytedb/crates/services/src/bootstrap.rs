//! The setup of a new server from the environment variables of InfluxDB's container image: a database, users, and the
//! statements of init scripts.
//!
//! The variables have the same meaning as in the image of InfluxDB 1.8 (`init-influxdb.sh` in
//! influxdata/influxdata-docker).

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use auth::Users;
use config::bootstrap::USERS;
use influxql::ast::Statement;
use influxql::{parse_query, quote_ident, quote_string};
use observability::secrets::redact_urls_in;
use query::error::QueryError;
use replication::Cluster;
use storage::{Engine, StorageError};

use crate::statements::QueryService;

/// The directory in which the image looks for init scripts.
const SCRIPTS: &str = "/docker-entrypoint-initdb.d";
/// The delay before a statement is retried while the cluster cannot make changes.
const AGAIN: Duration = Duration::from_secs(1);

/// An error in the variables or scripts of the first start.
#[derive(Debug, thiserror::Error)]
pub enum FirstStartError {
    #[error("{asked_by}: {} cannot be read: {error}", path.display())]
    Unreadable {
        asked_by: String,
        path: PathBuf,
        error: std::io::Error,
    },
    #[error(
        "INFLUXDB_{0} must be set in a cluster, because each node would generate a different password"
    )]
    NoPassword(String),
    /// The statement itself is left out, since it may contain a password.
    #[error("{asked_by}: cannot parse the statement at {place}")]
    Statement { asked_by: String, place: String },
}
type Result<T> = std::result::Result<T, FirstStartError>;

/// The statements to run on a new server.
#[derive(Debug, Default, PartialEq)]
pub struct FirstStart {
    statements: Vec<Statement>,
}

/// The origin of some statements (a variable or a script), and their text.
type Text = (String, String);

/// Generates a password for a variable that is not set, and reports it.
fn make_password(variable: &str) -> Result<String> {
    let password = uuid::Uuid::new_v4().simple().to_string();
    tracing::warn!("INFLUXDB_{variable}:{password}");
    Ok(password)
}

impl FirstStart {
    /// Reads the environment of this process. As in InfluxDB's image, users are created only if authentication is on.
    ///
    /// # Errors
    /// When a file cannot be read, a statement cannot be parsed, or a cluster lacks a password.
    pub fn of_environment(with_users: bool, in_cluster: bool) -> Result<Self> {
        let value = |name: &str| {
            let value = std::env::var(format!("INFLUXDB_{name}")).ok();
            value.filter(|value| !value.is_empty())
        };
        let make = |variable: &str| match in_cluster {
            true => Err(FirstStartError::NoPassword(variable.to_string())),
            false => make_password(variable),
        };
        let mut texts = statements(&value, with_users, &make)?;
        texts.extend(scripts(Path::new(SCRIPTS))?);
        let mut first = Self::default();
        for (asked_by, text) in texts {
            let query = parse_query(&text).map_err(|error| FirstStartError::Statement {
                asked_by,
                place: error
                    .position()
                    .map_or_else(|| "its end".to_string(), |place| place.to_string()),
            })?;
            first.statements.extend(query.statements);
        }
        Ok(first)
    }

    /// Runs the statements, once in the life of a server. In a cluster every node runs them in the background; objects
    /// that exist already count as created. Until then only an existing admin can create another one.
    ///
    /// # Errors
    /// When the engine cannot record that the first start is complete.
    pub async fn run(
        self,
        engine: &Arc<Engine>,
        (query, users): (QueryService, Arc<Users>),
        cluster: Option<Arc<Cluster>>,
    ) -> std::result::Result<(), StorageError> {
        let Some(cluster) = cluster.filter(|_| !self.statements.is_empty()) else {
            self.run_all(&query, false).await;
            return engine.end_first_start();
        };
        users.expect_admin(true);
        tokio::spawn(async move {
            while cluster.catch_up().await.is_err() {
                tokio::time::sleep(AGAIN).await;
            }
            // By now, a node that joined an existing cluster no longer counts as new.
            let done = match cluster.engine.is_new() {
                Ok(true) => {
                    self.run_all(&query, true).await;
                    cluster.engine.end_first_start()
                }
                other => other.map(|_| ()),
            };
            if let Err(error) = done {
                tracing::error!(%error, "cannot record the first start; the next start will repeat it");
            }
            users.expect_admin(false);
        });
        Ok(())
    }

    async fn run_all(self, query: &QueryService, in_cluster: bool) {
        for statement in self.statements {
            let text = redact_urls_in(&statement.to_string());
            loop {
                let statement = statement.clone();
                let done = query.blocking(move |service| service.run_alone(&statement));
                match done.await {
                    Ok(()) => tracing::info!("first start: {text}"),
                    Err(QueryError::Unavailable(_)) if in_cluster => {
                        tokio::time::sleep(AGAIN).await;
                        continue;
                    }
                    Err(error) => tracing::error!(%error, "first start: {text}"),
                }
                break;
            }
        }
    }
}

/// The statements that the variables specify.
fn statements(
    value: &dyn Fn(&str) -> Option<String>,
    with_users: bool,
    make_password: &dyn Fn(&str) -> Result<String>,
) -> Result<Vec<Text>> {
    let database = value("DB").map(|name| quote_ident(&name));
    let mut texts = Vec::new();
    let mut ask = |variable: &str, text: String| {
        texts.push((format!("INFLUXDB_{variable}"), text));
    };
    if let Some(database) = &database {
        let policy = value("DB_RETENTION_POLICY").unwrap_or_default();
        ask(
            "DB_RETENTION_POLICY",
            format!("CREATE DATABASE {database} {policy}"),
        );
    }
    let Some(admin) = value("ADMIN_USER").filter(|_| with_users) else {
        return Ok(texts);
    };
    let password = |variable: &str| {
        let given = match (value(variable), value(&format!("{variable}_FILE"))) {
            (Some(given), _) => given,
            (None, Some(path)) => fs::read_to_string(&path).map_err(|error| {
                unreadable(
                    &format!("INFLUXDB_{variable}_FILE"),
                    Path::new(&path),
                    error,
                )
            })?,
            (None, None) => make_password(variable)?,
        };
        Ok(quote_string(given.trim_end_matches(['\r', '\n'])))
    };
    let (admin, secret) = (quote_ident(&admin), password("ADMIN_PASSWORD")?);
    ask(
        "ADMIN_USER",
        format!("CREATE USER {admin} WITH PASSWORD {secret} WITH ALL PRIVILEGES"),
    );
    for (variable, right) in USERS {
        let Some(user) = value(variable).map(|name| quote_ident(&name)) else {
            continue;
        };
        let secret = password(&format!("{variable}_PASSWORD"))?;
        ask(
            variable,
            format!("CREATE USER {user} WITH PASSWORD {secret}"),
        );
        if let Some(database) = &database {
            ask(variable, format!("GRANT {right} ON {database} TO {user}"));
        }
    }
    Ok(texts)
}

fn unreadable(asked_by: &str, path: &Path, error: std::io::Error) -> FirstStartError {
    FirstStartError::Unreadable {
        asked_by: asked_by.to_string(),
        path: path.into(),
        error,
    }
}

/// Reads the init scripts, in the order of their names.
fn scripts(directory: &Path) -> Result<Vec<Text>> {
    let Ok(entries) = fs::read_dir(directory) else {
        return Ok(Vec::new());
    };
    let mut paths: Vec<PathBuf> = entries
        .filter_map(|entry| Some(entry.ok()?.path()))
        .collect();
    paths.sort();
    let mut texts = Vec::new();
    for path in paths {
        let name = path.display().to_string();
        if path.extension().is_none_or(|ending| ending != "iql") {
            tracing::warn!("{name}: only files that end with .iql are run");
            continue;
        }
        let text = fs::read_to_string(&path);
        let text = text.map_err(|error| unreadable("init script", &path, error))?;
        texts.push((name, text));
    }
    Ok(texts)
}

#[cfg(test)]
mod tests {
    use super::*;
    use config::bootstrap::is_for_start;

    fn asked(variables: &[(&str, &str)], with_users: bool) -> Vec<String> {
        let value = |name: &str| {
            let found = variables.iter().find(|(known, _)| *known == name);
            found.map(|(_, value)| (*value).to_string())
        };
        let make = |variable: &str| Ok(format!("made for {variable}"));
        let texts = statements(&value, with_users, &make).unwrap();
        texts.into_iter().map(|(_, text)| text).collect()
    }

    #[test]
    fn variables_ask_for_a_database_and_users_as_they_do_of_influxdb() {
        assert!(asked(&[], true).is_empty());
        let database = [("DB", "my-db"), ("ADMIN_USER", "root")];
        assert_eq!(asked(&database, false), ["CREATE DATABASE \"my-db\" "]);
        let all = [
            ("DB", "d"),
            ("DB_RETENTION_POLICY", "WITH DURATION 7d"),
            ("ADMIN_USER", "root"),
            ("ADMIN_PASSWORD", "it's"),
            ("USER", "u"),
            ("READ_USER", "r"),
            ("READ_USER_PASSWORD", "p"),
        ];
        let statements = asked(&all, true);
        assert_eq!(
            statements,
            [
                "CREATE DATABASE d WITH DURATION 7d",
                "CREATE USER root WITH PASSWORD 'it\\'s' WITH ALL PRIVILEGES",
                "CREATE USER u WITH PASSWORD 'made for USER_PASSWORD'",
                "GRANT ALL ON d TO u",
                "CREATE USER r WITH PASSWORD 'p'",
                "GRANT READ ON d TO r",
            ]
        );
        for statement in statements {
            parse_query(&statement).unwrap();
        }
    }

    #[test]
    fn passwords_and_statements_may_be_in_files() {
        let directory = tempfile::tempdir().unwrap();
        let secret = directory.path().join("secret");
        fs::write(&secret, "from a file\n").unwrap();
        let secret = secret.display().to_string();
        let user = [
            ("ADMIN_USER", "root"),
            ("ADMIN_PASSWORD_FILE", secret.as_str()),
        ];
        assert!(asked(&user, true)[0].contains("'from a file'"));
        for (name, text) in [("2.iql", "second"), ("1.iql", "first"), ("3.sh", "no")] {
            fs::write(directory.path().join(name), text).unwrap();
        }
        let texts = scripts(directory.path()).unwrap();
        let texts: Vec<String> = texts.into_iter().map(|(_, text)| text).collect();
        assert_eq!(texts, ["first", "second"]);
    }

    #[test]
    fn a_password_that_is_not_there_is_none_that_is_made() {
        let value = |name: &str| match name {
            "ADMIN_USER" => Some("root".to_string()),
            "ADMIN_PASSWORD_FILE" => Some("/no/such/secret".to_string()),
            _ => None,
        };
        let make = |variable: &str| Err(FirstStartError::NoPassword(variable.into()));
        let refused = statements(&value, true, &make).unwrap_err().to_string();
        assert!(refused.contains("/no/such/secret"), "{refused}");
    }

    #[test]
    fn variables_of_the_start_are_none_of_the_configuration() {
        for name in ["DB", "USER", "READ_USER_PASSWORD_FILE", "ADMIN_PASSWORD"] {
            assert!(is_for_start(name), "{name}");
        }
        for name in ["HTTP_AUTH_ENABLED", "DATA_DIR"] {
            assert!(!is_for_start(name), "{name}");
        }
    }
}
