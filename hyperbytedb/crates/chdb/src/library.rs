//! Loads the engine library when the first query needs it. Loading takes 0.1 s and 160 MB of memory, which CLI commands
//! and nodes that use only the direct reader can avoid. No binary links against the library, so they all build and run
//! without it.

use std::env::consts::ARCH;
use std::ffi::{c_char, c_int, c_uint, c_void};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use arrow_array::ffi_stream::FFI_ArrowArrayStream;
use libloading::Library;

use crate::error::ChdbError;

/// The release that this crate is written for; `scripts/setup` downloads it.
const ENGINE_VERSION: &str = "26.7.3";
const LIBRARY_NAME: &str = "libchdb.so";

static FUNCTIONS: OnceLock<Functions> = OnceLock::new();

/// The library's functions. The first call loads the library.
///
/// # Errors
/// When the library is missing or lacks a function.
pub(crate) fn load() -> Result<&'static Functions, ChdbError> {
    if let Some(functions) = FUNCTIONS.get() {
        return Ok(functions);
    }
    let path = find_library()?;
    let to_start_error =
        |error: libloading::Error| ChdbError::Start(format!("{}: {error}", path.display()));
    // SAFETY: this is the engine that the crate was written for, and its initialization requires nothing of the
    // process.
    let library = unsafe { Library::new(&path) }.map_err(to_start_error)?;
    // SAFETY: the declarations below match the library's header.
    let functions = unsafe { Functions::find(&library) }.map_err(to_start_error)?;
    // The library's threads never end, so it must stay loaded until the process ends.
    std::mem::forget(library);
    Ok(FUNCTIONS.get_or_init(|| functions))
}

/// The directory where `scripts/setup` keeps the library. Users may put it there themselves.
fn cache_dir() -> PathBuf {
    let cache = std::env::var_os("HYPERBYTEDB_CACHE").map(PathBuf::from);
    let home = || std::env::home_dir().unwrap_or_default();
    cache
        .unwrap_or_else(|| home().join(".cache/hyperbytedb"))
        .join(format!("libchdb/{ENGINE_VERSION}-{ARCH}"))
}

/// Looks for the library next to the executable, as in packages and images, then in the cache.
fn find_library() -> Result<PathBuf, ChdbError> {
    let program = std::env::current_exe().and_then(|program| program.canonicalize());
    let program_dir = program
        .ok()
        .and_then(|path| path.parent().map(Path::to_path_buf));
    let cache = cache_dir();
    let directories = program_dir.iter().chain([&cache]);
    let library_path = directories
        .map(|directory| directory.join(LIBRARY_NAME))
        .find(|path| path.is_file());
    library_path.ok_or_else(|| ChdbError::Start(missing_library_message(&cache)))
}

fn missing_library_message(directory: &Path) -> String {
    let directory = directory.display();
    format!(
        "its library {LIBRARY_NAME} was not found next to the executable or in {directory}. To install it: mkdir -p '{directory}' && \
         curl -fL https://github.com/chdb-io/chdb-core/releases/download/v{ENGINE_VERSION}/linux-{ARCH}-libchdb.tar.gz | \
         tar -xz -C '{directory}'"
    )
}

/// Exits immediately with status 0 if the library is loaded. A normal exit runs the library's destructors,
/// which free data that a running query still uses, and the process would die from a signal.
pub fn exit_if_loaded() {
    // SAFETY: libc's `_exit` has no preconditions and does not return.
    unsafe extern "C" {
        safe fn _exit(status: c_int) -> !;
    }
    if FUNCTIONS.get().is_some() {
        _exit(0);
    }
}

/// Declares functions of the library, all of which must exist.
macro_rules! functions {
    ($(fn $name:ident($($argument:ident: $argument_type:ty),*) $(-> $result:ty)?;)*) => {
        pub(crate) struct Functions {
            $(pub $name: unsafe extern "C" fn($($argument_type),*) $(-> $result)?,)*
        }

        impl Functions {
            /// # Safety
            /// The library's functions must have the declared types.
            unsafe fn find(library: &Library) -> Result<Self, libloading::Error> {
                // SAFETY: as the caller promises.
                unsafe {
                    Ok(Self { $($name: *library.get(stringify!($name).as_bytes())?,)* })
                }
            }
        }
    };
}

/// An opaque pointer, which only the library dereferences.
pub(crate) type Handle = *mut c_void;

functions! {
    fn chdb_set_signal_handlers_enabled(enabled: c_int);
    fn chdb_connect(count: c_int, arguments: *const *const c_char) -> *mut Handle;
    fn chdb_close_conn(connection: *mut Handle);
    fn chdb_arrow_scan(connection: Handle, name: *const c_char, stream: *mut FFI_ArrowArrayStream) -> c_uint;
    fn chdb_arrow_unregister_table(connection: Handle, name: *const c_char) -> c_uint;
    fn chdb_query_arrow_n(
        connection: Handle, sql: *const c_char, length: usize, stream: *mut FFI_ArrowArrayStream, options: *const c_void
    ) -> Handle;
    fn chdb_stream_query_arrow_n(
        connection: Handle, sql: *const c_char, length: usize, options: *const c_void
    ) -> Handle;
    fn chdb_stream_fetch_arrow(connection: Handle, result: Handle, stream: *mut FFI_ArrowArrayStream) -> c_uint;
    fn chdb_stream_cancel_query(connection: Handle, result: Handle);
    fn chdb_result_error(result: Handle) -> *const c_char;
    fn chdb_destroy_query_result(result: Handle);
}
