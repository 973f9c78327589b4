//! Distinguishes shards that were never written to from shards whose files are lost.
//!
//! InfluxDB creates the directories of a shard when its first point is written. However, it precreates the next shard
//! group in `meta.db` half an hour before the latest group of a retention policy ends, even if there are no more
//! writes. Nothing records that a group was precreated. So a shard without files counts as never written only if all
//! the evidence is consistent with precreation.

use points::calendar::MINUTE_NS;

use crate::schema::ShardMeta;

/// The default of InfluxDB's `[shard-precreation] advance-period`, in nanoseconds. If a server used a longer period,
/// some of its precreated shards are not recognized as such.
const ADVANCE_PERIOD: i64 = 30 * MINUTE_NS;

/// The activity of a retention policy, as its files show it. Times are in nanoseconds since 1970.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PolicyActivity {
    /// An upper bound on when `meta.db` was last changed.
    pub meta_changed_at: i64,
    /// An upper bound on when a shard directory of the policy was last created or removed.
    pub shards_changed_at: i64,
    /// The highest ID among the shards of the policy that have files.
    pub last_written_id: Option<u64>,
}

pub(crate) fn was_never_written(shard: &ShardMeta, activity: PolicyActivity) -> bool {
    shard.continues_previous
        && activity.last_written_id < Some(shard.id)
        // A group further ahead was created by a point with a time in the future.
        && shard.start <= activity.meta_changed_at.saturating_add(ADVANCE_PERIOD)
        && activity.shards_changed_at < shard.start
        && activity.shards_changed_at <= activity.meta_changed_at
}
