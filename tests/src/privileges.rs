//! The privileges that a test needs, which the end of its name declares.
//!
//! `scripts/test` selects tests by these endings, and `scripts/lib/test-wrapper` takes root's powers from the others.
//! The name is checked even where the privilege is present, so that `cargo test --workspace` as root notices a wrong one.

use std::fs;

const ROOT_ENDING: &str = "_as_root";
const NAMESPACE_ENDING: &str = "_in_namespace";
/// The bit of `CAP_SYS_ADMIN`, which mounts and namespaces need.
const ADMINISTRATION: u64 = 1 << 21;

/// Returns true if this process has root's powers. Its user ID does not tell, because a test may have lost them.
#[must_use]
pub fn is_root() -> bool {
    let status = fs::read_to_string("/proc/self/status").expect("the state of this process");
    let mask = status.lines().find_map(|line| line.strip_prefix("CapEff:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.expect("the capabilities of this process") & ADMINISTRATION != 0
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
    use crate::{environment, tests_path, tools};

    #[test]
    #[should_panic(expected = "must end in _as_root")]
    fn test_that_needs_root_fails_unless_its_name_says_so() {
        super::require_root();
    }

    #[test]
    fn wrapper_takes_roots_powers_from_a_test_as_root() {
        super::require_root();
        let mut wrapper = environment::command(tests_path("../scripts/lib/test-wrapper"));
        let status = tools::run(wrapper.args(["cat", "/proc/self/status"]));
        assert!(status.contains("CapEff:\t0000000000000000"), "{status}");
    }
}
