//! Where commands keep the files of a user. Follows the XDG Base Directory Specification.

use std::env::var_os;
use std::ffi::OsString;
use std::path::PathBuf;

/// `None` if the user has no home directory.
#[must_use]
pub fn config_directory() -> Option<PathBuf> {
    choose(var_os("XDG_CONFIG_HOME"), var_os("HOME"), ".config")
}

/// `None` if the user has no home directory.
#[must_use]
pub fn state_directory() -> Option<PathBuf> {
    choose(var_os("XDG_STATE_HOME"), var_os("HOME"), ".local/state")
}

/// The specification says to ignore relative paths.
fn choose(base: Option<OsString>, home: Option<OsString>, below_home: &str) -> Option<PathBuf> {
    let absolute =
        |value: Option<OsString>| value.map(PathBuf::from).filter(|path| path.is_absolute());
    let default = absolute(home).map(|home| home.join(below_home));
    Some(absolute(base).or(default)?.join("hyperbytedb"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_is_below_the_base_or_else_below_home() {
        let path = |base: &str| choose(Some(base.into()), Some("/home/a".into()), ".config");
        assert_eq!(path("/s"), Some("/s/hyperbytedb".into()));
        assert_eq!(path(""), Some("/home/a/.config/hyperbytedb".into()));
        assert_eq!(choose(None, None, ".config"), None);
    }
}
