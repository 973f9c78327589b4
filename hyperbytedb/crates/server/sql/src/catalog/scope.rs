//! The databases and tables that a statement may refer to, judged by its tokens. The scope errs on the wide side.

use std::collections::{BTreeMap, BTreeSet};

use sql_syntax::{TokenKind, tokenize};

use super::listing::ListingFilter;

/// The tables in `system` and `information_schema` that list tables.
const TABLE_LISTINGS: [&str; 4] = ["columns", "completions", "tables", "views"];
const DATABASE_LISTINGS: [&str; 2] = ["databases", "schemata"];

#[derive(Debug)]
pub(crate) struct StatementScope {
    /// Every word, quoted name, string and parameter value, and the current database.
    pub names: BTreeSet<String>,
    pub lists_databases: bool,
    /// The statement may see tables that it does not name.
    pub lists_tables: bool,
    /// Which those are, if not all of the databases in scope.
    filter: Option<ListingFilter>,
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
        // A further listing, as in `name IN system.tables`, would not be filtered.
        let is_listing = |name: &str| {
            TABLE_LISTINGS
                .iter()
                .any(|word| name.eq_ignore_ascii_case(word))
        };
        let listings = tokenize(text)
            .filter(|token| is_listing(&token.value()))
            .count()
            + parameters
                .values()
                .filter(|value| is_listing(value))
                .count();
        let filter = (lists_everything && listings == 1 && !mentions(&["merge"]))
            .then(|| ListingFilter::new(text, parameters))
            .flatten();
        Self {
            lists_databases: lists_everything && filter.is_none()
                || (is_show || reads_metadata) && mentions(&DATABASE_LISTINGS),
            lists_tables: lists_everything || is_show && mentions(&["tables"]),
            filter,
            names,
        }
    }

    pub fn has_database(&self, database: &str) -> bool {
        self.lists_databases || self.names.contains(database)
    }

    /// Returns true if the statement may see every table of a database.
    pub fn has_all_tables(&self, database: &str) -> bool {
        let is_listed =
            |filter: &ListingFilter| filter.databases.contains(database) && !filter.names_tables;
        self.lists_tables
            && self.has_database(database)
            && self.filter.as_ref().is_none_or(is_listed)
    }

    pub fn has_table(&self, database: &str, table: &str) -> bool {
        self.has_all_tables(database) || self.names.contains(database) && self.names.contains(table)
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

    #[test]
    fn listing_is_narrowed_only_by_a_condition_that_every_row_must_satisfy() {
        let parameters = BTreeMap::from([("d".to_string(), "a".to_string())]);
        let (one_table, one_database, all) = ([true, false, false], [true, true, false], [true; 3]);
        for (rest, expected) in [
            (
                "FROM system.columns WHERE database = 'a' AND table = 'cpu'",
                one_table,
            ),
            (
                "FROM system.tables t WHERE t.name IN ('cpu', 'x') AND database = {d:String}",
                one_table,
            ),
            (
                "FROM information_schema.columns WHERE table_schema IN ('a') ORDER BY 1",
                one_database,
            ),
            (
                "FROM system.columns WHERE database = 'a' AND name = 'cpu'",
                one_database,
            ),
            (
                "FROM system.columns WHERE database = 'a' AND (table = 'cpu' OR 1)",
                one_database,
            ),
            (
                "FROM system.columns WHERE database = 'a' AND table = 'cpu' OR 1",
                all,
            ),
            ("FROM system.columns WHERE NOT database = 'a'", all),
            (
                "FROM system.columns WHERE 1 QUALIFY count() OVER () > 9 AND database = 'a'",
                all,
            ),
            ("FROM system.columns WHERE database = 'a' || 'b'", all),
            (
                "FROM system.columns WHERE 0 BETWEEN 0 AND database = 'a'",
                all,
            ),
            (
                "FROM system.columns WHERE database = 'a' AND 1 ? 1 : 1",
                all,
            ),
            (
                ", 'a' database FROM system.columns WHERE database = 'a'",
                all,
            ),
            ("FROM system.columns, system.one WHERE database = 'a'", all),
            (
                "FROM system.columns WHERE database = 'a' AND name IN system.tables",
                all,
            ),
            (
                ", (SELECT count() FROM system.tables) FROM system.columns WHERE database = 'a'",
                all,
            ),
        ] {
            let scope = StatementScope::new(&format!("SELECT name {rest}"), &parameters, "home");
            let tables = [("a", "cpu"), ("a", "mem"), ("home", "mem")];
            assert_eq!(
                tables.map(|(db, table)| scope.has_table(db, table)),
                expected,
                "{rest}"
            );
        }
    }
}
