//! `import --db`: redirects the contents of an export to a database other than the one that the file names.

use influxql::ast::Statement;
use influxql::parse_query;

/// The reason why `--db` or `--rp` cannot be applied to a part of a file.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum RedirectError {
    #[error(
        "the file contains the databases {0:?} and {1:?}, and --db would merge them: omit --db, or export one \
         database at a time"
    )]
    SeveralDatabases(String, String),
    #[error(
        "the file contains the retention policies {0:?} and {1:?}, and --rp would merge them: omit --rp, or export \
         one policy at a time. The points of the first policy are written"
    )]
    SeveralPolicies(String, String),
    #[error("{0}: not run, because --db cannot be applied to it; run it with `hyperbytedb query`")]
    UnsupportedStatement(String),
}

/// Replaces the database that a file names with another one.
pub struct DatabaseRedirect<'a> {
    pub target: &'a str,
    /// The database that the file has named so far.
    pub source: &'a mut Option<String>,
}

impl DatabaseRedirect<'_> {
    /// Maps a database name in the file to the target database.
    pub fn map_database(&mut self, name: &str) -> Result<String, RedirectError> {
        let source = self.source.get_or_insert_with(|| name.to_string());
        if source != name {
            return Err(RedirectError::SeveralDatabases(
                source.clone(),
                name.to_string(),
            ));
        }
        Ok(self.target.to_string())
    }

    /// Rewrites a line of statements to use the target database.
    pub fn rewrite_statements(&mut self, text: &str) -> Result<String, RedirectError> {
        // Pass an unparsable statement on unchanged. The node uses the same parser and will report the error.
        let Ok(original) = parse_query(text) else {
            return Ok(text.to_string());
        };
        let mut query = original.clone();
        for statement in &mut query.statements {
            let name = match statement {
                Statement::CreateDatabase(create) => &mut create.name,
                Statement::CreateRetentionPolicy(policy) => &mut policy.database,
                Statement::AlterRetentionPolicy(policy) => &mut policy.database,
                Statement::DropDatabase { name } => name,
                Statement::DropRetentionPolicy { database, .. } => database,
                Statement::CreateUser(_) if original.statements.len() == 1 => continue,
                _ if self
                    .source
                    .as_ref()
                    .is_some_and(|source| source == self.target) =>
                {
                    continue;
                }
                other => return Err(RedirectError::UnsupportedStatement(other.to_string())),
            };
            *name = self.map_database(name)?;
        }
        // Keep the original text if nothing changed, because formatting a statement redacts its password.
        Ok(if query == original {
            text.to_string()
        } else {
            query.to_string()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn redirect(target: &str, lines: &[&str]) -> Result<Vec<String>, RedirectError> {
        let source = &mut None;
        let mut redirect = DatabaseRedirect { target, source };
        lines
            .iter()
            .map(|line| redirect.rewrite_statements(line))
            .collect()
    }

    #[test]
    fn ddl_is_rewritten_to_target_database() {
        let lines = [
            "CREATE DATABASE d WITH NAME autogen",
            "CREATE RETENTION POLICY d ON d DURATION 1w REPLICATION 1",
            "CREATE USER u WITH PASSWORD 'p'",
        ];
        assert_eq!(
            redirect("a\"b", &lines).unwrap(),
            [
                r#"CREATE DATABASE "a\"b" WITH NAME autogen"#,
                r#"CREATE RETENTION POLICY d ON "a\"b" DURATION 1w REPLICATION 1"#,
                lines[2],
            ]
        );
    }

    #[test]
    fn select_into_runs_only_if_source_is_target() {
        let lines = ["CREATE DATABASE d", "SELECT v INTO d..m FROM d..n"];
        assert!(matches!(
            redirect("copy", &lines),
            Err(RedirectError::UnsupportedStatement(_))
        ));
        assert_eq!(redirect("d", &lines).unwrap(), lines);
    }

    #[test]
    fn second_database_is_rejected() {
        let error = RedirectError::SeveralDatabases("a".into(), "b".into());
        assert_eq!(
            redirect("a", &["CREATE DATABASE a", "CREATE DATABASE b"]),
            Err(error)
        );
    }
}
