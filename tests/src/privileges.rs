//! The privileges that a test needs, which the end of its name declares.
//!
//! `scripts/test` selects tests by these endings. The name is checked even where the privilege is present, so that a
//! run as root notices a test that would fail for other users.

use std::process::Command;

const ROOT_ENDING: &str = "_as_root";
const NAMESPACE_ENDING: &str = "_in_namespace";

/// Returns true if this process runs as root.
#[must_use]
pub fn is_root() -> bool {
    let user = Command::new("id").arg("-u").output();
    user.is_ok_and(|user| user.stdout == b"0\n")
}

/// Called by whatever needs root, on the thread of the test.
///
/// # Panics
/// Without root, or if the test's name does not say that it needs root.
pub fn require_root() {
    require_name_ending(&[ROOT_ENDING]);
    assert!(
        is_root(),
        "this test needs root: run make test-root as root"
    );
}

/// Called by whatever creates namespaces, which some distributions allow only to root.
///
/// # Panics
/// If the test's name does not say so.
pub fn require_namespaces() {
    require_name_ending(&[NAMESPACE_ENDING, ROOT_ENDING]);
}

fn require_name_ending(endings: &[&str]) {
    // The test runner names the thread after the test.
    let thread = std::thread::current();
    let name = thread.name().unwrap_or_default();
    assert!(
        endings.iter().any(|ending| name.ends_with(ending)),
        "the name of the test {name:?} must end in {}",
        endings.join(" or ")
    );
}

#[cfg(test)]
mod tests {
    #[test]
    #[should_panic(expected = "must end in _as_root")]
    fn test_that_needs_root_fails_unless_its_name_says_so() {
        super::require_root();
    }
}
