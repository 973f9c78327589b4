//! Random types and datagrams. They avoid only the inputs for which the manual lists a difference from InfluxDB.

use aes::cipher::{KeyIvInit, StreamCipher};
use hmac::{Hmac, KeyInit, Mac};
use process_tests::random::SeededRng;
use sha1::Sha1;
use sha2::{Digest, Sha256};

pub const AUTH_FILE: &str = "# users\nalice: secret\n\n  bob :two: words \n";
const VALID_CREDENTIALS: [(&str, &str); 2] = [("alice", "secret"), ("bob", "two: words")];
const INVALID_CREDENTIALS: [(&str, &str); 2] = [("alice", "two: words"), ("carol", "secret")];

/// InfluxDB cuts off longer datagrams.
const MAX_DATAGRAM_BYTES: usize = 1452;
/// All points are within an hour of this time, so that InfluxDB needs only one shard.
const START_SECONDS: u64 = 1_700_000_000;

const HOST: u16 = 0;
const TIME_SECONDS: u16 = 1;
const PLUGIN: u16 = 2;
const PLUGIN_INSTANCE: u16 = 3;
const TYPE: u16 = 4;
const TYPE_INSTANCE: u16 = 5;
const VALUES: u16 = 6;
const TIME_HIGH_RESOLUTION: u16 = 8;

const PLUGINS: [&str; 5] = ["cpu", "disk_io", "a b", "a,b", "größe"];
const TAG_VALUES: [&str; 8] = ["", "", "0", "web-1.lan", "a b", "k=v,x", "\"q\"", "日本"];
const SOURCE_NAMES: [&str; 6] = ["value", "rx", "tx", "io_time", "a=b", "größe"];
const SOURCE_KINDS: [&str; 4] = ["GAUGE", "GAUGE", "DERIVE", "COUNTER"];

/// Generates datagrams for a random `types.db`.
pub struct DatagramGenerator {
    rng: SeededRng,
    /// The names and kinds of the values of the types `t0`, `t1` and so on.
    types: Vec<Vec<(&'static str, &'static str)>>,
    /// In `join` mode, InfluxDB drops all values of a list that has a NaN.
    sends_nan: bool,
}

impl DatagramGenerator {
    pub fn new(seed: u64, sends_nan: bool) -> Self {
        let mut rng = SeededRng::new(seed);
        let mut random_type = || {
            let count = rng.between(1, 4);
            let source = |_| (pick(&mut rng, &SOURCE_NAMES), pick(&mut rng, &SOURCE_KINDS));
            (0..count).map(source).collect()
        };
        let types = (0..10).map(|_| random_type()).collect();
        Self {
            rng,
            types,
            sends_nan,
        }
    }

    pub fn types_db(&self) -> String {
        let mut text = "# comment\n\nmarker\tvalue:GAUGE:U:U\nt0 replaced:GAUGE:U:U\n".to_string();
        for (index, sources) in self.types.iter().enumerate() {
            let declare = |(name, kind): &(&str, &str)| format!("{name}:{kind}:0:100");
            let sources: Vec<String> = sources.iter().map(declare).collect();
            text += &format!("t{index}  {}\n", sources.join(", "));
        }
        text + "t1 invalid:GAUGE:U\n"
    }

    /// A plain, signed or encrypted datagram. Some are truncated, altered or have the wrong credentials.
    pub fn datagram(&mut self) -> Vec<u8> {
        let credentials = if self.one_in(8) {
            pick(&mut self.rng, &INVALID_CREDENTIALS)
        } else {
            pick(&mut self.rng, &VALID_CREDENTIALS)
        };
        let lists = self.lists();
        let mut datagram = match self.rng.below(8) {
            0 | 1 => sign(credentials, &lists),
            2 | 3 => self.encrypt(credentials, &lists),
            4 => [self.lists(), self.encrypt(credentials, &lists)].concat(),
            5 => self.encrypt(credentials, &sign(credentials, &lists)),
            _ => lists,
        };
        if self.one_in(12) {
            datagram.truncate(1 + self.rng.below(datagram.len()));
        } else if self.one_in(12) {
            datagram.extend(self.lists());
        }
        if datagram.len() > MAX_DATAGRAM_BYTES {
            return self.datagram();
        }
        datagram
    }

    /// A datagram that every listener accepts, with one point of the plugin `marker`. Each number has its own time.
    pub fn marker(&mut self, number: u64) -> Vec<u8> {
        let parts = [
            part(TIME_SECONDS, &(START_SECONDS + number).to_be_bytes()),
            name(PLUGIN, "marker"),
            name(TYPE, "marker"),
            values(&[(1, 1f64.to_le_bytes())]),
        ];
        self.encrypt(VALID_CREDENTIALS[0], &parts.concat())
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.rng.below(count) == 0
    }

    /// Value lists that, like collectd's, repeat only some of the names.
    fn lists(&mut self) -> Vec<u8> {
        let mut parts = Vec::new();
        let mut type_index = 0;
        for list in 0..self.rng.between(1, 8) {
            if list == 0 || self.one_in(2) {
                parts.extend(self.time());
            }
            if list == 0 || self.one_in(3) {
                parts.extend(name(PLUGIN, pick(&mut self.rng, &PLUGINS)));
            }
            if list == 0 || self.one_in(2) {
                // The highest index is a type that `types.db` lacks.
                type_index = self.rng.below(self.types.len() + 1);
                parts.extend(name(TYPE, &format!("t{type_index}")));
            }
            for part_type in [HOST, PLUGIN_INSTANCE, TYPE_INSTANCE] {
                if self.one_in(3) {
                    parts.extend(name(part_type, pick(&mut self.rng, &TAG_VALUES)));
                }
            }
            if self.one_in(4) {
                // Intervals, notifications and an unassigned type.
                let part_type = pick(&mut self.rng, &[7, 9, 0x100, 0x101, 0x7777]);
                parts.extend(part(part_type, &self.rng.next_u64().to_be_bytes()));
            }
            let mut sources = self.types.get(type_index).cloned().unwrap_or_default();
            if self.one_in(15) || sources.is_empty() {
                sources.push(("surplus", "GAUGE"));
            }
            let numbers: Vec<_> = sources.iter().map(|(_, kind)| self.value(kind)).collect();
            parts.extend(values(&numbers));
        }
        parts
    }

    fn time(&mut self) -> Vec<u8> {
        let seconds = START_SECONDS + self.rng.below_u64(3600);
        if self.one_in(3) {
            return part(TIME_SECONDS, &seconds.to_be_bytes());
        }
        let units = (seconds << 30) + self.rng.below_u64(1 << 30);
        part(TIME_HIGH_RESOLUTION, &units.to_be_bytes())
    }

    /// A kind byte and a number. The kind is independent of the declared one, but a gauge stays within its range.
    fn value(&mut self, declared_kind: &str) -> (u8, [u8; 8]) {
        let bits = self.rng.next_u64() >> pick(&mut self.rng, &[0, 0, 20, 50, 62]);
        let sign = pick(&mut self.rng, &[1.0, -1.0]);
        let gauge = match declared_kind {
            "GAUGE" if self.sends_nan && self.one_in(8) => f64::NAN,
            "COUNTER" => bits as f64 / 1.25,
            _ => bits as f64 / 7.0 * sign,
        };
        match self.rng.below(4) {
            0 => (0, bits.to_be_bytes()),
            1 => (2, bits.to_be_bytes()),
            _ => (1, gauge.to_le_bytes()),
        }
    }

    fn encrypt(&mut self, (user, password): (&str, &str), parts: &[u8]) -> Vec<u8> {
        let iv = u128::from(self.rng.next_u64()).to_be_bytes();
        let mut encrypted = [&Sha1::digest(parts)[..], parts].concat();
        ofb::Ofb::<aes::Aes256>::new(&Sha256::digest(password), &iv.into())
            .apply_keystream(&mut encrypted);
        let user_bytes = u16::try_from(user.len()).unwrap().to_be_bytes();
        let content = [&user_bytes, user.as_bytes(), &iv, &encrypted].concat();
        part(0x210, &content)
    }
}

fn pick<T: Copy>(rng: &mut SeededRng, choices: &[T]) -> T {
    choices[rng.below(choices.len())]
}

fn part(part_type: u16, content: &[u8]) -> Vec<u8> {
    let length = u16::try_from(content.len() + 4).unwrap();
    [&part_type.to_be_bytes(), &length.to_be_bytes(), content].concat()
}

fn name(part_type: u16, text: &str) -> Vec<u8> {
    part(part_type, &[text.as_bytes(), &[0]].concat())
}

fn values(values: &[(u8, [u8; 8])]) -> Vec<u8> {
    let mut content = u16::try_from(values.len()).unwrap().to_be_bytes().to_vec();
    content.extend(values.iter().map(|(kind, _)| kind));
    content.extend(values.iter().flat_map(|(_, bytes)| bytes));
    part(VALUES, &content)
}

fn sign((user, password): (&str, &str), parts: &[u8]) -> Vec<u8> {
    let mac = Hmac::<Sha256>::new_from_slice(password.as_bytes()).unwrap();
    let signature = mac.chain_update(user).chain_update(parts).finalize();
    let content = [&signature.into_bytes()[..], user.as_bytes()].concat();
    [&part(0x200, &content), parts].concat()
}
