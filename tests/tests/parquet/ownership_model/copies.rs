//! The copies of the model, as other programs read them.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use process_tests::export_marks::{edit_writers, strip_marks};
use process_tests::mirror::MirrorObjects;
use process_tests::node::find_files;
use process_tests::{S3Service, Sandbox};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::engines::{QueryEngine, Row};
use crate::iceberg::readers::{IcebergReader, TableAddress};

const UNKNOWN_MARK: &str = "0123456789abcdef";

/// The values of points. Each is written only once.
pub type Points = BTreeSet<u64>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CopyKind {
    Mirror,
    Parquet,
    Iceberg,
}

impl CopyKind {
    pub const ALL: [Self; 3] = [Self::Mirror, Self::Parquet, Self::Iceberg];
}

pub struct Copies {
    service: S3Service,
    pub bucket: MirrorObjects,
    directory: TempDir,
    duckdb: QueryEngine,
}

impl Copies {
    pub fn new() -> Self {
        let service = S3Service::s3s();
        Self {
            bucket: MirrorObjects::new(&service, 1),
            service,
            directory: tempfile::tempdir().expect("a directory"),
            duckdb: QueryEngine::duckdb(),
        }
    }

    /// A machine whose node uses the mirror, and syncs only what it must.
    pub fn machine(&self) -> Sandbox {
        let mut sandbox = Sandbox::new().with("wal", "sync", "'off'");
        sandbox.set("compaction", "enabled", "false");
        MirrorObjects::configure(&self.service, &mut sandbox);
        sandbox
    }

    pub fn location(&self, export: CopyKind) -> PathBuf {
        self.directory.path().join(format!("{export:?}"))
    }

    pub fn backups(&self) -> String {
        self.directory.path().join("backups").display().to_string()
    }

    /// The mirror may still have deleted points, since their tombstones are in its manifest.
    pub fn read(&mut self, copy: CopyKind) -> Points {
        let files = match copy {
            CopyKind::Mirror => {
                let paths = self.bucket.manifest_files().into_iter();
                paths
                    .map(|path| self.bucket.path(&format!("data/{path}")))
                    .collect()
            }
            CopyKind::Parquet => find_files(&self.location(copy), ".parquet"),
            CopyKind::Iceberg => return self.read_table(),
        };
        if files.is_empty() {
            return Points::new();
        }
        values(
            &self
                .duckdb
                .query(&format!("SELECT v FROM read_parquet({files:?})").replace('"', "'")),
        )
    }

    fn read_table(&self) -> Points {
        let table = self.location(CopyKind::Iceberg).join("db/autogen/m");
        // A first export that fails leaves only the directory.
        if !table.join("metadata/version-hint.text").exists() {
            return Points::new();
        }
        values(&IcebergReader::DuckDB.read(&TableAddress::path(&table.to_string_lossy())))
    }

    pub fn strip_marks(&self, copy: CopyKind) {
        match copy {
            CopyKind::Mirror => fs::remove_file(self.bucket.path("mark")).expect("a mark"),
            export => strip_marks(&self.location(export)),
        }
    }

    pub fn alter_marks(&self, copy: CopyKind) {
        if copy == CopyKind::Mirror {
            let mut beat = self.bucket.beat();
            beat["mark"] = json!(UNKNOWN_MARK);
            return fs::write(self.bucket.path("mark"), beat.to_string()).expect("a mark");
        }
        edit_writers(&self.location(copy), |state, name| {
            let writers: Vec<&mut Value> = match copy {
                CopyKind::Parquet => state[name]
                    .as_object_mut()
                    .expect("writers")
                    .values_mut()
                    .collect(),
                _ => vec![&mut state[name]],
            };
            for writer in writers {
                writer["mark"] = json!(UNKNOWN_MARK);
            }
        });
    }
}

fn values(rows: &[Row]) -> Points {
    rows.iter()
        .map(|row| row["v"].as_u64().expect("a value"))
        .collect()
}
