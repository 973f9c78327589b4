//! The version that a step of a correction or of a merge has reserved.

use parking_lot::Mutex;

use crate::clock::Version;

#[derive(Default)]
pub(crate) struct ReservationState {
    /// Held during a whole reservation; a node has one at a time.
    pub turn: Mutex<()>,
    /// Set under the `positions` lock. A write with this version may still come.
    pub version: Mutex<Option<Version>>,
}
