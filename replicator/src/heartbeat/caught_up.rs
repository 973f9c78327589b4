//! Decides from heartbeats whether a node has all points.

use proto::v1::Introduction;

use super::introduction::sender_address;

/// Whether one of the `senders` has a backlog of undelivered entries for `node`.
#[must_use]
pub fn is_behind<'a>(
    node: &Introduction,
    senders: impl IntoIterator<Item = &'a Introduction>,
) -> bool {
    let address = sender_address(node);
    senders
        .into_iter()
        .any(|sender| sender.behind.contains(&address))
}

/// Whether a node is complete and none of the `senders` reports a backlog for it.
#[must_use]
pub fn is_caught_up<'a>(
    node: &Introduction,
    senders: impl IntoIterator<Item = &'a Introduction>,
) -> bool {
    node.is_whole && !is_behind(node, senders)
}
