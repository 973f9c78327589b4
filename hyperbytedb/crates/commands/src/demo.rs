//! `hyperbytedb demo`: writes sample data.

use std::f64::consts::TAU;
use std::fmt::Write;
use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use clap::Args;
use client::connection::{Connection, ConnectionError, encode_parameter};
use client::output::ended;
use hyper::Method;

const LIMIT: Duration = Duration::from_secs(30);
const EACH: Duration = Duration::from_secs(1);
const CITIES: [(&str, f64); 4] = [
    ("bergen", 8.0),
    ("cairo", 27.0),
    ("lima", 19.0),
    ("osaka", 16.0),
];

/// Write sample data: an hour of history, then one point per second for several hosts and cities
#[derive(Debug, Clone, Args)]
pub struct Demo {
    /// Database to write to, created if needed
    #[arg(long, visible_alias = "db", default_value = "demo")]
    database: String,
    /// Retention policy to write to, which must exist (default: the database's default policy)
    #[arg(long = "rp", visible_alias = "retention-policy", value_name = "POLICY")]
    policy: Option<String>,
    /// Number of hosts
    #[arg(long, default_value_t = 5)]
    hosts: u32,
    /// Stop after this many seconds (default: run until interrupted)
    #[arg(long)]
    seconds: Option<u64>,
    #[command(flatten)]
    connection: Connection,
}

#[must_use]
pub fn run(demo: &Demo) -> ExitCode {
    ended(write(demo))
}

fn write(demo: &Demo) -> Result<(), ConnectionError> {
    let mut session = demo.connection.session()?;
    let create = format!("CREATE DATABASE {}", influxql::quote_ident(&demo.database));
    session.query(format!("q={}", encode_parameter(&create)), LIMIT)?;
    let target = encode_parameter(&demo.database);
    let policy = encode_parameter(demo.policy.as_deref().unwrap_or_default());
    let path = format!("/write?db={target}&rp={policy}&precision=s");
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let start = now.map_or(3600, |since| since.as_secs());
    let mut lines: String = (start - 3600..start).map(|at| points(demo, at)).collect();
    let began = Instant::now();
    for (number, second) in (1..).zip(start..) {
        lines.push_str(&points(demo, second));
        let body = std::mem::take(&mut lines).into();
        let reply = session.send(Method::POST, &path, "text/plain", body, LIMIT)?;
        let body = session.accepted(reply)?;
        session.read_whole(body)?;
        if demo
            .seconds
            .is_some_and(|seconds| u64::from(number) > seconds)
        {
            break;
        }
        std::thread::sleep((EACH * number).saturating_sub(began.elapsed()));
    }
    Ok(())
}

/// A pseudo-random value between -1 and 1 that depends only on the arguments.
fn noise(second: u64, of: u64) -> f64 {
    let mixed = (second ^ of.wrapping_mul(0x9E37_79B9)).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    ((mixed >> 40) as f64 / f64::from(1_u32 << 23)) - 1.0
}

/// The points of one second.
fn points(demo: &Demo, second: u64) -> String {
    let mut lines = String::new();
    let wave =
        |period: u64, shift: f64| ((second % period) as f64 / period as f64 * TAU + shift).sin();
    for host in 0..demo.hosts {
        let own = f64::from(host);
        let used = 45.0 + 30.0 * wave(600, own) + 10.0 * noise(second, host.into());
        let free = 8_000_000 - (second % 3600) * 1000 / u64::from(host + 1);
        // Writing to a string cannot fail.
        let _written = writeln!(
            lines,
            "host,host=host{host} cpu_percent={used:.1},memory_free={free}i {second}"
        );
    }
    for (number, (city, mean)) in (1000..).zip(CITIES) {
        let warm = mean + 5.0 * wave(86_400, 0.0) + 0.2 * noise(second, number);
        let wind = 4.0 + 3.0 * wave(5000, mean) + noise(second, number + 100);
        let _written = writeln!(
            lines,
            "weather,city={city} temperature={warm:.2},wind={wind:.1} {second}"
        );
    }
    lines
}
