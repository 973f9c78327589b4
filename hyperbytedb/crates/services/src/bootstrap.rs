//! The setup of a new server from the environment variables of InfluxDB's container image: a database, users, and the
//! statements of init scripts.
//!
//! The variables have the same meaning as in the image of InfluxDB 1.8 (`init-influxdb.sh` in
//! influxdata/influxdata-docker).

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use auth::Authenticator;
use config::bootstrap::USERS;
use influxql::ast::Statement;
use influxql::{parse_query, quote_ident, quote_string};
use observability::secrets::redact_urls_in;
use query::error::QueryError;
use replication::Cluster;
use storage::{Engine, StorageError};

use crate::statements::QueryService;

/// The directory in which the image looks for init scripts.
const SCRIPTS_DIRECTORY: &str = "/docker-entrypoint-initdb.d";
/// The delay before a statement is retried while the cluster cannot make changes.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// An error in the variables or scripts of the first start.
#[derive(Debug, thiserror::Error)]
pub enum FirstStartError {
    #[error("{origin}: {} cannot be read: {error}", path.display())]
    Unreadable {
        origin: String,
        path: PathBuf,
        error: std::io::Error,
    },
    #[error(
        "INFLUXDB_{0} must be set in a cluster, because each node would generate a different password"
    )]
    NoPassword(String),
    /// The statement itself is left out, since it may contain a password.
    #[error("{origin}: cannot parse the statement at {position}")]
    Statement { origin: String, position: String },
}
type Result<T> = std::result::Result<T, FirstStartError>;

/// The statements to run on a new server.
#[derive(Debug, Default, PartialEq)]
pub struct FirstStart {
    statements: Vec<Statement>,
}

/// The origin of some statements (a variable or a script), and their text.
type StatementSource = (String, String);

/// Generates a password for a variable that is not set, and logs it.
fn generate_password(variable: &str) -> Result<String> {
    let password = uuid::Uuid::new_v4().simple().to_string();
    tracing::warn!("INFLUXDB_{variable}:{password}");
    Ok(password)
}

impl FirstStart {
    /// Reads the environment of this process. As in InfluxDB's image, users are created only if authentication is on.
    ///
    /// # Errors
    /// When a file cannot be read, a statement cannot be parsed, or a cluster lacks a password.
    pub fn from_environment(with_users: bool, in_cluster: bool) -> Result<Self> {
        let get_variable = |name: &str| {
            let value = std::env::var(format!("INFLUXDB_{name}")).ok();
            value.filter(|value| !value.is_empty())
        };
        let missing_password = |variable: &str| {
            if in_cluster {
                Err(FirstStartError::NoPassword(variable.to_string()))
            } else {
                generate_password(variable)
            }
        };
        let mut sources = statements_from_variables(&get_variable, with_users, &missing_password)?;
        sources.extend(read_scripts(Path::new(SCRIPTS_DIRECTORY))?);
        let mut first_start = Self::default();
        for (origin, text) in sources {
            let query = parse_query(&text).map_err(|error| FirstStartError::Statement {
                origin,
                position: error
                    .position()
                    .map_or_else(|| "its end".to_string(), |position| position.to_string()),
            })?;
            first_start.statements.extend(query.statements);
        }
        Ok(first_start)
    }

    /// Runs the statements, but only on a server's first start. In a cluster, every node runs them in the background,
    /// and it is not an error if an object already exists. Until the statements have finished, only an existing admin
    /// can create another admin.
    ///
    /// # Errors
    /// When the engine cannot record that the first start is complete.
    pub async fn run(
        self,
        engine: &Arc<Engine>,
        (service, authenticator): (QueryService, Arc<Authenticator>),
        cluster: Option<Arc<Cluster>>,
    ) -> std::result::Result<(), StorageError> {
        let Some(cluster) = cluster.filter(|_| !self.statements.is_empty()) else {
            self.run_all(&service, false).await;
            return engine.finish_first_start();
        };
        authenticator.expect_admin(true);
        tokio::spawn(async move {
            while cluster.catch_up().await.is_err() {
                tokio::time::sleep(RETRY_DELAY).await;
            }
            // By now, a node that joined an existing cluster no longer counts as new.
            let result = match cluster.engine.is_new() {
                Ok(true) => {
                    self.run_all(&service, true).await;
                    cluster.engine.finish_first_start()
                }
                other => other.map(|_| ()),
            };
            if let Err(error) = result {
                tracing::error!(%error, "cannot record the first start; the next start will repeat it");
            }
            authenticator.expect_admin(false);
        });
        Ok(())
    }

    async fn run_all(self, service: &QueryService, in_cluster: bool) {
        for statement in self.statements {
            let text = redact_urls_in(&statement.to_string());
            loop {
                let statement = statement.clone();
                let result = service.run_blocking(move |service| service.run_internal(&statement));
                match result.await {
                    Ok(()) => tracing::info!("first start: {text}"),
                    Err(QueryError::Unavailable(_)) if in_cluster => {
                        tokio::time::sleep(RETRY_DELAY).await;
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
fn statements_from_variables(
    get_variable: &dyn Fn(&str) -> Option<String>,
    with_users: bool,
    missing_password: &dyn Fn(&str) -> Result<String>,
) -> Result<Vec<StatementSource>> {
    let database = get_variable("DB").map(|name| quote_ident(&name));
    let mut sources = Vec::new();
    let mut push = |variable: &str, text: String| {
        sources.push((format!("INFLUXDB_{variable}"), text));
    };
    if let Some(database) = &database {
        let policy = get_variable("DB_RETENTION_POLICY").unwrap_or_default();
        push(
            "DB_RETENTION_POLICY",
            format!("CREATE DATABASE {database} {policy}"),
        );
    }
    let Some(admin) = get_variable("ADMIN_USER").filter(|_| with_users) else {
        return Ok(sources);
    };
    let password = |variable: &str| {
        let plaintext = match (
            get_variable(variable),
            get_variable(&format!("{variable}_FILE")),
        ) {
            (Some(plaintext), _) => plaintext,
            (None, Some(path)) => fs::read_to_string(&path).map_err(|error| {
                unreadable(
                    &format!("INFLUXDB_{variable}_FILE"),
                    Path::new(&path),
                    error,
                )
            })?,
            (None, None) => missing_password(variable)?,
        };
        Ok(quote_string(plaintext.trim_end_matches(['\r', '\n'])))
    };
    let (admin, secret) = (quote_ident(&admin), password("ADMIN_PASSWORD")?);
    push(
        "ADMIN_USER",
        format!("CREATE USER {admin} WITH PASSWORD {secret} WITH ALL PRIVILEGES"),
    );
    for (variable, privilege) in USERS {
        let Some(user) = get_variable(variable).map(|name| quote_ident(&name)) else {
            continue;
        };
        let secret = password(&format!("{variable}_PASSWORD"))?;
        push(
            variable,
            format!("CREATE USER {user} WITH PASSWORD {secret}"),
        );
        if let Some(database) = &database {
            push(
                variable,
                format!("GRANT {privilege} ON {database} TO {user}"),
            );
        }
    }
    Ok(sources)
}

fn unreadable(origin: &str, path: &Path, error: std::io::Error) -> FirstStartError {
    FirstStartError::Unreadable {
        origin: origin.to_string(),
        path: path.into(),
        error,
    }
}

/// Reads the init scripts, in the order of their names.
fn read_scripts(directory: &Path) -> Result<Vec<StatementSource>> {
    let Ok(entries) = fs::read_dir(directory) else {
        return Ok(Vec::new());
    };
    let mut paths: Vec<PathBuf> = entries
        .filter_map(|entry| Some(entry.ok()?.path()))
        .collect();
    paths.sort();
    let mut sources = Vec::new();
    for path in paths {
        let name = path.display().to_string();
        if path.extension().is_none_or(|extension| extension != "iql") {
            tracing::warn!("{name}: only files that end with .iql are run");
            continue;
        }
        let text = fs::read_to_string(&path);
        let text = text.map_err(|error| unreadable("init script", &path, error))?;
        sources.push((name, text));
    }
    Ok(sources)
}

#[cfg(test)]
mod tests {
    use super::*;
    use config::bootstrap::is_first_start_variable;

    fn statements_for(variables: &[(&str, &str)], with_users: bool) -> Vec<String> {
        let get_variable = |name: &str| {
            let entry = variables.iter().find(|(variable, _)| *variable == name);
            entry.map(|(_, value)| (*value).to_string())
        };
        let missing_password = |variable: &str| Ok(format!("made for {variable}"));
        let sources =
            statements_from_variables(&get_variable, with_users, &missing_password).unwrap();
        sources.into_iter().map(|(_, text)| text).collect()
    }

    #[test]
    fn variables_create_database_and_users_like_influxdb() {
        assert!(statements_for(&[], true).is_empty());
        let variables = [("DB", "my-db"), ("ADMIN_USER", "root")];
        assert_eq!(
            statements_for(&variables, false),
            ["CREATE DATABASE \"my-db\" "]
        );
        let variables = [
            ("DB", "d"),
            ("DB_RETENTION_POLICY", "WITH DURATION 7d"),
            ("ADMIN_USER", "root"),
            ("ADMIN_PASSWORD", "it's"),
            ("USER", "u"),
            ("READ_USER", "r"),
            ("READ_USER_PASSWORD", "p"),
        ];
        let statements = statements_for(&variables, true);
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
    fn passwords_and_scripts_are_read_from_files() {
        let directory = tempfile::tempdir().unwrap();
        let secret = directory.path().join("secret");
        fs::write(&secret, "from a file\n").unwrap();
        let secret = secret.display().to_string();
        let variables = [
            ("ADMIN_USER", "root"),
            ("ADMIN_PASSWORD_FILE", secret.as_str()),
        ];
        assert!(statements_for(&variables, true)[0].contains("'from a file'"));
        for (name, text) in [("2.iql", "second"), ("1.iql", "first"), ("3.sh", "no")] {
            fs::write(directory.path().join(name), text).unwrap();
        }
        let texts = read_scripts(directory.path()).unwrap();
        let texts: Vec<String> = texts.into_iter().map(|(_, text)| text).collect();
        assert_eq!(texts, ["first", "second"]);
    }

    #[test]
    fn missing_password_file_is_rejected() {
        let get_variable = |name: &str| match name {
            "ADMIN_USER" => Some("root".to_string()),
            "ADMIN_PASSWORD_FILE" => Some("/no/such/secret".to_string()),
            _ => None,
        };
        let missing_password = |variable: &str| Err(FirstStartError::NoPassword(variable.into()));
        let message = statements_from_variables(&get_variable, true, &missing_password)
            .unwrap_err()
            .to_string();
        assert!(message.contains("/no/such/secret"), "{message}");
    }

    #[test]
    fn first_start_variables_are_not_config_keys() {
        for name in ["DB", "USER", "READ_USER_PASSWORD_FILE", "ADMIN_PASSWORD"] {
            assert!(is_first_start_variable(name), "{name}");
        }
        for name in ["HTTP_AUTH_ENABLED", "DATA_DIR"] {
            assert!(!is_first_start_variable(name), "{name}");
        }
    }
}
