//! Decides whether a change is made. Does no I/O.

use correction_protocol::{Content, ValueChange};

use crate::clock::Version;

/// What a series has at one time in one field.
#[derive(Debug, Clone, Default)]
pub(super) struct FoundValue {
    /// As a query returns it.
    pub visible: Option<Content>,
    /// As it was written. It differs after `ALTER FIELD`.
    pub stored: Option<Content>,
    /// Zero if there is no value.
    pub version: Version,
}

impl FoundValue {
    /// The stored form counts too, because an undo may have restored a value that is cast by now.
    pub fn has(&self, content: Option<&Content>) -> bool {
        self.visible.as_ref() == content || content.is_some() && self.stored.as_ref() == content
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// New values are written even if they are there already. An undo must win over a removal whose proposal has timed
    /// out, but may still commit.
    Make,
    /// It could not be made now, but nothing is left to do.
    MadeAlready,
    Skip,
    Expired,
}

/// `found` has an entry for each value of the change. `reserved` is the version of the step.
pub(super) fn judge(
    change: &[ValueChange],
    found: &[FoundValue],
    reserved: Version,
    cutoff: i64,
) -> Verdict {
    if change.iter().any(|value| value.time.0 < cutoff) {
        return Verdict::Expired;
    }

    let is_as_expected = |(value, found): (&ValueChange, &FoundValue)| {
        (found.has(value.old.as_ref()) || found.has(value.new.as_ref()))
            && (value.is_condition() || found.version < reserved)
    };
    if change.iter().zip(found).all(is_as_expected) {
        return Verdict::Make;
    }

    if is_made(change, found) {
        Verdict::MadeAlready
    } else {
        Verdict::Skip
    }
}

/// Returns true if all values but the conditions have their new contents.
pub(super) fn is_made(change: &[ValueChange], found: &[FoundValue]) -> bool {
    let mut changed = change
        .iter()
        .zip(found)
        .filter(|(value, _)| !value.is_condition())
        .peekable();
    changed.peek().is_some() && changed.all(|(value, found)| found.has(value.new.as_ref()))
}
