//! Environment variables that make a test longer.

/// The number in an environment variable, if it is set.
#[must_use]
pub fn given(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    let number = text.parse();
    Some(number.unwrap_or_else(|_| panic!("{variable}={text} is not a number")))
}

/// The number in an environment variable, or the default.
#[must_use]
pub fn number(variable: &str, otherwise: u64) -> u64 {
    given(variable).unwrap_or(otherwise)
}
