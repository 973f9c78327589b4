//! Environment variables that scale tests up.

/// The number in an environment variable, if it is set.
#[must_use]
pub fn optional_env_number(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    let number = text.parse();
    Some(number.unwrap_or_else(|_| panic!("{variable}={text} is not a number")))
}

/// The number in an environment variable, or the default.
#[must_use]
pub fn env_number(variable: &str, default: u64) -> u64 {
    optional_env_number(variable).unwrap_or(default)
}

/// The size of a costly test: `usual`, or `full` with `FULL_SIZE=1`, which the weekly workflow sets.
#[must_use]
pub fn size<T>(usual: T, full: T) -> T {
    if env_number("FULL_SIZE", 0) == 1 {
        full
    } else {
        usual
    }
}
