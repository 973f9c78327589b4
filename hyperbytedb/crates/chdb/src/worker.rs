//! The thread of one connection.

use arrow_array::RecordBatch;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, SyncSender};
use std::sync::{Arc, Mutex};

use crate::connection::Connection;
use crate::error::ChdbError;
use crate::pool::{PoolLoad, Query};

/// A query, and the channel for its batches.
pub(crate) struct QueryJob {
    pub query: Query,
    pub batches: SyncSender<Result<RecordBatch, ChdbError>>,
}

/// Raises the engine's limits on statement size. The defaults, 256 KiB and 50,000 AST elements, are too low for a query
/// with thousands of files or conditions. The size of client statements is limited before they get here.
const STATEMENT_SIZE_SETTINGS: [&str; 3] = [
    "--max_query_size=1073741824",
    "--max_ast_elements=100000000",
    "--max_expanded_ast_elements=100000000",
];

/// Opens the connection, reports the result, then runs jobs until there are no more senders.
pub(crate) fn run_worker(
    path: &str,
    ready: &SyncSender<Result<(), ChdbError>>,
    jobs: &Arc<Mutex<Receiver<QueryJob>>>,
    load: &PoolLoad,
) {
    let path = format!("--path={path}");
    let mut arguments = vec![path.as_str()];
    arguments.extend(STATEMENT_SIZE_SETTINGS);
    let connection = match Connection::open(&arguments) {
        Ok(connection) => {
            let _send_result = ready.send(Ok(()));
            connection
        }
        Err(error) => {
            let _send_result = ready.send(Err(error));
            return;
        }
    };
    loop {
        let job = match jobs.lock() {
            Ok(jobs) => jobs.recv(),
            Err(_) => return,
        };
        let Ok(QueryJob { mut query, batches }) = job else {
            return;
        };
        let keep_alive = query.keep_alive.take();
        load.busy.fetch_add(1, Ordering::Relaxed);
        let result = execute_query(&connection, query, &batches);
        drop(keep_alive);
        load.busy.fetch_sub(1, Ordering::Relaxed);
        if let Err(error) = result {
            // If the reader is gone, the error is not needed either.
            let _send_result = batches.send(Err(error));
        }
    }
}

fn execute_query(
    connection: &Connection,
    query: Query,
    batches: &SyncSender<Result<RecordBatch, ChdbError>>,
) -> Result<(), ChdbError> {
    let mut tables = Vec::with_capacity(query.tables.len());
    let mut result = Ok(());
    for (name, reader) in query.tables {
        match connection.register(&name, reader) {
            Ok(table) => tables.push(table),
            Err(error) => {
                result = Err(error);
                break;
            }
        }
    }
    if result.is_ok() {
        result = if query.streamed {
            connection
                .stream(&query.sql)
                .and_then(|stream| send_batches(stream, batches))
        } else {
            let reader = connection.query(&query.sql);
            reader.and_then(|reader| send_batches(reader.map(|batch| Ok(batch?)), batches))
        };
    }
    for table in tables {
        connection.unregister(table);
    }
    result
}

/// Sends batches until there are no more, or the reader is gone.
fn send_batches(
    results: impl Iterator<Item = Result<RecordBatch, ChdbError>>,
    batches: &SyncSender<Result<RecordBatch, ChdbError>>,
) -> Result<(), ChdbError> {
    for batch in results {
        if batches.send(Ok(batch?)).is_err() {
            break;
        }
    }
    Ok(())
}
