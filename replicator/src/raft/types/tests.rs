//! The bytes that nodes store and send. Most of these types belong to the Raft library, and are encoded as arrays of their
//! fields, so an update of it can change them. A failure here means that a node could not read its own log, or could not
//! work with the previous release: keep the bytes, and convert the library's types.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::{EntryPayload, SnapshotMeta, Vote};

use super::*;

const NODE_ID: u64 = 0x0102_0304_0506_0708;

// MessagePack, in hexadecimal. `9N` begins an array of N values, `8N` a map, and `aN` a string.
const VOTE: &str = "92 92 03 cf0102030405060708 c3";
const LOG_ID: &str = "92 92 03 cf0102030405060708 cd012c";
/// Two sets of voters, and the addresses of those and of a learner.
const MEMBERSHIP: &str = "92 92 9101 920102 83 01 91a3613a31 02 91a3623a31 03 91a3633a31";
/// The name `Blank`.
const BLANK: &str = "a5426c616e6b";

fn vote() -> Vote<u64> {
    Vote::new_committed(3, NODE_ID)
}

fn log_id() -> LogId<u64> {
    LogId::new(CommittedLeaderId::new(3, NODE_ID), 300)
}

fn membership() -> openraft::Membership<u64, RaftNode> {
    let voters = vec![BTreeSet::from([1]), BTreeSet::from([1, 2])];
    let nodes: BTreeMap<u64, RaftNode> = [(1, "a:1"), (2, "b:1"), (3, "c:1")]
        .into_iter()
        .map(|(id, addr)| (id, RaftNode { addr: addr.into() }))
        .collect();
    openraft::Membership::new(voters, nodes)
}

fn entry(payload: EntryPayload<TypeConfig>) -> Entry {
    Entry {
        log_id: log_id(),
        payload,
    }
}

/// Checks both directions. Not all of these types can be compared, so the decoded value is printed and encoded again.
#[track_caller]
fn assert_bytes<T: Serialize + DeserializeOwned + Debug>(value: &T, hex: &str) {
    let hex = hex.replace(' ', "");
    let bytes: Vec<u8> = (0..hex.len())
        .step_by(2)
        .map(|index| u8::from_str_radix(&hex[index..index + 2], 16).unwrap())
        .collect();

    assert_eq!(encode(value).unwrap(), bytes, "{value:?}");

    let decoded: T = decode(&bytes).unwrap();
    assert_eq!(format!("{decoded:?}"), format!("{value:?}"));
    assert_eq!(encode(&decoded).unwrap(), bytes, "{decoded:?}");
}

#[test]
fn stored_vote_and_log_id_keep_their_bytes() {
    assert_bytes(&vote(), VOTE);
    assert_bytes(&Vote::<u64>::new(4, 1), "92 92 04 01 c2");
    assert_bytes(&log_id(), LOG_ID);
}

#[test]
fn each_kind_of_entry_keeps_its_bytes() {
    let proposal = Proposal {
        request_id: vec![0xaa, 0xbb],
        version: 7,
        change: vec![0xcc],
    };

    assert_bytes(&entry(EntryPayload::Blank), &format!("92 {LOG_ID} {BLANK}"));
    assert_bytes(
        &entry(EntryPayload::Normal(proposal)),
        &format!("92 {LOG_ID} 81 a64e6f726d616c 93 c402aabb 07 c401cc"),
    );
    assert_bytes(
        &entry(EntryPayload::Membership(membership())),
        &format!("92 {LOG_ID} 81 aa4d656d62657273686970 {MEMBERSHIP}"),
    );
}

#[test]
fn stored_membership_keeps_its_bytes() {
    let stored = RaftMembership::new(Some(log_id()), membership());

    assert_bytes(&stored, &format!("92 {LOG_ID} {MEMBERSHIP}"));
    assert_bytes(&RaftMembership::default(), "92 c0 92 90 80");
}

#[test]
fn header_of_a_snapshot_and_its_response_keep_their_bytes() {
    let meta = SnapshotMeta {
        last_log_id: Some(log_id()),
        last_membership: RaftMembership::new(None, membership()),
        snapshot_id: "id".into(),
    };

    assert_bytes(
        &(vote(), meta),
        &format!("92 {VOTE} 93 {LOG_ID} 92 c0 {MEMBERSHIP} a26964"),
    );
    assert_bytes(&SnapshotResponse { vote: vote() }, &format!("91 {VOTE}"));
}

#[test]
fn request_for_a_vote_and_its_response_keep_their_bytes() {
    let request = VoteRequest::new(vote(), Some(log_id()));
    let response = VoteResponse {
        vote: vote(),
        vote_granted: false,
        last_log_id: Some(log_id()),
    };

    assert_bytes(&request, &format!("92 {VOTE} {LOG_ID}"));
    assert_bytes(&response, &format!("93 {VOTE} c2 {LOG_ID}"));
}

#[test]
fn request_to_append_and_each_of_its_responses_keep_their_bytes() {
    type Response = AppendEntriesResponse<u64>;
    let request = AppendEntriesRequest::<TypeConfig> {
        vote: vote(),
        prev_log_id: None,
        entries: vec![entry(EntryPayload::Blank)],
        leader_commit: Some(log_id()),
    };

    assert_bytes(
        &request,
        &format!("94 {VOTE} c0 91 92 {LOG_ID} {BLANK} {LOG_ID}"),
    );
    assert_bytes(&Response::Success, "a753756363657373");
    assert_bytes(
        &Response::PartialSuccess(Some(log_id())),
        &format!("81 ae5061727469616c53756363657373 {LOG_ID}"),
    );
    assert_bytes(&Response::Conflict, "a8436f6e666c696374");
    assert_bytes(
        &Response::HigherVote(vote()),
        &format!("81 aa486967686572566f7465 {VOTE}"),
    );
}
