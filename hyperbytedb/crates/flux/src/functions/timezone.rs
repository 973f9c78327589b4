//! The package `timezone`, whose records are the values of `option location` and of the parameter `location`.

use super::{Function, required};
use crate::time::{Duration, Location};

#[rustfmt::skip]
pub(super) const FUNCTIONS: &[Function] = &[
    Function::constant("location", "UTC, unless the script sets this option.", || Location::default().to_value()),
    Function::constant("timezone.utc", "The default location.", || Location::default().to_value()),
    Function::scalar("timezone.fixed", &[required("offset")],
        "A location whose clocks are always `offset` ahead of UTC.",
        |call| Location::new("UTC", call.duration("offset")?).map(Location::to_value)),
    Function::scalar("timezone.location", &[required("name")], "The location of a time zone, such as `Europe/Berlin`.",
        |call| Location::new(call.string("name")?, Duration::ZERO).map(Location::to_value)),
];
