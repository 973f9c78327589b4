//! Offers a table to chDB as an Arrow C stream that can be scanned any number of times.
//!
//! An ordinary stream is empty the second time, so a self-join would silently count nothing. chDB, however, copies the
//! `ArrowArrayStream` struct for each scan and calls `get_schema` on the copy before it reads. The callbacks here tell
//! scans apart by the address of that copy. chDB does not promise this, so the engine tests it when it starts.

use std::ffi::{c_char, c_int, c_void};
use std::ptr::{self, NonNull};
use std::sync::Arc;

use arrow_array::Array;
use arrow_array::ffi::{FFI_ArrowArray, FFI_ArrowSchema};
use arrow_schema::Schema;
use chdb_rust::arrow_stream::ArrowStream;
use hyperbytedb_engine::schema::{stream_field, stream_name};
use sql_protocol::{EngineError, Table};

use super::connection::{Connection, engine_error};
use super::scans::Scans;

/// `struct ArrowArrayStream` of the Arrow C stream interface.
#[repr(C)]
struct RawStream {
    get_schema: unsafe extern "C" fn(*mut RawStream, *mut FFI_ArrowSchema) -> c_int,
    get_next: unsafe extern "C" fn(*mut RawStream, *mut FFI_ArrowArray) -> c_int,
    get_last_error: extern "C" fn(*mut RawStream) -> *const c_char,
    release: Option<unsafe extern "C" fn(*mut RawStream)>,
    /// The address of the [`Registration`], which is also that of the original struct.
    private_data: *mut c_void,
}

#[repr(C)]
struct Registration {
    raw: RawStream,
    source: Source,
}

struct Source {
    table: Arc<Table>,
    scans: Arc<Scans>,
}

/// A registered stream. Dropping it leaks the registration, to which chDB still points.
pub struct Stream {
    name: String,
    registration: NonNull<Registration>,
}

impl Stream {
    pub fn register(
        connection: &Connection,
        table: Arc<Table>,
        scans: Arc<Scans>,
    ) -> Result<Self, EngineError> {
        let name = stream_name(table.id);
        let raw = RawStream {
            get_schema,
            get_next,
            get_last_error,
            release: Some(release),
            private_data: ptr::null_mut(),
        };
        let source = Source { table, scans };
        let registration = NonNull::from(Box::leak(Box::new(Registration { raw, source })));
        // SAFETY: the registration was just allocated and starts with a valid `ArrowArrayStream`. It stays at this
        // address until `unregister`.
        let stream = unsafe {
            (*registration.as_ptr()).raw.private_data = registration.as_ptr().cast();
            ArrowStream::from_raw(registration.as_ptr().cast())
        };
        connection
            .inner()
            .register_arrow_stream(&name, &stream)
            .map_err(engine_error)?;
        Ok(Self { name, registration })
    }

    /// No statement may be running, and no view may be left that reads the stream.
    pub fn unregister(self, connection: &Connection) -> Result<(), EngineError> {
        connection
            .inner()
            .unregister_arrow_table(&self.name)
            .map_err(engine_error)?;
        // SAFETY: the pointer came from a `Box`. chDB has forgotten it, and its copies ended with their statements.
        drop(unsafe { Box::from_raw(self.registration.as_ptr()) });
        Ok(())
    }
}

/// # Safety
/// `stream` must be a registered struct or a copy of one.
unsafe fn source<'a>(stream: *mut RawStream) -> (&'a Source, bool) {
    // SAFETY: in both, `private_data` points to the live registration, whose `source` never changes.
    unsafe {
        let registration = (*stream).private_data.cast::<Registration>();
        (&(*registration).source, ptr::addr_eq(stream, registration))
    }
}

/// On the original struct this describes the table. On a copy it begins a scan and describes the planned columns.
unsafe extern "C" fn get_schema(stream: *mut RawStream, out: *mut FFI_ArrowSchema) -> c_int {
    // SAFETY: chDB passes the struct from which it took this callback.
    let (Source { table, scans }, is_original) = unsafe { source(stream) };
    let fields = if is_original {
        (0..table.columns.len() as u32)
            .map(|column| stream_field(table, column))
            .collect()
    } else {
        scans.begin(stream.addr(), table)
    };
    let Ok(schema) = FFI_ArrowSchema::try_from(Schema::new(fields)) else {
        return libc::EINVAL;
    };
    // SAFETY: `out` points to room for a schema, which the caller then owns.
    unsafe { out.write(schema) };
    0
}

unsafe extern "C" fn get_next(stream: *mut RawStream, out: *mut FFI_ArrowArray) -> c_int {
    // SAFETY: chDB passes the struct from which it took this callback.
    let (source, _) = unsafe { source(stream) };
    let array = match source.scans.next_batch(stream.addr()) {
        Ok(Some(batch)) => FFI_ArrowArray::new(&batch.into_data()),
        Ok(None) => FFI_ArrowArray::empty(),
        Err(_) => return libc::EIO,
    };
    // SAFETY: `out` points to room for an array, which the caller then owns.
    unsafe { out.write(array) };
    0
}

/// The cause is kept in [`Scans`] and replaces chDB's message.
extern "C" fn get_last_error(_: *mut RawStream) -> *const c_char {
    c"the scan failed".as_ptr()
}

unsafe extern "C" fn release(stream: *mut RawStream) {
    // SAFETY: chDB passes the struct from which it took this callback. `Stream` owns everything behind it.
    unsafe { (*stream).release = None };
}
