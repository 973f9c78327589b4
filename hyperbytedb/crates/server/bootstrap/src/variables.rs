//! Turns the variables of InfluxDB's image into statements that create a database and users.

use std::fs;
use std::path::Path;

use config::bootstrap::USERS;
use influxql::ast::Statement;
use influxql::{parse_query, quote_ident, quote_string};

use super::{FirstStartError, Result};

/// The variable that some statements come from, and their text.
type StatementSource = (String, String);

/// The environment variables that give scripts the passwords in effect, including generated ones and those from files.
#[derive(Default)]
pub(super) struct Credentials(Vec<(String, String)>);

impl Credentials {
    pub fn variables(&self) -> impl Iterator<Item = (&str, &str)> {
        let variables = self.0.iter();
        variables.map(|(name, value)| (name.as_str(), value.as_str()))
    }

    pub fn add(&mut self, variable: &str, value: &str) {
        self.0.push((variable.to_string(), value.to_string()));
    }
}

/// The statements and credentials that the variables specify. Variable names exclude the prefix `INFLUXDB_`.
pub(super) fn read(
    get_variable: &dyn Fn(&str) -> Option<String>,
    with_users: bool,
    missing_password: &dyn Fn(&str) -> Result<String>,
) -> Result<(Vec<StatementSource>, Credentials)> {
    let database = get_variable("DB").map(|text| quote_ident(&database_name(&text)));
    let mut sources = Vec::new();
    let mut credentials = Credentials::default();
    let mut push = |variable: &str, text: String| {
        sources.push((format!("INFLUXDB_{variable}"), text));
    };

    if let Some(database) = &database {
        let policy = get_variable("DB_RETENTION_POLICY").unwrap_or_default();
        let variable = if policy.is_empty() {
            "DB"
        } else {
            "DB_RETENTION_POLICY"
        };
        push(variable, format!("CREATE DATABASE {database} {policy}"));
    }

    if !with_users {
        return Ok((sources, credentials));
    }
    let Some(admin) = get_variable("ADMIN_USER") else {
        return Ok((sources, credentials));
    };

    let password = read_password("ADMIN_PASSWORD", get_variable, missing_password)?;
    credentials.add("INFLUXDB_ADMIN_PASSWORD", &password);
    // The `influx` program logs in with these two.
    credentials.add("INFLUX_USERNAME", &admin);
    credentials.add("INFLUX_PASSWORD", &password);

    let admin = quote_ident(&admin);
    let secret = quote_string(&password);
    push(
        "ADMIN_USER",
        format!("CREATE USER {admin} WITH PASSWORD {secret} WITH ALL PRIVILEGES"),
    );

    for (variable, privilege) in USERS {
        let Some(user) = get_variable(variable).map(|name| quote_ident(&name)) else {
            continue;
        };
        let password = read_password(
            &format!("{variable}_PASSWORD"),
            get_variable,
            missing_password,
        )?;
        credentials.add(&format!("INFLUXDB_{variable}_PASSWORD"), &password);

        let secret = quote_string(&password);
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
    Ok((sources, credentials))
}

/// The name in `INFLUXDB_DB`. Compose keeps the quotes of `- INFLUXDB_DB="home"`, and InfluxDB's image pastes the text
/// into a statement, where they quote the name.
fn database_name(text: &str) -> String {
    if text.starts_with('"')
        && let Ok(query) = parse_query(&format!("DROP DATABASE {text}"))
        && let [Statement::DropDatabase { name }] = query.statements.as_slice()
    {
        return name.clone();
    }
    let unquoted = text
        .strip_prefix('\'')
        .and_then(|rest| rest.strip_suffix('\''));
    unquoted.unwrap_or(text).to_string()
}

/// Warnings about user variables that do not take effect. [`read`] treats them as InfluxDB's image does.
pub(super) fn warnings(
    get_variable: &dyn Fn(&str) -> Option<String>,
    with_users: bool,
) -> Vec<String> {
    let (variables, names): (Vec<String>, Vec<String>) = USERS
        .iter()
        .filter_map(|(variable, _)| Some((format!("INFLUXDB_{variable}"), get_variable(variable)?)))
        .unzip();
    if variables.is_empty() {
        return Vec::new();
    }
    let all = variables.join(", ");
    if !with_users {
        return vec![format!(
            "{all}: no user is created, because authentication is off"
        )];
    }
    if get_variable("ADMIN_USER").is_none() {
        return vec![format!(
            "{all}: no user is created, because INFLUXDB_ADMIN_USER is not set. Until an admin exists, anybody can \
             create the first one"
        )];
    }
    let repeated = names.iter().enumerate().filter_map(|(index, name)| {
        let earlier = names[..index].iter().position(|other| other == name)?;
        let earlier = &variables[earlier];
let later = &variables[index];
        Some(format!(
            "{earlier} and {later} name the same user, so the privilege of {later} replaces the other. For a user who \
             reads and writes, set only INFLUXDB_USER"
        ))
    });
    repeated.collect()
}

/// The password in a variable, or in the file that the variable with the suffix `_FILE` names.
pub(super) fn read_password(
    variable: &str,
    get_variable: &dyn Fn(&str) -> Option<String>,
    missing_password: &dyn Fn(&str) -> Result<String>,
) -> Result<String> {
    let file_variable = format!("{variable}_FILE");
    let password = match (get_variable(variable), get_variable(&file_variable)) {
        (Some(password), _) => password,
        (None, Some(path)) => read_secret(&format!("INFLUXDB_{file_variable}"), &path)?,
        (None, None) => missing_password(variable)?,
    };
    Ok(password.trim_end_matches(['\r', '\n']).to_string())
}

/// The content of the file that the variable `origin` names, without its last line break.
pub(super) fn read_secret(origin: &str, path: &str) -> Result<String> {
    let text =
        fs::read_to_string(path).map_err(FirstStartError::unreadable(origin, Path::new(path)))?;
    Ok(text.trim_end_matches(['\r', '\n']).to_string())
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
        let (sources, _) = read(&get_variable, with_users, &missing_password).unwrap();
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
            influxql::parse_query(&statement).unwrap();
        }
    }

    #[test]
    fn quotes_around_the_database_are_not_part_of_its_name() {
        for (text, name) in [
            (r#""home""#, "home"),
            ("'my home'", "my home"),
            (r#""a\"b""#, r#"a"b"#),
            (r#""a"b""#, r#""a"b""#),
            (r#""a"; DROP USER b"#, r#""a"; DROP USER b"#),
        ] {
            let expected = format!("CREATE DATABASE {} ", quote_ident(name));
            assert_eq!(statements_for(&[("DB", text)], false), [expected]);
        }
    }

    #[test]
    fn password_is_read_from_file() {
        let directory = tempfile::tempdir().unwrap();
        let secret = directory.path().join("secret");
        fs::write(&secret, "from a file\n").unwrap();
        let secret = secret.display().to_string();
        let variables = [
            ("ADMIN_USER", "root"),
            ("ADMIN_PASSWORD_FILE", secret.as_str()),
        ];
        assert!(statements_for(&variables, true)[0].contains("'from a file'"));
    }

    #[test]
    fn missing_password_file_is_rejected() {
        let get_variable = |name: &str| match name {
            "ADMIN_USER" => Some("root".to_string()),
            "ADMIN_PASSWORD_FILE" => Some("/no/such/secret".to_string()),
            _ => None,
        };
        let missing_password = |variable: &str| Err(FirstStartError::NoPassword(variable.into()));
        let message = read(&get_variable, true, &missing_password)
            .err()
            .unwrap()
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
