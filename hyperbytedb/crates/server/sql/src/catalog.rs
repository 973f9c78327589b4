//! The databases and tables that an engine process knows.
//!
//! Creating a view takes the engine about 2 ms, so it gets only the tables that a statement may refer to, and keeps them
//! for later statements. Before each statement, everything in the statement's [`scope`] is brought up to date. A view
//! outside the scope may be stale, but cannot be scanned: the node serves only the tables of the current statement.

mod listing;
mod scope;
mod visible;

use std::collections::{BTreeMap, BTreeSet};

use sql_protocol::{CatalogChanges, Column};

pub(crate) use self::visible::{VisibleCatalog, VisibleTable, read_forbidden};
use crate::table::SqlColumn;

/// The name of a database in SQL, and of a table in it.
type QualifiedName = (String, String);

/// What the node has told one engine process.
#[derive(Default)]
pub(crate) struct EngineCatalog {
    databases: BTreeSet<String>,
    views: BTreeMap<QualifiedName, View>,
    last_table_id: u32,
}

struct View {
    id: u32,
    columns: Vec<SqlColumn>,
}

impl EngineCatalog {
    /// Records and returns the changes that make the engine agree with `visible`.
    pub fn update(&mut self, visible: &VisibleCatalog) -> CatalogChanges {
        let scope = &visible.scope;
        let is_gone = |name: &String| scope.has_database(name) && !visible.databases.contains(name);
        let is_stale = |name: &QualifiedName, view: &mut View| match visible.tables.get(name) {
            Some(table) => table.columns != view.columns,
            None => is_gone(&name.0) || scope.has_table(&name.0, &name.1),
        };
        let mut changes = CatalogChanges {
            drop_tables: self
                .views
                .extract_if(.., is_stale)
                .map(|(_, view)| view.id)
                .collect(),
            drop_databases: self.databases.extract_if(.., is_gone).collect(),
            create_databases: visible
                .databases
                .difference(&self.databases)
                .cloned()
                .collect(),
            create_tables: Vec::new(),
        };
        self.databases
            .extend(changes.create_databases.iter().cloned());
        for (name, table) in &visible.tables {
            if !self.views.contains_key(name) {
                changes
                    .create_tables
                    .push(self.add_view(name, &table.columns));
            }
        }
        changes
    }

    fn add_view(&mut self, name: &QualifiedName, columns: &[SqlColumn]) -> sql_protocol::Table {
        self.last_table_id += 1;
        let id = self.last_table_id;
        self.views.insert(
            name.clone(),
            View {
                id,
                columns: columns.to_vec(),
            },
        );
        let describe = |column: &SqlColumn| Column {
            name: column.name.clone(),
            column_type: column.column_type().into(),
        };
        sql_protocol::Table {
            id,
            database: name.0.clone(),
            name: name.1.clone(),
            columns: columns.iter().map(describe).collect(),
        }
    }

    /// The tables of `visible` by their ids in the engine. Call [`EngineCatalog::update`] first.
    pub fn tables_by_id<'a>(&self, visible: &'a VisibleCatalog) -> BTreeMap<u32, &'a VisibleTable> {
        let tables = visible.tables.iter();
        tables
            .filter_map(|(name, table)| Some((self.views.get(name)?.id, table)))
            .collect()
    }
}
