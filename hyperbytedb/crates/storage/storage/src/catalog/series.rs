//! Reads the keys of all series. They are most of a large catalog, so a second thread reads them from RocksDB while the
//! visitor works on the earlier ones.

use std::panic::resume_unwind;

use crossbeam_channel::Sender;

use super::kind::RecordKind;
use super::record::TableName;
use super::{Catalog, CatalogVisitor, split_table_key, truncated_key_error};
use crate::error::{Result, StorageError};
use crate::series::keys::KeyBatch;

/// A batch is passed on once its keys have this many bytes.
const BATCH_BYTES: usize = 64 << 10;
/// The number of batches by which the reading thread may be ahead.
const MAX_PENDING_BATCHES: usize = 16;

/// The table whose series are being read.
struct CurrentTable {
    /// The start of its records' keys.
    prefix: Vec<u8>,
    name: TableName,
    batch: KeyBatch,
}

impl CurrentTable {
    fn send_batch(&mut self, sender: &Sender<(TableName, KeyBatch)>) {
        // If the visitor has failed, its error is the one that is reported.
        let _stopped = sender.send((self.name.clone(), std::mem::take(&mut self.batch)));
    }
}

impl Catalog {
    /// Calls [`CatalogVisitor::visit_series`] once for each table that has series.
    pub(super) fn visit_series(&self, visitor: &mut dyn CatalogVisitor) -> Result<()> {
        std::thread::scope(|scope| {
            let (sender, receiver) = crossbeam_channel::bounded(MAX_PENDING_BATCHES);
            let reader = std::thread::Builder::new()
                .spawn_scoped(scope, move || self.send_series(&sender))
                .map_err(|error| StorageError::io("cannot read from", self.kv.path(), error))?;
            let mut batches = receiver.into_iter().peekable();
            while let Some(table) = batches.peek().map(|(table, _)| table.clone()) {
                let next_batch = || Some(batches.next_if(|(other, _)| *other == table)?.1);
                let mut keys = std::iter::from_fn(next_batch);
                visitor.visit_series(table.clone(), &mut keys)?;
                keys.for_each(drop);
            }
            reader.join().unwrap_or_else(|panic| resume_unwind(panic))
        })
    }

    fn send_series(&self, sender: &Sender<(TableName, KeyBatch)>) -> Result<()> {
        let mut current: Option<CurrentTable> = None;
        self.scan_kind(RecordKind::Series, |record, _| {
            if let Some(mut ended) = current.take_if(|table| !record.starts_with(&table.prefix)) {
                ended.send_batch(sender);
            }
            let table = match &mut current {
                Some(table) => table,
                None => {
                    let (name, key) =
                        split_table_key(record).ok_or_else(|| truncated_key_error("a table"))?;
                    current.insert(CurrentTable {
                        prefix: record[..record.len() - key.len()].to_vec(),
                        name,
                        batch: KeyBatch::default(),
                    })
                }
            };
            if table.batch.bytes() >= BATCH_BYTES {
                table.send_batch(sender);
            }
            table.batch.push(&record[table.prefix.len()..]);
            Ok(())
        })?;
        if let Some(mut last) = current {
            last.send_batch(sender);
        }
        Ok(())
    }
}
