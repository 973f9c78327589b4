//! The kinds of the catalog's records.

/// The first byte of a record's key. The bytes are on disk, so none may change, or be used again for another kind.
#[derive(Debug, Clone, Copy)]
#[repr(u8)]
pub(super) enum RecordKind {
    Position = b'p',
    Database = b'd',
    Table = b't',
    Series = b's',
    File = b'f',
    Tombstone = b'x',
    User = b'u',
    Garbage = b'g',
    LastRun = b'c',
    Backfill = b'b',
    Format = b'v',
    Identity = b'i',
    Applied = b'a',
    Result = b'q',
    Watermarks = b'w',
    Syncing = b'y',
    New = b'n',
    Digests = b'h',
    Commits = b'm',
    Clock = b'k',
    Rename = b'r',
    Migration = b'o',
    Verified = b'e',
    Corruption = b'j',
    Fence = b'z',
    RunsSettled = b'l',
    VersionCeiling = b'C',
    Organization = b'O',
    Token = b'T',
    Mapping = b'M',
    Task = b'K',
    Streams = b'S',
    Secrets = b'X',
    LostFile = b'L',
    Undelivered = b'U',
    Untrusted = b'R',
    LossWarning = b'W',
    FirstWrite = b'F',
    NewestMarks = b'N',
    ExportMark = b'E',
    MirrorMark = b'B',
    PeerRuns = b'P',
    Lineage = b'G',
    PurgedTombstone = b'Y',
    WalReached = b'H',
    Restored = b'Z',
    UnsettledWrites = b'A',
    PastDeletes = b'D',
    RunGaps = b'J',
    TokenUses = b'I',
    JobLedger = b'Q',
    DeletesKnownSince = b'V',
}

impl RecordKind {
    /// The key of the only record of this kind, or the prefix of the keys if there are several.
    pub(super) fn key(self) -> [u8; 1] {
        [self as u8]
    }
}
