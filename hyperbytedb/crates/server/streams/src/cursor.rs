//! The rule that keeps a stream from losing a value or leaving an old one behind. It knows no clock, network or storage.
//!
//! A *pass* notes a version as its end, sends the bucket's values from the cursor on, and moves the cursor to that end.
//! Values above the end are sent too, or a point that is rewritten every second would never be. Two things hold the cursor
//! below the end:
//!
//! - A request without a confirmation can land after a newer one, and bring back old values. Whatever replaces those values
//!   has a version from the end of the request's pass on. So the cursor stays there until the request can no longer land,
//!   and the next pass sends everything from the cursor on again.
//! - A node that has lacked points during a pass cannot vouch for it.

use std::time::Instant;

use storage::Version;

#[cfg(test)]
mod tests;

/// Later unconfirmed requests join the last entry. They must not join the only one, or it would never end on a link that
/// keeps failing. With more entries, values would be repeated more often.
const MAX_UNCONFIRMED: usize = 2;

/// One or more requests that may still take effect.
#[derive(Debug, Clone, Copy)]
struct UnconfirmedRequest {
    /// The lowest version that they could overwrite.
    newer_from: Version,
    until: Instant,
}

/// What the next pass sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PassStart {
    /// The values that have arrived since the last pass.
    NewValues,
    /// All values from the cursor on.
    AllValues,
    /// No pass has begun.
    Wait,
}

#[derive(Debug)]
pub(crate) struct Cursor {
    /// The destination has all lower values for good.
    version: Version,
    /// All lower values were on this node when the pass began. `None` between passes.
    pass_end: Option<Version>,
    /// Oldest first.
    unconfirmed: Vec<UnconfirmedRequest>,
    /// See [`Cursor::observe_round`].
    complete_since_round: Option<u64>,
}

impl Cursor {
    /// Continues from stored progress.
    pub fn resume(version: Version, pass_end: Option<Version>, round: Option<u64>) -> Self {
        Self {
            version,
            pass_end,
            unconfirmed: Vec::new(),
            complete_since_round: round,
        }
    }

    pub fn is_in_pass(&self) -> bool {
        self.pass_end.is_some()
    }

    /// Begins a pass. All values below `arrived_below` must be on this node. A backlog that `is_large` waits for the
    /// unconfirmed requests, instead of being sent twice.
    pub fn begin_pass(
        &mut self,
        now: Instant,
        arrived_below: Version,
        is_large: impl FnOnce() -> bool,
    ) -> PassStart {
        let may_land = |request: &UnconfirmedRequest| now < request.until;
        if self.unconfirmed.iter().any(may_land) && is_large() {
            return PassStart::Wait;
        }

        self.pass_end = Some(arrived_below.max(self.version));
        if self.unconfirmed.iter().all(may_land) {
            return PassStart::NewValues;
        }
        self.unconfirmed.retain(may_land);
        PassStart::AllValues
    }

    /// Records a request that may take effect `until` then. It belongs to the current pass, or to an earlier sender.
    pub fn record_unconfirmed(&mut self, until: Instant) {
        let newer_from = self.pass_end.unwrap_or(self.version);
        if let Some(last) = self.unconfirmed.get_mut(MAX_UNCONFIRMED - 1) {
            last.newer_from = last.newer_from.min(newer_from);
            last.until = last.until.max(until);
        } else {
            self.unconfirmed
                .push(UnconfirmedRequest { newer_from, until });
        }
    }

    /// When the last unconfirmed request can no longer take effect.
    pub fn unconfirmed_until(&self) -> Option<Instant> {
        self.unconfirmed.iter().map(|request| request.until).max()
    }

    /// `round` is `None` while the node lacks points. If it is the same number at two moments, the node has lacked none in
    /// between. Call this before the cursor is read or moved.
    pub fn observe_round(&mut self, round: Option<u64>) {
        let was_complete = round.is_some() && round == self.complete_since_round;
        self.complete_since_round = round;
        if was_complete {
            return;
        }

        // The points that were missing can have any version from the cursor on.
        if self.pass_end.is_some() {
            self.pass_end = Some(self.version);
        }
        for request in &mut self.unconfirmed {
            request.newer_from = self.version;
        }
    }

    /// Where the cursor will be when the pass has ended, as far as is known now.
    pub fn safe_cursor(&self) -> Version {
        let holds = self.unconfirmed.iter().map(|request| request.newer_from);
        let end = holds.fold(self.pass_end.unwrap_or(self.version), Version::min);
        end.max(self.version)
    }

    /// Ends a pass whose values are all delivered or refused, and returns the new cursor.
    pub fn end_pass(&mut self) -> Version {
        self.version = self.safe_cursor();
        self.pass_end = None;
        self.version
    }
}
