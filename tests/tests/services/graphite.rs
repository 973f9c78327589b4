//! Graphite listeners, compared with those of a real InfluxDB. `GRAPHITE_CASES` sets the number of random listeners.

mod generate;

use std::collections::BTreeMap;
use std::io::Write;
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::time::SystemTime;

use process_tests::random::{self, SeededRng};
use process_tests::{Client, InfluxDb, Sandbox, setting, tools, wait};
use serde_json::json;

/// More listeners than this are spread over several pairs of servers.
const LISTENERS_PER_SERVER: usize = 32;
/// Every input ends with two points of this name: one among the old points, and one at the current time.
const LAST_NAME: &str = "last";

/// The settings of a listener, and what is sent to it.
#[derive(Debug, Default)]
struct ListenerCase {
    uses_udp: bool,
    separator: String,
    tags: Vec<String>,
    templates: Vec<String>,
    lines: Vec<String>,
}

/// One value of one field.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct StoredValue {
    measurement: String,
    tags: BTreeMap<String, String>,
    field: String,
    /// `None` if the server's clock gave the time.
    time_ns: Option<i64>,
    value: String,
}

impl ListenerCase {
    /// InfluxDB joins the words of a key with `-`, and a node with `_`.
    fn section(&self, database: &str, address: &str, joiner: char) -> String {
        let protocol = if self.uses_udp { "udp" } else { "tcp" };
        let last_template = format!("{LAST_NAME} measurement");
        let templates: Vec<&String> = self.templates.iter().chain([&last_template]).collect();
        format!(
            "[[graphite]]\nenabled = true\nbind{joiner}address = \"{address}\"\nprotocol = \"{protocol}\"\n\
             database = \"{database}\"\nbatch{joiner}timeout = \"20ms\"\nseparator = {}\ntags = {}\ntemplates = {}\n",
            json!(self.separator),
            json!(self.tags),
            json!(templates),
        )
    }

    fn send(&self, address: SocketAddr) {
        let input = self.lines.join("\n") + &format!("\n{LAST_NAME} 1 1700000000\n{LAST_NAME} 1\n");
        if self.uses_udp {
            let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
            socket.send_to(input.as_bytes(), address).unwrap();
        } else {
            let mut stream = TcpStream::connect(address).unwrap();
            stream.write_all(input.as_bytes()).unwrap();
        }
    }
}

fn database_name(index: usize) -> String {
    format!("case{index}")
}

/// Waits for the last points of an input, and returns all other values of its database, sorted.
fn stored_values(client: &Client, database: &str, started_ns: i64) -> Vec<StoredValue> {
    wait::until("the last points are stored", || {
        let reply = client.try_query(database, &format!("SELECT * FROM \"{LAST_NAME}\""));
        let document = reply.unwrap().json();
        document.pointer("/results/0/series/0/values/1").map(drop)
    });
    let document = client.query(database, "SELECT *::field FROM /./ GROUP BY *");
    let clock_range = started_ns..=now_ns();
    let mut values = Vec::new();
    for series in document["results"][0]["series"].as_array().unwrap() {
        let tags = series["tags"].as_object().into_iter().flatten();
        let tags = tags.map(|(key, value)| (key.clone(), value.as_str().unwrap().to_owned()));
        let tags: BTreeMap<_, _> = tags.filter(|(_, value)| !value.is_empty()).collect();
        for row in series["values"].as_array().unwrap() {
            let cells = row.as_array().unwrap().iter().enumerate().skip(1);
            for (column, value) in cells.filter(|(_, value)| !value.is_null()) {
                values.push(StoredValue {
                    measurement: series["name"].as_str().unwrap().to_owned(),
                    tags: tags.clone(),
                    field: series["columns"][column].as_str().unwrap().to_owned(),
                    time_ns: row[0].as_i64().filter(|time| !clock_range.contains(time)),
                    value: value.to_string(),
                });
            }
        }
    }
    values.retain(|value| value.measurement != LAST_NAME);
    values.sort();
    values
}

fn now_ns() -> i64 {
    let elapsed = SystemTime::UNIX_EPOCH.elapsed().unwrap();
    i64::try_from(elapsed.as_nanos()).unwrap()
}

/// Sends each case to its own listener in both servers, and returns the values on which they agree.
fn compare_with_influxdb(cases: &[ListenerCase]) -> Vec<StoredValue> {
    let started_ns = now_ns();
    let their_addresses: Vec<String> = cases.iter().map(|_| tools::free_address()).collect();
    let (mut our_sections, mut their_sections) = (String::new(), String::new());
    for (index, case) in cases.iter().enumerate() {
        let database = database_name(index);
        our_sections += &case.section(&database, "127.0.0.1:0", '_');
        their_sections += &case.section(&database, &their_addresses[index], '-');
    }
    // InfluxDB opens its listeners in order, and after its HTTP port. This one shows when all are open.
    let ready_address = tools::free_address();
    their_sections += &ListenerCase::default().section("unused", &ready_address, '-');
    let influxdb = InfluxDb::start_with_sections(&their_sections);
    let sandbox = Sandbox::new().with_sections(&our_sections);
    let node = sandbox.start();
    let our_addresses = node.listener_addresses("Graphite");
    wait::until("InfluxDB's listeners are open", || {
        TcpStream::connect(&ready_address).ok()
    });

    for (index, case) in cases.iter().enumerate() {
        case.send(our_addresses[index]);
        case.send(their_addresses[index].parse().unwrap());
    }
    let mut agreed = Vec::new();
    for (index, case) in cases.iter().enumerate() {
        let database = database_name(index);
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        // The points of a batch do not all become visible at the same moment.
        let agreement = wait::within(wait::DEADLINE, || {
            ours = stored_values(node.client(), &database, started_ns);
            theirs = stored_values(influxdb.client(), &database, started_ns);
            (ours == theirs).then_some(())
        });
        let only_ours: Vec<_> = ours.iter().filter(|v| !theirs.contains(v)).collect();
        let only_theirs: Vec<_> = theirs.iter().filter(|v| !ours.contains(v)).collect();
        assert!(
            agreement.is_some(),
            "{case:?}\nonly in the node: {only_ours:?}\nonly in InfluxDB: {only_theirs:?}"
        );
        agreed.extend(ours);
    }
    agreed
}

#[test]
fn random_templates_and_lines_give_the_same_points_as_influxdb() {
    let mut rng = SeededRng::new(random::seed_or(1));
    let count = setting::env_number("GRAPHITE_CASES", 32);
    let cases: Vec<ListenerCase> = (0..count).map(|_| generate::case(&mut rng)).collect();
    for cases in cases.chunks(LISTENERS_PER_SERVER) {
        let lines: usize = cases.iter().map(|case| case.lines.len()).sum();
        let values = compare_with_influxdb(cases).len();
        assert!(values > lines / 4, "only {values} of {lines} were stored");
    }
}

#[test]
fn times_at_the_limits_give_the_same_points_as_influxdb() {
    let accepted = "0 -0.5 -2.25 1e-9 -1e-20 -2147558400 -2147558400.5 2147472000 0x1p4 1_000";
    let rejected = "2147472000.5 -2147558401 1700000000000 1e300 nan inf -inf N";
    let times = accepted.split(' ').chain(rejected.split(' '));
    let lines = times.zip(0..).map(|(time, id)| format!("m{id} 1 {time}"));
    let case = ListenerCase {
        lines: lines.collect(),
        ..ListenerCase::default()
    };
    let values = compare_with_influxdb(&[case]);
    assert_eq!(values.len(), accepted.split(' ').count());
}
