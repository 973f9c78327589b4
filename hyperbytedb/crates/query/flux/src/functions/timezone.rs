//! The package `timezone`, whose records are the values of `option location` and of the parameter `location`.

use super::Function;
use super::arguments::Text;
use super::declare::{constants, declare};
use crate::time::{Duration, Location};

pub(super) const CONSTANTS: &[Function] = constants! {
    /// UTC, unless the script sets this option.
    "location" => Location::default().to_value();
    /// The default location.
    "timezone.utc" => Location::default().to_value();
};

pub(super) const FUNCTIONS: &[Function] = declare! {
    Scalar, call;
    /// A location whose clocks are always `offset` ahead of UTC.
    "timezone.fixed"(offset: Duration) => Location::new("UTC", offset).map(Location::to_value);
    /// The location of a time zone, such as `Europe/Berlin`.
    "timezone.location"(name: Text) => Location::new(name, Duration::ZERO).map(Location::to_value);
};
