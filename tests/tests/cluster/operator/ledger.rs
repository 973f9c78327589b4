//! Clients that write and delete throughout a test, and the record of what they were told.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::{SystemTime, UNIX_EPOCH};

use process_tests::Client;
use process_tests::random::SeededRng;

pub const SCHEMA: &str = "CREATE DATABASE d; CREATE CONTINUOUS QUERY q ON d BEGIN \
                          SELECT count(v) AS n INTO rollup FROM live GROUP BY time(1s) END";
const SECOND_NS: u64 = 1_000_000_000;
/// The points that are rolled up lie this far ahead, so that a write is usually acknowledged before its run is due.
const LEAD_NS: u64 = 3 * SECOND_NS;

pub fn now_ns() -> u64 {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    elapsed.as_nanos().try_into().unwrap()
}

/// One write. It has a point in `m`, which may be deleted, and one in `live`, which is rolled up.
#[derive(Debug, Clone, Copy)]
struct LedgerEntry {
    node: usize,
    must_exist: bool,
    must_be_counted: bool,
    is_deleted: bool,
}

/// All writes, by their time.
#[derive(Debug, Default)]
pub struct Ledger(Mutex<BTreeMap<u64, LedgerEntry>>);

/// The ledger at an earlier moment.
pub struct LedgerSnapshot(BTreeMap<u64, LedgerEntry>);

impl Ledger {
    pub fn write(&self, node: usize, client: &Client) {
        let time = now_ns() + LEAD_NS;
        let mut entry = LedgerEntry {
            node,
            must_exist: false,
            must_be_counted: false,
            is_deleted: false,
        };
        self.0.lock().unwrap().insert(time, entry);
        let reply = client.try_write("d", &format!("m v=1 {time}\nlive v=1 {time}"));
        entry.must_exist = reply.is_ok_and(|reply| reply.status == 204);
        entry.must_be_counted = entry.must_exist && now_ns() < time;
        self.0.lock().unwrap().insert(time, entry);
    }

    /// Deletes one of the acknowledged points, if there is one.
    pub fn delete(&self, client: &Client, rng: &mut SeededRng) {
        let time = {
            let mut entries = self.0.lock().unwrap();
            let newest_first = entries
                .iter_mut()
                .rev()
                .filter(|(_, entry)| entry.must_exist);
            // Within a millisecond, the versions of two nodes need not follow the order of events.
            let Some((time, entry)) = { newest_first }.nth(1 + rng.below(20)) else {
                return;
            };
            entry.must_exist = false;
            *time
        };
        let reply = client.try_query("d", &format!("DELETE FROM m WHERE time = {time}"));
        if reply.is_ok_and(|reply| reply.status == 200 && !reply.text().contains("error")) {
            self.0.lock().unwrap().get_mut(&time).unwrap().is_deleted = true;
        }
    }

    /// Accepts that writes to a node may be lost, as a command has warned.
    pub fn excuse(&self, node: usize) {
        let mut entries = self.0.lock().unwrap();
        for entry in entries.values_mut().filter(|entry| entry.node == node) {
            (entry.must_exist, entry.must_be_counted) = (false, false);
        }
    }

    pub fn snapshot(&self) -> LedgerSnapshot {
        LedgerSnapshot(self.0.lock().unwrap().clone())
    }

    /// Checks that a node has all writes and deletes of a snapshot, and returns the times of its points.
    pub fn check_points(
        &self,
        before: &LedgerSnapshot,
        client: &Client,
    ) -> Result<BTreeSet<u64>, String> {
        let stored: BTreeSet<u64> = select(client, "v FROM m")?.into_keys().collect();
        let after = self.0.lock().unwrap();
        for (time, entry) in &before.0 {
            match stored.contains(time) {
                true if entry.is_deleted => return Err(format!("{time} was revived: {entry:?}")),
                // A delete may have begun meanwhile.
                false if entry.must_exist && after[time].must_exist => {
                    return Err(format!("{time} is lost: {entry:?}"));
                }
                _ => {}
            }
        }
        Ok(stored)
    }

    /// Checks that each interval counts its points. No client may be writing.
    pub fn check_roll_up(&self, client: &Client) -> Result<(), String> {
        let counts = select(client, "n FROM rollup")?;
        let mut bounds = BTreeMap::<u64, (u64, u64)>::new();
        for (time, entry) in self.0.lock().unwrap().iter() {
            let (least, most) = bounds.entry(time - time % SECOND_NS).or_default();
            *least += u64::from(entry.must_be_counted);
            *most += 1;
        }
        for (start, (least, most)) in bounds {
            let count = counts.get(&start).copied().unwrap_or(0);
            if !(least..=most).contains(&count) {
                return Err(format!(
                    "the interval at {start} counts {count}, not {least} to {most}"
                ));
            }
        }
        Ok(())
    }

    pub fn summary(&self) -> String {
        let entries = self.0.lock().unwrap();
        let kept = entries.values().filter(|entry| entry.must_exist).count();
        let deleted = entries.values().filter(|entry| entry.is_deleted).count();
        assert!(kept > 0, "no write was acknowledged");
        format!("{kept} points kept, {deleted} deleted")
    }
}

/// The values of one field, by time.
fn select(client: &Client, source: &str) -> Result<BTreeMap<u64, u64>, String> {
    let target = format!("/query?db=d&epoch=ns&q=SELECT+{}", source.replace(' ', "+"));
    let reply = client.send("GET", &target, &[], ());
    let reply = reply.map_err(|error| error.to_string())?;
    if reply.status != 200 || reply.text().contains("error") {
        return Err(reply.text());
    }
    let body = reply.json();
    let rows = body["results"][0]["series"][0]["values"].as_array();
    let rows = rows.into_iter().flatten();
    Ok(rows
        .map(|row| (row[0].as_u64().unwrap(), row[1].as_u64().unwrap()))
        .collect())
}
