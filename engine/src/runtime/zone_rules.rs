//! Gives chDB the node's time zone rules in place of its own, which are older.
//!
//! chDB has no setting for this, and reads `TZDIR` only for names that it lacks. But it loads every zone through one
//! variable, cctz's hook `zone_info_source_factory`, which points to a function that returns the built-in file of a name.
//! The engine points it to [`open_zone`] instead. A zone thus keeps its name, however it gets into a statement, and the
//! sandbox needs no access to a file.
//!
//! The library does not export that variable, so it is found through the class that only its function creates. That
//! class, `Source`, and the function are in ClickHouse's `DateLUTImpl.cpp`. The tests in `tests/tests/sql/zone_rules.rs`
//! show whether a new release of chDB still has them.

use std::collections::BTreeMap;
use std::ffi::{CStr, c_char, c_void};
use std::sync::OnceLock;

use bytes::Bytes;
use hyperbytedb_engine::error::{code, engine_error};
use sql_protocol::{CHDB_VERSION, EngineError};

use super::library::Library;

/// The mangled name of [`Source`].
const SOURCE_CLASS: &CStr = c"N14cctz_extension12_GLOBAL__N_16SourceE";

static REPLACEMENT: OnceLock<Replacement> = OnceLock::new();

struct Replacement {
    files: BTreeMap<String, Bytes>,
    open_built_in: OpenZone,
}

/// The result is a `std::unique_ptr`, which chDB's C++ library returns like a plain pointer.
type OpenZone =
    unsafe extern "C-unwind" fn(name: &CppString, fallback: *const c_void) -> *mut Source;

/// Reads a TZif file from memory that it does not own.
#[repr(C)]
struct Source {
    vtable: *const c_void,
    data: *const u8,
    size: usize,
}

/// A `std::string` of chDB's C++ library. It begins either with its text, or with a pointer to a longer one.
#[repr(C, align(8))]
struct CppString {
    content: [u8; 23],
    /// The length of a short text. The highest bit marks a long one.
    length: u8,
}

impl CppString {
    const UTC: Self = Self {
        content: *b"UTC\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0",
        length: 3,
    };

    /// The text up to its first zero byte, which is also what chDB looks up.
    fn text(&self) -> &CStr {
        let start = self.content.as_ptr();
        // SAFETY: the struct is aligned for the pointer of a long text. Both kinds of text end with a zero byte, and live
        // as long as the string does.
        unsafe {
            if self.length & 0x80 == 0 {
                CStr::from_ptr(start.cast())
            } else {
                CStr::from_ptr(start.cast::<*const c_char>().read())
            }
        }
    }
}

/// Makes chDB use these TZif files, by the names of their zones. This must precede the start of chDB, which keeps each
/// zone that it has loaded.
pub fn replace(files: BTreeMap<String, Bytes>) -> Result<(), EngineError> {
    let hook = Library::loaded().and_then(|library| library.variable_for_creator_of(SOURCE_CLASS));
    let Some(hook) = hook.map(<*mut usize>::cast::<OpenZone>) else {
        let message = format!(
            "this libchdb.so cannot take the node's time zone rules; install chDB {CHDB_VERSION}"
        );
        return Err(engine_error(code::SYSTEM_ERROR, message));
    };

    // SAFETY: the variable is writable, and points to the only function that creates a `Source`, which has this type. No
    // thread of chDB exists yet.
    let open_built_in = unsafe { hook.replace(open_zone) };
    REPLACEMENT.get_or_init(|| Replacement {
        files,
        open_built_in,
    });
    Ok(())
}

/// # Safety
/// `fallback` must be the argument that cctz passes to its hook.
unsafe extern "C-unwind" fn open_zone(name: &CppString, fallback: *const c_void) -> *mut Source {
    let replacement = REPLACEMENT.wait();
    let file = replacement.files.get(&*name.text().to_string_lossy());
    let Some(file) = file else {
        // SAFETY: these are the arguments that the function would have received.
        return unsafe { (replacement.open_built_in)(name, fallback) };
    };

    // chDB must create the object, since it deletes it. It may lack the zone, but it always has UTC.
    // SAFETY: a built-in name yields a new `Source`, to which nothing else refers. The file is never freed.
    unsafe {
        let source = (replacement.open_built_in)(&CppString::UTC, fallback);
        (*source).data = file.as_ptr();
        (*source).size = file.len();
        source
    }
}
