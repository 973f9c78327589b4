//! The databases and views in chDB.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hyperbytedb_engine::addresses::TABLES_WITH_TRACES;
use hyperbytedb_engine::error::{code, engine_error};
use hyperbytedb_engine::pushdown::{Copies, Tables};
use hyperbytedb_engine::rewrite::TableCopy;
use hyperbytedb_engine::schema::{FIRST_TEMPORARY_ID, INTERNAL_DATABASE, create_view, view_name};
use sql_protocol::{CatalogChanges, EngineError, Table};
use sql_syntax::quote_identifier;

use super::connection::Connection;
use super::scans::Scans;
use super::stream::Stream;

/// chDB opens every connection in this database, so it must exist at that moment even if the user has none of that name.
const INITIAL_DATABASE: &str = "default";
/// The current database of a statement that has none. It is empty when the statement begins.
pub const FALLBACK_DATABASE: &str = INTERNAL_DATABASE;

pub struct Catalog {
    admin: Connection,
    scans: Arc<Scans>,
    tables: Tables,
    streams: BTreeMap<u32, Stream>,
    /// The ids of the tables that exist only for the running statement.
    temporary: Vec<u32>,
    /// Those of them that have a view.
    copies: Copies,
    /// Their ids count down from here, and the node's count up.
    next_temporary_id: u32,
    /// The databases that the node has defined.
    defined: BTreeSet<String>,
    /// The databases that exist in chDB.
    created: BTreeSet<String>,
    aggregate_functions: OnceCell<BTreeSet<String>>,
}

impl Catalog {
    pub fn new(admin: Connection, scans: Arc<Scans>) -> Result<Self, EngineError> {
        // chDB's own `default` takes the name of a file for a table.
        admin.query("USE system")?;
        admin.query(&format!("DROP DATABASE {INITIAL_DATABASE}"))?;
        for table in TABLES_WITH_TRACES {
            admin.query(&format!("DROP TABLE IF EXISTS system.{table}"))?;
        }

        Ok(Self {
            admin,
            scans,
            tables: Tables::new(),
            streams: BTreeMap::new(),
            temporary: Vec::new(),
            copies: Copies::new(),
            next_temporary_id: u32::MAX,
            defined: BTreeSet::new(),
            created: BTreeSet::new(),
            aggregate_functions: OnceCell::new(),
        })
    }

    pub fn tables(&self) -> &Tables {
        &self.tables
    }

    pub fn copies(&self) -> &Copies {
        &self.copies
    }

    /// The names in lower case. Listing them takes longer than most statements, so it is done once, when needed.
    pub fn aggregate_functions(&self) -> Result<&BTreeSet<String>, EngineError> {
        if let Some(names) = self.aggregate_functions.get() {
            return Ok(names);
        }
        let sql = "SELECT lower(name) FROM system.functions WHERE is_aggregate";
        let names = self.admin.query(sql)?.lines().map(String::from).collect();
        Ok(self.aggregate_functions.get_or_init(|| names))
    }

    /// After an error, only some of the changes have been applied.
    pub fn apply(&mut self, changes: CatalogChanges) -> Result<(), EngineError> {
        for id in changes.drop_tables {
            self.drop_table(id)?;
        }
        for database in changes.drop_databases {
            let tables = self
                .tables
                .values()
                .filter(|table| table.database == database);
            for id in tables.map(|table| table.id).collect::<Vec<_>>() {
                self.drop_table(id)?;
            }
            self.drop_database(&database)?;
            self.defined.remove(&database);
        }
        for database in changes.create_databases {
            // One such name must not keep the user from listing and using the others.
            if fits_file_name(&database) {
                self.create_database(&database)?;
            }
            self.defined.insert(database);
        }
        for table in changes.create_tables {
            if fits_file_name(&table.database) {
                self.create_table(table)?;
            }
        }
        Ok(())
    }

    /// Unused ids for [`Self::add_temporary`] and [`Self::add_copy`].
    pub fn temporary_ids(&self) -> impl Iterator<Item = u32> + use<> {
        (FIRST_TEMPORARY_ID..=self.next_temporary_id).rev()
    }

    /// Offers the stream of a table until [`Self::drop_temporary`].
    pub fn add_temporary(&mut self, table: Table) -> Result<(), EngineError> {
        let id = table.id;
        let table = Arc::new(table);
        let stream = Stream::register(&self.admin, table.clone(), self.scans.clone())?;
        self.streams.insert(id, stream);
        self.tables.insert(id, table);
        self.temporary.push(id);
        self.next_temporary_id = self.next_temporary_id.min(id - 1);
        Ok(())
    }

    /// Offers a copy and its view until [`Self::drop_temporary`].
    pub fn add_copy(&mut self, copy: TableCopy) -> Result<(), EngineError> {
        let id = copy.table.id;
        let view = create_view(&copy.table);
        self.create_database(INTERNAL_DATABASE)?;
        self.add_temporary(copy.table)?;

        self.admin.query(&view)?;
        self.copies.insert(id, copy.source_id);
        Ok(())
    }

    /// No statement may be running.
    pub fn drop_temporary(&mut self) -> Result<(), EngineError> {
        while let Some(id) = self.temporary.pop() {
            if self.copies.remove(&id).is_none() {
                self.tables.remove(&id);
            }
            self.drop_table(id)?;
        }
        Ok(())
    }

    /// Opens a connection whose current database is `database`.
    pub fn connect(&mut self, database: &str, read_only: bool) -> Result<Connection, EngineError> {
        if !fits_file_name(database) {
            let message = "the name of this database is too long for SQL: it may have 247 bytes, \
                           and each byte other than a letter, a digit or _ counts as three";
            return Err(engine_error(code::BAD_ARGUMENTS, message));
        }
        self.create_database(INITIAL_DATABASE)?;
        let connection = if read_only {
            Connection::open_read_only()?
        } else {
            Connection::open_writable()?
        };
        if database == FALLBACK_DATABASE {
            self.create_database(FALLBACK_DATABASE)?;
        }
        connection.query(&format!("USE {}", quote_identifier(database)))?;
        Ok(connection)
    }

    /// Drops the databases that exist only for the engine's sake, so that a list of databases does not show them.
    /// Connections that are open go on working.
    pub fn hide_internal_databases(&mut self, current: &str) -> Result<(), EngineError> {
        if !self.defined.contains(INITIAL_DATABASE) && current != INITIAL_DATABASE {
            self.drop_database(INITIAL_DATABASE)?;
        }
        self.drop_database(FALLBACK_DATABASE)
    }

    fn create_database(&mut self, name: &str) -> Result<(), EngineError> {
        if !self.created.contains(name) {
            self.admin.query(&format!(
                "CREATE DATABASE {} ENGINE = Memory",
                quote_identifier(name)
            ))?;
            self.created.insert(name.to_owned());
        }
        Ok(())
    }

    fn drop_database(&mut self, name: &str) -> Result<(), EngineError> {
        if self.created.contains(name) {
            self.admin
                .query(&format!("DROP DATABASE {}", quote_identifier(name)))?;
            self.created.remove(name);
        }
        Ok(())
    }

    fn create_table(&mut self, table: Table) -> Result<(), EngineError> {
        if self.streams.contains_key(&table.id) {
            return Err(engine_error(
                code::BAD_ARGUMENTS,
                format!("table {} is defined twice", table.id),
            ));
        }
        let table = Arc::new(table);
        let stream = Stream::register(&self.admin, table.clone(), self.scans.clone())?;
        self.streams.insert(table.id, stream);
        self.admin.query(&create_view(&table))?;
        self.tables.insert(table.id, table);
        Ok(())
    }

    fn drop_table(&mut self, id: u32) -> Result<(), EngineError> {
        if let Some(table) = self.tables.remove(&id) {
            self.admin
                .query(&format!("DROP VIEW {}", view_name(&table)))?;
        }
        self.streams
            .remove(&id)
            .map_or(Ok(()), |stream| stream.unregister(&self.admin))
    }
}

/// chDB writes the definition of each database, even one in memory, to `NAME.sql.tmp`, with the name percent-encoded.
fn fits_file_name(database: &str) -> bool {
    let width = |byte: u8| {
        if byte.is_ascii_alphanumeric() || byte == b'_' {
            1
        } else {
            3
        }
    };
    database.bytes().map(width).sum::<usize>() + ".sql.tmp".len() <= 255
}
