//! Says on standard error which configuration a command uses, where a forgotten `--config` would go unnoticed.

use client::output::warn;
use config::LoadedConfig;
use plumbing::files::is_visible;

/// The file of the packages' services. No command reads it unasked, because a recovery drill would then hit production.
const PACKAGED_FILE: &str = "/etc/hyperbytedb/node.toml";
const NO_FILE: &str =
    "note: no file was read, so the built-in settings and the environment variables apply";

/// Names the files that were read, or says that there was none.
pub(super) fn name_files(loaded: &LoadedConfig) {
    match loaded.file_names() {
        Some(files) => warn(&format!("note: the settings were read from {files}")),
        None if overlooks_packaged_file(loaded) => advise_packaged_file(loaded),
        None => warn(NO_FILE),
    }
}

/// Advises `--config` if no file was read, although this machine has that of the packages.
pub(super) fn advise_packaged_file(loaded: &LoadedConfig) {
    if overlooks_packaged_file(loaded) {
        warn(&format!(
            "{NO_FILE}. If you mean this machine's service, add --config {PACKAGED_FILE}"
        ));
    }
}

fn overlooks_packaged_file(loaded: &LoadedConfig) -> bool {
    loaded.file_names().is_none() && is_visible(PACKAGED_FILE)
}
