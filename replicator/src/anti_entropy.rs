//! Anti-entropy: each node compares its data with that of its peers and fetches what it lacks.
//!
//! Replication and hinted handoff deliver WAL entries, but both have limits. Anti-entropy repairs what they cannot:
//! gaps left by a hint log or WAL that outgrew its limits, a node that starts empty or from an old disk, and
//! quarantined files. The storage engine's module `anti_entropy` defines the digests.
//!
//! # A session
//!
//! A `session` first compares one digest for each table. Where they differ, it narrows the time range from about a year
//! down to an hour, and then to single series (`plan`). It stops narrowing as soon as fetching the whole range is
//! cheaper. Equal replicas thus exchange very little, and the number of rows transferred depends on how much the
//! replicas differ, not on the size of the table. A range that is missing altogether is fetched in pieces of many days,
//! and small tables are fetched several at a time.
//!
//! A session only pulls. Fetched rows keep their versions and the higher version wins, so a node need not know which
//! side is right, and an interrupted session can simply be repeated. The peer gets what it lacks in a session of its
//! own. Before storing rows, a node waits until it has applied every schema change that the peer has applied; otherwise
//! it would discard rows of a database that it does not know yet.
//!
//! # When sessions run
//!
//! `task` runs one session at a time, in this order of priority:
//!
//! 1. The initial sync of an incomplete node (`initial_sync`). It has no rate limit, because the node
//!    cannot answer queries until it ends.
//! 2. A session for the points of lost files (`lost_files`), also without a rate limit.
//! 3. Sessions for values that a drop has removed by mistake (`own_gap`).
//! 4. A session with the peer that can close the most gaps. Entries that peers have from a silent origin count as a
//!    gap too (`heartbeat::undelivered`).
//! 5. A routine session at the configured interval, with each peer in turn. Only these can be disabled.
//!
//! Routine sessions skip two kinds of hours: those with unflushed points, because they differ while replication is
//! under way, and those that are about to expire. An initial sync or a session that closes a gap must miss nothing, so
//! it makes both nodes flush first and then includes those hours.
//!
//! # Tombstones
//!
//! A node that had discarded a tombstone could fetch the deleted points from a peer that still has them. `purge`
//! therefore discards tombstones only when every member has all older writes and deletes, and commits that step through
//! Raft. A node that is then reset to a state from before such a delete learns of the purge from a snapshot. Its
//! database sets all older points aside, and fetches those that still exist in an initial sync.

mod chunks;
pub mod compare;
pub mod initial_sync;
pub mod lost_files;
pub mod lost_gaps;
mod overwrites;
pub mod own_gap;
pub mod plan;
pub mod purge;
mod rate_limit;
pub mod replica;
pub mod session;
pub mod task;
