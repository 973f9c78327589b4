//! The databases and tables that a statement may refer to, judged by its tokens. The scope errs on the wide side.

use std::collections::{BTreeMap, BTreeSet};

use sql_syntax::{TokenKind, tokenize};

/// The tables in `system` and `information_schema` that list tables.
const TABLE_LISTINGS: [&str; 4] = ["columns", "completions", "tables", "views"];
const DATABASE_LISTINGS: [&str; 2] = ["databases", "schemata"];

#[derive(Debug)]
pub(crate) struct StatementScope {
    /// Every word, quoted name, string and parameter value, and the current database.
    pub names: BTreeSet<String>,
    pub lists_databases: bool,
    /// The statement may see every table of the databases in scope.
    pub lists_tables: bool,
}

impl StatementScope {
    pub fn new(text: &str, parameters: &BTreeMap<String, String>, database: &str) -> Self {
        let tokens = tokenize(text).filter(|token| token.kind != TokenKind::Symbol);
        let mut names: BTreeSet<String> = tokens.map(|token| token.value().into_owned()).collect();
        names.extend(parameters.values().cloned());
        names.insert(database.to_string());

        let mentions = |words: &[&str]| {
            names
                .iter()
                .any(|name| words.iter().any(|word| name.eq_ignore_ascii_case(word)))
        };
        let is_show = tokenize(text)
            .next()
            .is_some_and(|token| token.is_keyword("show"));
        let reads_metadata = mentions(&["system", "information_schema"]);
        // The table function `merge` selects databases and tables by regular expressions.
        let lists_everything = mentions(&["merge"]) || reads_metadata && mentions(&TABLE_LISTINGS);
        Self {
            lists_databases: lists_everything
                || (is_show || reads_metadata) && mentions(&DATABASE_LISTINGS),
            lists_tables: lists_everything || is_show && mentions(&["tables"]),
            names,
        }
    }

    pub fn has_database(&self, database: &str) -> bool {
        self.lists_databases || self.names.contains(database)
    }

    pub fn has_table(&self, database: &str, table: &str) -> bool {
        if self.lists_tables {
            self.has_database(database)
        } else {
            self.names.contains(database) && self.names.contains(table)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listings_reach_tables_that_the_statement_does_not_name() {
        let parameters = BTreeMap::from([("t".to_string(), "disk".to_string())]);
        let reachable = |text: &str| {
            let scope = StatementScope::new(text, &parameters, "home");
            [
                ("home", "cpu"),
                ("home", "disk"),
                ("home", "mem"),
                ("a/b", "cpu"),
            ]
            .map(|(db, table)| scope.has_table(db, table))
        };
        assert_eq!(
            reachable("SELECT * FROM cpu, {t:Identifier}, system.one"),
            [true, true, false, false]
        );
        assert_eq!(
            reachable("DESCRIBE `a/b`.\"cpu\""),
            [true, true, false, true]
        );
        assert_eq!(reachable("show tables"), [true, true, true, false]);
        assert_eq!(
            reachable("SELECT * FROM INFORMATION_SCHEMA.COLUMNS"),
            [true; 4]
        );
    }
}
