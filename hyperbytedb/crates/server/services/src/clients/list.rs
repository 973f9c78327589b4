//! Keeps the clients in memory, and forgets some when there are too many.

use std::hash::BuildHasher;
use std::mem::{Discriminant, discriminant};
use std::time::{Duration, Instant};

use daemon::throttle::CauseThrottle;
use foldhash::fast::RandomState;
use hashbrown::HashTable;
use parking_lot::Mutex;
use points::calendar::DAY_NS;
use storage::{Action, Bucket, Engine, Schema};

use super::clock::clock_warning;
use super::{Destination, Problem, Receipt, Sender, SenderLogin, explain};

/// The most clients that have stored a point, and the most that have not. With a share of their own, the latter cannot
/// push out the former.
const MAX_WORKING_CLIENTS: usize = 2000;
const MAX_REFUSED_CLIENTS: usize = 500;
/// A full share forgets this part of its clients at once, because finding them takes a pass over all.
const FORGOTTEN_DIVISOR: usize = 8;
/// A client that has come back within this time is forgotten last.
const REGULAR_WITHIN_NS: i64 = DAY_NS;

#[derive(Debug, Clone)]
pub struct LastProblem {
    pub time_ns: i64,
    pub problem: Problem,
    /// `None` if the client's names led nowhere.
    pub destination: Option<Destination>,
}

/// A sender, with its writes since it was first listed.
#[derive(Debug, Clone)]
pub struct Client {
    pub sender: Sender<'static>,
    /// When points were last stored.
    pub last_write_ns: Option<i64>,
    /// The newest timestamp of that write.
    pub newest_point_ns: Option<i64>,
    pub points: u64,
    pub refused_requests: u64,
    pub refused_points: u64,
    /// The last problem of each sort, newest first. A bad line must not erase the news that points lie in 1970.
    pub problems: Vec<LastProblem>,
    requests: u64,
}

impl Client {
    fn new(sender: Sender<'static>) -> Self {
        Self {
            sender,
            last_write_ns: None,
            newest_point_ns: None,
            points: 0,
            refused_requests: 0,
            refused_points: 0,
            problems: Vec::new(),
            requests: 0,
        }
    }

    /// Says what looks wrong about the times of the last write, unless a problem of that write says it already.
    #[must_use]
    pub fn clock_warning(&self) -> Option<String> {
        let arrival_ns = self.last_write_ns?;
        let is_explained = self
            .problems
            .iter()
            .any(|last| last.time_ns == arrival_ns && last.problem.is_accepted());
        if is_explained {
            return None;
        }

        clock_warning(self.newest_point_ns?, arrival_ns)
    }

    fn is_working(&self) -> bool {
        self.last_write_ns.is_some()
    }

    fn problem_time_ns(&self) -> Option<i64> {
        self.problems.first().map(|problem| problem.time_ns)
    }

    fn add_problem(&mut self, mut last: LastProblem) {
        let same_sort = self
            .problems
            .iter()
            .position(|known| known.problem.is_same_sort(&last.problem));
        if let Some(index) = same_sort {
            let replaced = self.problems.remove(index);
            last.problem.add_measurements(&replaced.problem);
        }
        self.problems.insert(0, last);
    }

    /// The clients with the lowest value are forgotten first.
    fn claim_to_stay(&self, now_ns: i64) -> (bool, Option<i64>) {
        let seen_ns = self.last_write_ns.max(self.problem_time_ns());
        let is_regular =
            self.requests > 1 && seen_ns > Some(now_ns.saturating_sub(REGULAR_WITHIN_NS));
        (is_regular, seen_ns)
    }
}

#[derive(Debug, Default)]
struct Clients {
    table: HashTable<Client>,
    hasher: RandomState,
    working_count: usize,
    forgotten_count: u64,
}

impl Clients {
    fn add(
        &mut self,
        sender: &Sender<'_>,
        receipt: &Receipt,
        problem: Option<LastProblem>,
        now_ns: i64,
    ) {
        let hash = self.hasher.hash_one(sender);
        let hasher = &self.hasher;
        let client = self
            .table
            .entry(
                hash,
                |client| sender.is(&client.sender),
                |client| hasher.hash_one(&client.sender),
            )
            .or_insert_with(|| Client::new(sender.to_kept()))
            .into_mut();

        client.requests += 1;
        client.points += receipt.stored_points as u64;
        client.refused_requests += u64::from(receipt.is_refusal());
        client.refused_points += receipt.refused_points as u64;
        if receipt.stored_points > 0 {
            client.newest_point_ns = receipt.newest_ns;
        }
        if let Some(problem) = problem {
            client.add_problem(problem);
        }
        if receipt.stored_points > 0 && client.last_write_ns.replace(now_ns).is_none() {
            self.working_count += 1;
        }

        if self.working_count > MAX_WORKING_CLIENTS {
            self.forget_some(true, now_ns);
        } else if self.table.len() - self.working_count > MAX_REFUSED_CLIENTS {
            self.forget_some(false, now_ns);
        }
    }

    /// Makes room in the share of the working clients, or in that of the others.
    #[cold]
    fn forget_some(&mut self, is_working: bool, now_ns: i64) {
        let mut claims: Vec<_> = self
            .table
            .iter()
            .filter(|client| client.is_working() == is_working)
            .map(|client| client.claim_to_stay(now_ns))
            .collect();
        let index = claims.len() / FORGOTTEN_DIVISOR;
        let highest_forgotten = *claims.select_nth_unstable(index).1;

        let count_before = self.table.len();
        self.table.retain(|client| {
            client.is_working() != is_working || client.claim_to_stay(now_ns) > highest_forgotten
        });

        let forgotten_count = count_before - self.table.len();
        self.forgotten_count += forgotten_count as u64;
        if is_working {
            self.working_count -= forgotten_count;
        }
    }
}

/// The clients at one moment.
#[derive(Debug)]
pub struct Listing {
    /// Those with the latest problems come first, and then those with the latest writes.
    pub clients: Vec<Client>,
    /// How often a client was removed to make room.
    pub forgotten_count: u64,
    /// For how long the list has been kept.
    pub age: Duration,
}

/// The clients that have written to this node since it started.
#[derive(Debug)]
pub struct ClientList {
    clients: Mutex<Clients>,
    /// By the kind of problem and the database.
    time_warnings: Mutex<CauseThrottle<(Discriminant<Problem>, String)>>,
    started: Instant,
}

impl Default for ClientList {
    fn default() -> Self {
        Self {
            clients: Mutex::default(),
            time_warnings: Mutex::default(),
            started: Instant::now(),
        }
    }
}

impl ClientList {
    /// Adds a write that has ended at `time_ns`. Without a problem, it allocates nothing for a known client.
    pub fn record(&self, sender: &Sender<'_>, receipt: &Receipt, time_ns: i64, engine: &Engine) {
        match &receipt.problem {
            Some(problem) => self.record_problem(sender, receipt, problem, time_ns, engine),
            None if receipt.stored_points > 0 => {
                self.clients.lock().add(sender, receipt, None, time_ns)
            }
            None => {}
        }
    }

    #[cold]
    fn record_problem(
        &self,
        sender: &Sender<'_>,
        receipt: &Receipt,
        problem: &Problem,
        time_ns: i64,
        engine: &Engine,
    ) {
        let (destination, has_database) = engine.with_schema(|schema| {
            let destination = sender.bucket(schema, time_ns).map(Destination::from);
            (
                destination,
                sender.existing_database(schema, time_ns).is_some(),
            )
        });

        let mut sender = sender.clone();
        if destination.is_none() {
            sender.hide_secrets();
        }

        // The client must not learn which databases exist, but the administrator may.
        let problem = match problem {
            Problem::MissingRight if !has_database => Problem::UnknownDatabase,
            Problem::MissingRight | Problem::UnknownDatabase
                if has_database && destination.is_none() =>
            {
                Problem::UnknownPolicy
            }
            Problem::MissingRight => engine
                .with_schema(|schema| explain_token_refusal(&sender, schema, time_ns))
                .unwrap_or(Problem::MissingRight),
            other => other.clone(),
        };
        let last = LastProblem {
            time_ns,
            problem,
            destination,
        };

        if matches!(
            last.problem,
            Problem::WrongUnit { .. } | Problem::TimesAhead { .. }
        ) {
            self.warn_of_times(&sender, &last);
        }
        self.clients
            .lock()
            .add(&sender, receipt, Some(last), time_ns);
    }

    fn warn_of_times(&self, sender: &Sender<'_>, last: &LastProblem) {
        let Some(Destination { database, .. }) = &last.destination else {
            return;
        };
        let cause = (discriminant(&last.problem), database.clone());
        if !self.time_warnings.lock().is_due(cause) {
            return;
        }

        let (user, token) = sender.login.for_log();
        tracing::warn!(
            kind = explain(sender, last).kind,
            route = &*sender.route,
            database,
            address = sender.address.map(tracing::field::display),
            user,
            token,
            "the timestamps of a write look wrong; `hyperbytedb clients` says what to change"
        );
    }

    #[must_use]
    pub fn list(&self) -> Listing {
        let (mut clients, forgotten_count) = {
            let clients = self.clients.lock();
            (
                Vec::from_iter(clients.table.iter().cloned()),
                clients.forgotten_count,
            )
        };
        clients.sort_by_key(|client| {
            std::cmp::Reverse((client.problem_time_ns(), client.last_write_ns))
        });

        Listing {
            clients,
            forgotten_count,
            age: self.started.elapsed(),
        }
    }
}

/// Finds the change that has cut off a token, which a new token with the same rights would not mend.
fn explain_token_refusal(sender: &Sender<'_>, schema: &Schema, now_ns: i64) -> Option<Problem> {
    let SenderLogin::Token(id) = sender.login else {
        return None;
    };
    let token = schema.organization.token(id)?;
    let bucket = sender.bucket(schema, now_ns)?;
    let is_meant_for =
        |bucket: &Bucket<'_>| auth::token_is_meant_for(token, Action::Write, bucket, schema);

    if is_meant_for(&bucket) {
        return auth::is_token_held_back(token, schema).then(|| Problem::UserLacksRight {
            user: token.user.clone(),
        });
    }
    if sender.names_policy() || !bucket.is_default() {
        return None;
    }

    let other = bucket.database.buckets().find(is_meant_for)?;
    Some(Problem::NotDefaultPolicy {
        policy: other.policy.name.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::Protocol;

    fn add(clients: &mut Clients, agent: &str, stored_points: usize, now_ns: i64) {
        let sender = Sender {
            address: None,
            forwarded_for: None,
            login: SenderLogin::Nobody,
            agent: agent.as_bytes().into(),
            protocol: Protocol::V1,
            route: "/write".into(),
            database: "d".into(),
            policy: "".into(),
        };
        let receipt = Receipt {
            stored_points,
            ..Receipt::default()
        };
        let problem = (stored_points == 0).then_some(LastProblem {
            time_ns: now_ns,
            problem: Problem::WrongPassword,
            destination: None,
        });

        clients.add(&sender, &receipt, problem, now_ns);
    }

    fn has(clients: &Clients, agent: &str) -> bool {
        clients
            .table
            .iter()
            .any(|client| client.sender.agent == agent.as_bytes())
    }

    #[test]
    fn flood_pushes_out_no_working_client_and_no_client_that_has_come_back() {
        for stored_by_flood in [0, 1] {
            let mut clients = Clients::default();
            add(&mut clients, "once", 1, 0);
            for now_ns in [1, 2] {
                add(&mut clients, "regular", 1, now_ns);
                add(&mut clients, "failing", 0, now_ns);
            }

            for number in 3..10_000 {
                add(
                    &mut clients,
                    &format!("flood {number}"),
                    stored_by_flood,
                    number,
                );
                assert!(clients.working_count <= MAX_WORKING_CLIENTS);
                assert!(clients.table.len() - clients.working_count <= MAX_REFUSED_CLIENTS);
            }

            let listed =
                ["once", "regular", "failing", "flood 9999"].map(|agent| has(&clients, agent));
            assert_eq!(listed, [stored_by_flood == 0, true, true, true]);
            assert_eq!(clients.table.len() as u64 + clients.forgotten_count, 10_000);
        }
    }

    #[test]
    fn client_with_a_long_agent_has_one_entry_with_a_bounded_text() {
        let mut clients = Clients::default();
        for now_ns in 0..3 {
            add(&mut clients, &"ä".repeat(5000), 1, now_ns);
        }

        let listed: Vec<_> = clients
            .table
            .iter()
            .map(|client| (client.sender.agent.len(), client.points))
            .collect();
        assert_eq!(listed, [(128, 3)]);
    }
}
