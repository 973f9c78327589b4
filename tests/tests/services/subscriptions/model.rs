//! Random schema changes, writes, failing destinations and restarts, compared with a model.
//!
//! Each write owes its points to the subscriptions that its policy has at that moment: once to each destination of mode
//! `ALL`, once to the destinations of mode `ANY` together. Every owed point must arrive once and in order, or be counted
//! as lost, and nothing else may arrive.

use std::collections::BTreeSet;

use process_tests::random::{SeededRng, seeds};
use process_tests::{Client, Node, Sandbox, wait};

use super::receiver::Receiver;
use super::{logged_losses, subscriber_counter};

const STEPS: usize = 250;
const DATABASES: [&str; 3] = ["a", "b", "c"];
const POLICIES: [&str; 2] = ["autogen", "other"];
const RECEIVERS: usize = 5;
/// The first receivers never fail, so whoever has one of them must lose nothing.
const RELIABLE_RECEIVERS: usize = 2;

/// The destinations of which one must receive each point.
#[derive(Debug)]
struct ModelStream {
    receivers: Vec<usize>,
    owed: BTreeSet<u64>,
}

struct ModelSubscription {
    database: &'static str,
    policy: &'static str,
    name: String,
    /// Indexes into [`Model::streams`], which are also the paths of the URLs.
    streams: Vec<usize>,
}

struct Model {
    rng: SeededRng,
    receivers: Vec<Receiver>,
    streams: Vec<ModelStream>,
    subscriptions: Vec<ModelSubscription>,
    next_time: u64,
}

fn create_database(client: &Client, database: &str) {
    client.run(&format!("CREATE DATABASE {database}"));
    create_other_policy(client, database);
}

fn create_other_policy(client: &Client, database: &str) {
    client.run(&format!(
        "CREATE RETENTION POLICY other ON {database} DURATION INF REPLICATION 1"
    ));
}

impl Model {
    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.rng.below(items.len())]
    }

    fn write(&mut self, client: &Client, database: &str, policy: &str) {
        let times = self.next_time..self.next_time + self.rng.between(1, 4);
        self.next_time = times.end;
        let lines: Vec<_> = times.clone().map(|time| format!("m v=1 {time}")).collect();
        let target = format!("/write?db={database}&rp={policy}");
        let reply = client.send("POST", &target, &[], lines.join("\n").as_str());
        assert_eq!(reply.unwrap().status, 204);
        for subscription in &self.subscriptions {
            if (subscription.database, subscription.policy) == (database, policy) {
                for stream in &subscription.streams {
                    self.streams[*stream].owed.extend(times.clone());
                }
            }
        }
    }

    /// Drops a subscription if it exists, and usually creates it with new destinations.
    fn replace_subscription(
        &mut self,
        client: &Client,
        database: &'static str,
        policy: &'static str,
    ) {
        let name = format!("s{}", self.rng.below(2));
        let is_same = |other: &ModelSubscription| {
            (other.database, other.policy, &other.name) == (database, policy, &name)
        };
        if let Some(index) = self.subscriptions.iter().position(is_same) {
            self.subscriptions.remove(index);
            client.run(&format!("DROP SUBSCRIPTION {name} ON {database}.{policy}"));
        }
        if self.rng.below(4) == 0 {
            return;
        }
        let mode = self.pick(&["ALL", "ANY"]);
        let (first_stream, mut urls) = (self.streams.len(), Vec::new());
        for position in 0..self.rng.between(1, 3) {
            if mode == "ALL" || position == 0 {
                self.streams.push(ModelStream {
                    receivers: Vec::new(),
                    owed: BTreeSet::new(),
                });
            }
            let (stream, receiver) = (self.streams.len() - 1, self.rng.below(RECEIVERS));
            self.streams[stream].receivers.push(receiver);
            urls.push(format!("'{}/{stream}'", self.receivers[receiver].url));
        }
        client.run(&format!(
            "CREATE SUBSCRIPTION {name} ON {database}.{policy} DESTINATIONS {mode} {}",
            urls.join(", ")
        ));
        self.subscriptions.push(ModelSubscription {
            database,
            policy,
            name,
            streams: (first_stream..self.streams.len()).collect(),
        });
    }

    /// Replaces a database with another one, and creates an empty one under the name that becomes free.
    fn rename(&mut self, client: &Client, from: &'static str, to: &'static str) {
        client.run(&format!("DROP DATABASE {to}"));
        self.subscriptions.retain(|other| other.database != to);
        if from != to {
            client.run(&format!("ALTER DATABASE {from} RENAME TO {to}"));
            // This ends the forwarding of the old name.
            client.run(&format!("DROP DATABASE {from}"));
        }
        for subscription in &mut self.subscriptions {
            if subscription.database == from {
                subscription.database = to;
            }
        }
        create_database(client, from);
    }

    fn step(&mut self, sandbox: &Sandbox, node: Node) -> Node {
        let (database, policy) = (self.pick(&DATABASES), self.pick(&POLICIES));
        let client = node.client();
        match self.rng.below(100) {
            0..55 => self.write(client, database, policy),
            55..80 => self.replace_subscription(client, database, policy),
            80..92 => {
                let index = RELIABLE_RECEIVERS + self.rng.below(RECEIVERS - RELIABLE_RECEIVERS);
                let status = self.pick(&[204, 204, 400, 404, 429, 503]);
                self.receivers[index].set_status(status);
            }
            92..95 => {
                client.run(&format!("DROP RETENTION POLICY other ON {database}"));
                self.subscriptions
                    .retain(|other| (other.database, other.policy) != (database, "other"));
                create_other_policy(client, database);
            }
            95..98 => {
                let to = self.pick(&DATABASES);
                self.rename(client, database, to);
            }
            _ => {
                node.stop();
                assert_eq!(self.delivered() + logged_losses(sandbox), self.owed());
                return sandbox.start();
            }
        }
        node
    }

    fn owed(&self) -> u64 {
        let counts = self.streams.iter().map(|stream| stream.owed.len() as u64);
        counts.sum()
    }

    fn delivered(&self) -> u64 {
        let counts = self.receivers.iter().map(|receiver| receiver.times().len());
        counts.sum::<usize>() as u64
    }

    fn check_streams(&self) {
        let accepted: Vec<_> = self.receivers.iter().map(Receiver::accepted).collect();
        for (index, stream) in self.streams.iter().enumerate() {
            let (path, mut received) = (format!("/{index}/write?"), BTreeSet::new());
            for requests in &accepted {
                let requests = requests.iter();
                let requests = requests.filter(|request| request.target.starts_with(&path));
                let times: Vec<u64> = requests.flat_map(|request| request.times.clone()).collect();
                assert!(times.is_sorted(), "{times:?}");
                for time in times {
                    assert!(stream.owed.contains(&time), "{time} reached {stream:?}");
                    assert!(received.insert(time), "{time} reached {stream:?} twice");
                }
            }
            if stream.receivers.iter().any(|id| *id < RELIABLE_RECEIVERS) {
                assert_eq!(received, stream.owed, "{stream:?}");
            }
        }
    }
}

#[test]
fn every_owed_point_is_delivered_once_or_counted_as_lost() {
    for seed in seeds(2) {
        eprintln!("TEST_SEED={seed}");
        let mut model = Model {
            rng: SeededRng::new(seed),
            receivers: (0..RECEIVERS).map(|_| Receiver::start(204)).collect(),
            streams: Vec::new(),
            subscriptions: Vec::new(),
            next_time: 0,
        };
        let sandbox = Sandbox::new().with("wal", "sync", "\"off\"");
        let mut node = sandbox.start();
        for database in DATABASES {
            create_database(node.client(), database);
        }
        // What earlier processes owed, since the counters start at zero.
        let mut owed_before_restart = 0;
        for _ in 0..STEPS {
            let pid = node.pid();
            node = model.step(&sandbox, node);
            if node.pid() != pid {
                owed_before_restart = model.owed();
            }
        }
        // Dropping the databases settles every point while the counters can still be read.
        let client = node.client();
        for database in DATABASES {
            client.run(&format!("DROP DATABASE {database}"));
        }
        wait::until("the counters add up", || {
            let vars = client.get("/debug/vars").json();
            let lost = vars["write"]["values"]["subWriteDrop"].as_u64().unwrap();
            let counted = subscriber_counter(client, "pointsWritten") + lost;
            (owed_before_restart + counted == model.owed()).then_some(())
        });
        node.stop();
        let (delivered, lost) = (model.delivered(), logged_losses(&sandbox));
        eprintln!("{delivered} points delivered, {lost} lost");
        assert_eq!(delivered + lost, model.owed());
        assert!(delivered > 0);
        model.check_streams();
    }
}
