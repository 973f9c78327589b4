//! Edits the marks that an export has recorded.

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::node::find_files;

/// Removes what an earlier release does not write from the state files of a Parquet export or an Iceberg table.
pub fn strip_marks(location: &Path) {
    edit_writers(location, |state, name| drop(state.remove(name)));
}

/// Calls `edit` with each JSON object that has the last writers, and the name of that member.
pub fn edit_writers(location: &Path, edit: impl Fn(&mut serde_json::Map<String, Value>, &str)) {
    let mut edited_count = 0;
    for path in find_files(location, ".json") {
        let mut state: Value =
            serde_json::from_slice(&fs::read(&path).expect("a file")).expect("JSON");
        let (object, name) = match state.get_mut("provenance") {
            Some(provenance) => (provenance, "writer"),
            None => (&mut state, "writers"),
        };
        if let Some(object) = object
            .as_object_mut()
            .filter(|object| object.contains_key(name))
        {
            edit(object, name);
            fs::write(&path, state.to_string()).expect("a file");
            edited_count += 1;
        }
    }
    assert!(edited_count > 0, "{} has no mark", location.display());
}
