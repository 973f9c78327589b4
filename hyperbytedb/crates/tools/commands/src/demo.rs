//! `hyperbytedb demo`: writes sample data, and stores a dashboard that shows it.

mod dashboard;

use std::f64::consts::TAU;
use std::fmt::Write;
use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use clap::Args;
use client::connection::{Connection, ConnectionError, encode_parameter};
use client::output::{report_outcome, warn};
use client::retry::Repetition;
use hyper::Method;

const DEFAULT_DATABASE: &str = "demo";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const WRITE_INTERVAL: Duration = Duration::from_secs(1);
const CITIES: [(&str, f64); 4] = [
    ("bergen", 8.0),
    ("cairo", 27.0),
    ("lima", 19.0),
    ("osaka", 16.0),
];

/// Write sample data, with a dashboard: an hour of history, then one point per second for several hosts and cities
#[derive(Debug, Clone, Args)]
pub struct DemoCommand {
    /// Database to write to, created if needed
    #[arg(long, visible_alias = "db", default_value = DEFAULT_DATABASE)]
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

pub fn run(command: &DemoCommand) -> ExitCode {
    report_outcome(write_sample_data(command))
}

fn write_sample_data(command: &DemoCommand) -> Result<(), ConnectionError> {
    let mut session = command.connection.session()?;
    let create = format!(
        "CREATE DATABASE {}",
        influxql::quote_ident(&command.database)
    );
    session.query(
        format!("q={}", encode_parameter(&create)),
        REQUEST_TIMEOUT,
        Repetition::Never,
    )?;
    warn(&announcement(command));
    let database = encode_parameter(&command.database);
    let policy = encode_parameter(command.policy.as_deref().unwrap_or_default());
    let path = format!("/write?db={database}&rp={policy}&precision=s");
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let start = now.map_or(3600, |since_epoch| since_epoch.as_secs());
    let mut lines: String = (start - 3600..start)
        .map(|second| points_at(command, second))
        .collect();
    let started_at = Instant::now();
    for (tick, second) in (1..).zip(start..) {
        lines.push_str(&points_at(command, second));
        let body = std::mem::take(&mut lines).into();
        let response = session.send(Method::POST, &path, "text/plain", body, REQUEST_TIMEOUT)?;
        let body = session.check_status(response)?;
        session.read_to_end(body)?;
        if tick == 1 {
            install_dashboard(command);
        }
        if command
            .seconds
            .is_some_and(|seconds| u64::from(tick) > seconds)
        {
            break;
        }
        std::thread::sleep((WRITE_INTERVAL * tick).saturating_sub(started_at.elapsed()));
    }
    Ok(())
}

/// The points are useful without it, so a failure is only a warning.
fn install_dashboard(command: &DemoCommand) {
    let bucket = match command.policy.as_deref() {
        None | Some("") => command.database.clone(),
        Some(policy) => format!("{}/{policy}", command.database),
    };
    warn(&match dashboard::install(&command.connection, &bucket) {
        Ok(name) => format!("The dashboard {name:?} shows them, under Dashboards in the console."),
        Err(error) => format!("warning: cannot store the dashboard for these points: {error}"),
    });
}

/// Says what the command writes and when it ends, because it reports no progress.
fn announcement(command: &DemoCommand) -> String {
    let end = match command.seconds {
        Some(seconds) => format!("This ends after {seconds} s."),
        None => "Stop it with Ctrl-C.".to_string(),
    };
    format!(
        "Writing the measurements host and weather to the database {}: an hour of history, then new points every \
         second. {end}",
        influxql::quote_ident(&command.database)
    )
}

/// A pseudo-random value between -1 and 1 that depends only on the arguments.
fn noise(second: u64, seed: u64) -> f64 {
    let mixed = (second ^ seed.wrapping_mul(0x9E37_79B9)).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    ((mixed >> 40) as f64 / f64::from(1_u32 << 23)) - 1.0
}

/// The points of one second.
fn points_at(command: &DemoCommand, second: u64) -> String {
    let mut lines = String::new();
    let wave =
        |period: u64, shift: f64| ((second % period) as f64 / period as f64 * TAU + shift).sin();
    for host in 0..command.hosts {
        let phase = f64::from(host);
        let cpu_percent = 45.0 + 30.0 * wave(600, phase) + 10.0 * noise(second, host.into());
        let memory_free = 8_000_000 - (second % 3600) * 1000 / u64::from(host + 1);
        // Writing to a string cannot fail.
        let _written = writeln!(
            lines,
            "host,host=host{host} cpu_percent={cpu_percent:.1},memory_free={memory_free}i {second}"
        );
    }
    for (seed, (city, mean)) in (1000..).zip(CITIES) {
        let temperature = mean + 5.0 * wave(86_400, 0.0) + 0.2 * noise(second, seed);
        let wind = 4.0 + 3.0 * wave(5000, mean) + noise(second, seed + 100);
        let _written = writeln!(
            lines,
            "weather,city={city} temperature={temperature:.2},wind={wind:.1} {second}"
        );
    }
    lines
}
