//! Generates random changes. They use only a few names and timestamps, so that changes on the two servers often
//! collide.

use process_tests::random::SeededRng;
use serde_json::{Value, json};

use crate::migrate_model::change::{
    AUTOGEN, Change, DeleteRequest, Point, Policy, PolicyChange, Series, UserChange, WriteRequest,
};
use crate::migrate_model::state::Schema;

pub const DAY: i64 = 86_400_000_000_000;
/// A Monday, which is when a weekly shard begins.
pub const MONDAY: i64 = 1_704_067_200_000_000_000;

pub const DATABASES: [&str; 3] = ["d0", "d1", "d2"];
pub const USERS: [&str; 3] = ["ann", "bob", "cy"];
pub const FIELDS: [&str; 4] = ["f", "i", "b", "s"];
const POLICIES: [&str; 2] = [AUTOGEN, "archive"];
const MEASUREMENTS: [&str; 2] = ["cpu", "disk io"];
const HOSTS: [&str; 2] = ["a", "b"];
/// Time offsets that span three weeks and include both ends of a shard.
const TIMES: [i64; 6] = [0, 1, DAY, 7 * DAY - 1, 7 * DAY, 15 * DAY];
/// Retention durations in hours. All are long enough that no point expires.
const DURATIONS: [u64; 4] = [0, 700_000, 800_000, 900_000];

#[derive(Debug)]
pub struct ChangeGenerator {
    pub rng: SeededRng,
    /// Makes values and passwords unique, so that each one identifies the change that produced it.
    serial: u32,
}

impl ChangeGenerator {
    pub fn new(seed: u64) -> Self {
        Self {
            rng: SeededRng::new(seed),
            serial: 0,
        }
    }

    pub fn one_in(&mut self, count: usize) -> bool {
        self.rng.below(count) == 0
    }

    pub fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        items[self.rng.below(items.len())].clone()
    }

    pub fn next_serial(&mut self) -> u32 {
        self.serial += 1;
        self.serial
    }

    /// A new value whose type depends on the field's name.
    pub fn value(&mut self, field: &str) -> Value {
        let serial = self.next_serial();
        match field {
            "f" => json!(f64::from(serial) + 0.5),
            "i" => json!(serial),
            "b" => json!(self.one_in(2)),
            _ => json!(format!("s \"{serial}\"")),
        }
    }

    /// A change that a server with this schema must accept.
    pub fn change(&mut self, schema: &Schema) -> Change {
        loop {
            let change = match self.rng.below(20) {
                0..=10 => self.point_change(schema),
                11..=12 => self.database_change(schema),
                13..=15 => self.policy_change(schema),
                _ => Some(self.user_change(schema)),
            };
            if let Some(change) = change {
                return change;
            }
        }
    }

    /// Generates a write or a delete. Returns `None` if the randomly chosen database or policy does not exist.
    pub fn point_change(&mut self, schema: &Schema) -> Option<Change> {
        let database = self.pick(&DATABASES);
        let policy = self.pick(&POLICIES);
        schema.databases.get(database)?.policies.get(policy)?;
        Some(if self.one_in(3) {
            Change::Delete(self.delete(database))
        } else {
            self.write(database, policy, 6)
        })
    }

    pub fn write(&mut self, database: &str, policy: &str, max_points: usize) -> Change {
        let count = 1 + self.rng.below(max_points);
        Change::Write(WriteRequest {
            database: database.to_string(),
            policy: policy.to_string(),
            points: (0..count).map(|_| self.point()).collect(),
        })
    }

    fn point(&mut self) -> Point {
        let series = Series {
            measurement: self.pick(&MEASUREMENTS).to_string(),
            host: self.pick(&HOSTS).to_string(),
            rack: self.pick(&["", "", "r1"]).to_string(),
        };
        let required = self.pick(&FIELDS);
        let mut fields = Vec::new();
        for field in FIELDS {
            if field == required || self.one_in(3) {
                fields.push((field.to_string(), self.value(field)));
            }
        }
        Point {
            series,
            fields,
            time: MONDAY + self.pick(&TIMES),
        }
    }

    fn delete(&mut self, database: &str) -> DeleteRequest {
        let (first, second) = (self.pick(&TIMES), self.pick(&TIMES));
        let time = MONDAY + first.min(second)..MONDAY + first.max(second) + 1;
        DeleteRequest {
            database: database.to_string(),
            measurement: (!self.one_in(5)).then(|| self.pick(&MEASUREMENTS).to_string()),
            host: (!self.one_in(3)).then(|| self.pick(&HOSTS).to_string()),
            time: (!self.one_in(3)).then_some(time),
        }
    }

    fn database_change(&mut self, schema: &Schema) -> Option<Change> {
        let name = self.pick(&DATABASES).to_string();
        let existed = schema.databases.contains_key(&name);
        match (existed, self.rng.below(4)) {
            (false, _) | (true, 0) => Some(Change::CreateDatabase { name, existed }),
            (true, 1) => None,
            (true, _) => Some(Change::DropDatabase(name)),
        }
    }

    pub fn create_policy(&mut self) -> PolicyChange {
        PolicyChange::Create(Policy {
            duration: self.pick(&DURATIONS),
            shard_duration: self.pick(&[24, 168]),
        })
    }

    /// Never alters a shard duration: InfluxDB would create overlapping shards, and show some points twice.
    fn policy_change(&mut self, schema: &Schema) -> Option<Change> {
        let (database, name) = (self.pick(&DATABASES), self.pick(&POLICIES));
        let exists = schema.databases.get(database)?.policies.contains_key(name);
        let change = match (exists, self.rng.below(4)) {
            (false, _) => self.create_policy(),
            (true, 0) => PolicyChange::Drop,
            (true, 1) => PolicyChange::MakeDefault,
            (true, _) => PolicyChange::SetDuration(self.pick(&DURATIONS)),
        };
        Some(Change::Policy {
            database: database.to_string(),
            name: name.to_string(),
            change,
        })
    }

    pub fn user_change(&mut self, schema: &Schema) -> Change {
        let name = self.pick(&USERS).to_string();
        let password = format!("secret{}", self.next_serial());
        let database = self.pick(&DATABASES).to_string();
        let can_grant = schema.databases.contains_key(&database);
        let privilege = self.pick(&[1, 2, 3, 3]);
        let admin = self.one_in(3);
        let change = match self.rng.below(9) {
            _ if !schema.users.contains_key(&name) => UserChange::Create { password, admin },
            0..=2 if can_grant => UserChange::Grant {
                database,
                privilege,
            },
            3..=4 if can_grant => UserChange::Revoke {
                database,
                privilege,
            },
            5 => UserChange::Drop,
            6 => UserChange::SetAdmin(admin),
            _ => UserChange::SetPassword(password),
        };
        Change::User { name, change }
    }
}
