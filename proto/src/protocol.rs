//! The protocol numbers, which decide whether two programs work together.
//!
//! A release knows its own number, and at most the one before it. Members, and the two programs of a node, work together
//! only if they share a number. `CONTRIBUTING.md` says when to raise it.

use crate::v1::{Protocol, StateResponse};

/// The lowest and the highest number that this build knows.
pub const PROTOCOL_VERSIONS: Protocol = Protocol { min: 6, max: 7 };
/// The first number whose nodes know the change `roll_up`. It goes when the lowest number reaches it.
pub const ROLL_UP_PROTOCOL: u32 = 7;

const _: () = assert!(PROTOCOL_VERSIONS.max - PROTOCOL_VERSIONS.min <= 1);

impl Protocol {
    /// The numbers that both sides know; `None` if there are none.
    #[must_use]
    pub fn shared_with(self, other: Self) -> Option<Self> {
        let shared = Self {
            min: self.min.max(other.min),
            max: self.max.min(other.max),
        };
        (shared.min <= shared.max).then_some(shared)
    }
}

impl StateResponse {
    /// The numbers that the database knows.
    #[must_use]
    pub fn protocols(&self) -> Protocol {
        Protocol {
            min: self.min_protocol,
            max: self.protocol,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_ranges_share_exactly_the_numbers_that_are_in_both() {
        let ranges = || (0..5).flat_map(|min| (min..5).map(move |max| Protocol { min, max }));
        let numbers = |range: Protocol| range.min..=range.max;

        for (a, b) in ranges().flat_map(|a| ranges().map(move |b| (a, b))) {
            let expected = Vec::from_iter(numbers(a).filter(|it| numbers(b).contains(it)));
            let shared = a.shared_with(b);
            assert_eq!(shared.is_none(), expected.is_empty(), "{a:?} {b:?}");
            assert!(shared.into_iter().flat_map(numbers).eq(expected));
        }
    }
}
