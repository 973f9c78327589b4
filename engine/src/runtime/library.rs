//! Finds a variable in the memory of `libchdb.so`, which has no symbols for its internals.
//!
//! Every read is checked against the library's segments, so an unknown library yields `None` and not a crash.

use std::ffi::{CStr, c_int, c_void};
use std::ops::Range;
use std::{ptr, slice};

use libc::{PF_R, PF_W, PF_X, PT_GNU_RELRO, PT_LOAD, dl_phdr_info};

const WORD: usize = size_of::<usize>();
/// How much of a function is searched. The one that is wanted has about 120 bytes.
const FUNCTION_BYTES: usize = 128;

/// The addresses of the library's parts.
#[derive(Default)]
pub struct Library {
    readable: Vec<Range<usize>>,
    code: Vec<Range<usize>>,
    /// The variables that have an initial value.
    variables: Vec<Range<usize>>,
    /// Constants that contain addresses, such as the vtables. They are writable only while the library is being loaded.
    relocated_constants: Range<usize>,
}

impl Library {
    pub fn loaded() -> Option<Self> {
        let mut library: Option<Self> = None;
        // SAFETY: the callback gets the type of pointer that it expects, and does not keep it.
        unsafe { libc::dl_iterate_phdr(Some(describe_if_chdb), (&raw mut library).cast()) };
        library
    }

    /// The first variable that points to a function which creates an object of the class with this mangled name. chDB
    /// must not be running.
    pub fn variable_for_creator_of(&self, class: &CStr) -> Option<*mut usize> {
        let points_to_creator = |variable: &usize| {
            self.word(*variable)
                .is_some_and(|function| self.creates(function, class))
        };
        self.variables
            .iter()
            .filter(|segment| !self.relocated_constants.contains(&segment.start))
            .flat_map(|segment| (segment.start.next_multiple_of(WORD)..segment.end).step_by(WORD))
            .find(points_to_creator)
            .map(ptr::with_exposed_provenance_mut)
    }

    /// A function that creates an object takes the address of its vtable.
    fn creates(&self, function: usize, class: &CStr) -> bool {
        let is_code = self.code.iter().any(|code| code.contains(&function));
        let Some(code) = self.bytes(function, FUNCTION_BYTES).filter(|_| is_code) else {
            return false;
        };

        addresses_taken(function, code).any(|address| self.is_vtable_of(address, class))
    }

    /// In the Itanium C++ ABI, the word before a vtable points to a `std::type_info`, and its second word to the name.
    fn is_vtable_of(&self, address: usize, class: &CStr) -> bool {
        let class = class.to_bytes_with_nul();
        let name = || {
            let type_info = self.word(address.checked_sub(WORD)?)?;
            self.bytes(self.word(type_info.checked_add(WORD)?)?, class.len())
        };
        self.relocated_constants.contains(&address) && name() == Some(class)
    }

    fn word(&self, address: usize) -> Option<usize> {
        let bytes = self.bytes(address, WORD)?.first_chunk()?;
        Some(usize::from_ne_bytes(*bytes))
    }

    fn bytes(&self, address: usize, length: usize) -> Option<&[u8]> {
        let end = address.checked_add(length)?;
        self.readable
            .iter()
            .find(|segment| segment.start <= address && end <= segment.end)?;
        // SAFETY: the bytes lie in a readable segment of a library that is never unloaded, and that is not running.
        Some(unsafe { slice::from_raw_parts(ptr::with_exposed_provenance(address), length) })
    }
}

/// # Safety
/// `info` must come from `dl_iterate_phdr`, and `found` must point to an `Option<Library>`.
unsafe extern "C" fn describe_if_chdb(
    info: *mut dl_phdr_info,
    _: usize,
    found: *mut c_void,
) -> c_int {
    // SAFETY: the loader passes a valid description, with a name and with as many headers as it says.
    let (base, path, headers) = unsafe {
        let info = &*info;
        let headers = slice::from_raw_parts(info.dlpi_phdr, info.dlpi_phnum.into());
        (info.dlpi_addr, CStr::from_ptr(info.dlpi_name), headers)
    };
    if !path.to_bytes().ends_with(b"libchdb.so") {
        return 0;
    }

    // SAFETY: the caller guarantees the type.
    let library = unsafe { &mut *found.cast::<Option<Library>>() }.insert(Library::default());
    for header in headers {
        let start = (base + header.p_vaddr) as usize;
        let segment = start..start + header.p_filesz as usize;
        if header.p_type == PT_GNU_RELRO {
            library.relocated_constants = segment;
        } else if header.p_type == PT_LOAD && header.p_flags & PF_R != 0 {
            library.readable.push(segment.clone());
            if header.p_flags & PF_X != 0 {
                library.code.push(segment);
            } else if header.p_flags & PF_W != 0 {
                library.variables.push(segment);
            }
        }
    }
    1
}

/// The targets of `lea register, [rip + distance]`. Other bytes may look like that instruction, and add stray addresses.
#[cfg(target_arch = "x86_64")]
fn addresses_taken(start: usize, code: &[u8]) -> impl Iterator<Item = usize> {
    code.windows(6).zip(start..).filter_map(|(bytes, address)| {
        let is_lea = bytes[0] == 0x8d && bytes[1] & 0xc7 == 0x05;
        let distance = i32::from_le_bytes(*bytes.last_chunk()?) as isize;
        is_lea.then_some((address + bytes.len()).wrapping_add_signed(distance))
    })
}

/// The targets of `adrp`, which computes a page of 4 KiB, with the `add` of an offset that follows it.
#[cfg(target_arch = "aarch64")]
fn addresses_taken(start: usize, code: &[u8]) -> impl Iterator<Item = usize> {
    let instructions = code.as_chunks().0;
    (0..instructions.len()).filter_map(move |index| {
        let mut rest = instructions[index..]
            .iter()
            .copied()
            .map(u32::from_le_bytes);
        let adrp = rest.next().filter(|it| it & 0x9f00_0000 == 0x9000_0000)?;
        let register = adrp & 0x1f;
        let add = rest.find(|it| it & 0xffc0_03e0 == 0x9100_0000 | (register << 5))?;

        // The signed number of pages has 21 bits, of which the lowest two are stored apart.
        let pages = (((adrp << 8) as i32 >> 13) << 2) | ((adrp >> 29) & 3) as i32;
        let page = ((start + 4 * index) & !0xfff).wrapping_add_signed((pages as isize) << 12);
        Some(page | ((add >> 10) & 0xfff) as usize)
    })
}
