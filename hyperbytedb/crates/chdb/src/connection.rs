//! A connection to the engine through its C API. Queries are SQL; input tables and results are Arrow data.

use std::ffi::{CStr, CString, c_int};
use std::ptr::{from_mut, null};

use arrow_array::RecordBatch;
use arrow_array::ffi::FFI_ArrowSchema;
use arrow_array::ffi_stream::{ArrowArrayStreamReader, FFI_ArrowArrayStream};

use crate::error::ChdbError;
use crate::library::{Functions, Handle, load};
use crate::pool::TableReader;

const SUCCESS: u32 = 0;

/// Must stay on the thread that opened it.
pub(crate) struct Connection {
    functions: &'static Functions,
    /// Points to the connection's handle, which the library stores.
    handle_ptr: *mut Handle,
}

/// Arrow data that queries can read as a table.
pub(crate) struct RegisteredTable {
    name: CString,
    /// Must stay at its address until the name is unregistered, since the engine keeps the address.
    stream: Box<FFI_ArrowArrayStream>,
}

/// The engine's handle to a query result.
struct QueryResult<'a> {
    connection: &'a Connection,
    handle: Handle,
}

/// The batches of a running query.
pub(crate) struct ResultStream<'a> {
    result: QueryResult<'a>,
    has_ended: bool,
}

impl Connection {
    /// # Errors
    /// When the library is missing or rejects the connection.
    pub fn open(settings: &[&str]) -> Result<Self, ChdbError> {
        let functions = load()?;
        let arguments: Vec<CString> = std::iter::once(&"clickhouse")
            .chain(settings)
            .map(|text| c_string(text))
            .collect::<Result<_, _>>()?;
        let pointers: Vec<_> = arguments.iter().map(|text| text.as_ptr()).collect();
        // SAFETY: the library reads this many strings, and only during the call.
        let handle_ptr =
            unsafe { (functions.chdb_connect)(pointers.len() as c_int, pointers.as_ptr()) };
        // SAFETY: a non-null pointer points to a handle, which is null if there is no connection.
        if handle_ptr.is_null() || unsafe { *handle_ptr }.is_null() {
            return Err(ChdbError::Start("could not open a connection".to_string()));
        }
        Ok(Self {
            functions,
            handle_ptr,
        })
    }

    fn handle(&self) -> Handle {
        // SAFETY: `open` has checked the handle, and only the drop below closes it.
        unsafe { *self.handle_ptr }
    }

    /// Makes Arrow data available as the table `ArrowStream('name')`.
    ///
    /// # Errors
    /// When the engine rejects the table.
    pub fn register(&self, name: &str, reader: TableReader) -> Result<RegisteredTable, ChdbError> {
        let mut table = RegisteredTable {
            name: c_string(name)?,
            stream: Box::new(FFI_ArrowArrayStream::new(reader)),
        };
        let stream = from_mut(table.stream.as_mut());
        // SAFETY: the stream stays at its address until `unregister`.
        let status =
            unsafe { (self.functions.chdb_arrow_scan)(self.handle(), table.name.as_ptr(), stream) };
        match status {
            SUCCESS => Ok(table),
            _ => Err(ChdbError::Query(format!(
                "the embedded engine could not register table {name}"
            ))),
        }
    }

    /// Unregisters a table. A table that a query has consumed is already gone.
    pub fn unregister(&self, table: RegisteredTable) {
        // SAFETY: the name and the stream behind it exist until the end of this function.
        unsafe {
            (self.functions.chdb_arrow_unregister_table)(self.handle(), table.name.as_ptr());
        }
    }

    /// Runs a query to its end and returns the batches of its result.
    ///
    /// # Errors
    /// When the engine rejects the query, or it fails.
    pub fn query(&self, sql: &str) -> Result<ArrowArrayStreamReader, ChdbError> {
        let mut stream = FFI_ArrowArrayStream::empty();
        // SAFETY: the text is read and the stream filled during the call; null requests the default types.
        let handle = unsafe {
            (self.functions.chdb_query_arrow_n)(
                self.handle(),
                sql.as_ptr().cast(),
                sql.len(),
                &raw mut stream,
                null(),
            )
        };
        QueryResult::new(self, handle)?;
        Ok(ArrowArrayStreamReader::try_new(stream)?)
    }

    /// Returns the batches of a result while the query runs.
    ///
    /// # Errors
    /// When the engine rejects the query.
    pub fn stream(&self, sql: &str) -> Result<ResultStream<'_>, ChdbError> {
        // SAFETY: the text is read during the call; null requests the default types.
        let handle = unsafe {
            (self.functions.chdb_stream_query_arrow_n)(
                self.handle(),
                sql.as_ptr().cast(),
                sql.len(),
                null(),
            )
        };
        Ok(ResultStream {
            result: QueryResult::new(self, handle)?,
            has_ended: false,
        })
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        // SAFETY: the connection is open, and nothing uses it any more.
        unsafe { (self.functions.chdb_close_conn)(self.handle_ptr) };
    }
}

impl<'a> QueryResult<'a> {
    fn new(connection: &'a Connection, handle: Handle) -> Result<Self, ChdbError> {
        if handle.is_null() {
            return Err(ChdbError::Query(
                "the embedded engine returned no result".to_string(),
            ));
        }
        let result = Self { connection, handle };
        match result.error() {
            Some(error) => Err(ChdbError::from_message(error)),
            None => Ok(result),
        }
    }

    fn error(&self) -> Option<String> {
        // SAFETY: the handle is valid until the drop below.
        let message = unsafe { (self.connection.functions.chdb_result_error)(self.handle) };
        if message.is_null() {
            return None;
        }
        // SAFETY: the library's strings are NUL-terminated, and this one exists as long as the handle.
        let message = unsafe { CStr::from_ptr(message) }.to_string_lossy();
        (!message.is_empty()).then(|| message.into_owned())
    }
}

impl Drop for QueryResult<'_> {
    fn drop(&mut self) {
        // SAFETY: the result exists, and nothing uses it any more.
        unsafe { (self.connection.functions.chdb_destroy_query_result)(self.handle) };
    }
}

impl Iterator for ResultStream<'_> {
    type Item = Result<RecordBatch, ChdbError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.has_ended {
            return None;
        }
        let next = self.fetch();
        self.has_ended = !matches!(next, Ok(Some(_)));
        next.transpose()
    }
}

impl ResultStream<'_> {
    fn fetch(&mut self) -> Result<Option<RecordBatch>, ChdbError> {
        let connection = self.result.connection;
        let mut stream = FFI_ArrowArrayStream::empty();
        // SAFETY: both handles are valid; the stream is filled during the call.
        let status = unsafe {
            (connection.functions.chdb_stream_fetch_arrow)(
                connection.handle(),
                self.result.handle,
                &raw mut stream,
            )
        };
        if status != SUCCESS {
            let error = self.result.error();
            let error = error.unwrap_or_else(|| {
                "could not fetch the next rows from the embedded engine".to_string()
            });
            return Err(ChdbError::from_message(error));
        }
        if !has_schema(&mut stream) {
            return Ok(None);
        }
        Ok(ArrowArrayStreamReader::try_new(stream)?
            .next()
            .transpose()?)
    }
}

impl Drop for ResultStream<'_> {
    fn drop(&mut self) {
        if !self.has_ended {
            let connection = self.result.connection;
            // SAFETY: both handles are valid, and the query is still running.
            unsafe {
                (connection.functions.chdb_stream_cancel_query)(
                    connection.handle(),
                    self.result.handle,
                );
            }
        }
    }
}

/// The engine marks the end of a result with a stream that has no schema.
fn has_schema(stream: &mut FFI_ArrowArrayStream) -> bool {
    let Some(get_schema) = stream.get_schema else {
        return false;
    };
    let mut schema = FFI_ArrowSchema::empty();
    // SAFETY: the engine has filled this stream, and the schema that it returns is released here.
    unsafe { get_schema(from_mut(stream), &raw mut schema) == 0 }
}

fn c_string(text: &str) -> Result<CString, ChdbError> {
    CString::new(text).map_err(|_| ChdbError::Query("name contains a NUL byte".to_string()))
}
