//! Everything that touches chDB or the operating system.

mod attempt;
mod catalog;
mod connection;
mod control;
mod execute;
mod library;
mod output;
mod planning;
mod prefetch;
pub mod process;
mod runner;
mod sandbox;
mod scans;
mod self_test;
mod spill;
mod stream;
mod zone_rules;

use std::fmt::Display;
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use hyperbytedb_engine::error::{code, engine_error};
use hyperbytedb_engine::settings::{CONFIG_FILE, config_xml};
use sql_protocol::{Done, EngineError, Event, NodeMessage, PROTOCOL_VERSION, Request, Start};

use self::catalog::Catalog;
use self::connection::Connection;
use self::control::Control;
use self::execute::Executor;
use self::scans::Scans;

/// Serves the node until it closes the socket.
pub fn serve(socket: UnixStream) -> ! {
    // The first message is read here because the sandbox covers only threads that start after it.
    let start = match sql_protocol::receive(&socket) {
        Ok(Some((
            NodeMessage {
                request: Some(Request::Start(start)),
            },
            _,
        ))) => start,
        Ok(None) => process::exit(0),
        _ => process::abort("the node's first message is not Start"),
    };
    let confined = confine(&start, &socket);
    let control = Arc::new(Control::new(socket));
    let started = confined.and_then(|()| {
        let runs = control
            .listen()
            .map_err(|error| system_error("start a thread", error))?;
        Ok((runs, start_chdb(start, &control)?))
    });
    let (runs, mut executor) = started.unwrap_or_else(|error| control.fail_and_exit(error));
    control.send(Event::Done(Done::default()));
    for run in runs {
        control.send(Event::Done(executor.execute(run)));
    }
    process::exit(0)
}

fn confine(start: &Start, socket: &UnixStream) -> Result<(), EngineError> {
    if start.protocol_version != PROTOCOL_VERSION {
        let message = format!(
            "hyperbytedb-engine speaks protocol {PROTOCOL_VERSION} and the node {}; install both from the same release",
            start.protocol_version
        );
        return Err(engine_error(code::BAD_ARGUMENTS, message));
    }
    process::keep_temporary_files_here()
        .map_err(|error| system_error("find its directory", error))?;
    process::limit_resources(start).map_err(|error| system_error("limit its resources", error))?;
    std::fs::write(CONFIG_FILE, config_xml(start))
        .and_then(|()| output::create_fifo())
        .map_err(|error| system_error("write to its directory", error))?;
    if start.sandbox {
        sandbox::enter(socket.as_raw_fd()).map_err(|error| {
            let message = format!(
                "the SQL engine's sandbox is unavailable: {error}; set sql.sandbox = false to run SQL without it"
            );
            engine_error(code::SYSTEM_ERROR, message)
        })?;
    }
    Ok(())
}

fn start_chdb(mut start: Start, control: &Arc<Control>) -> Result<Executor, EngineError> {
    zone_rules::replace(std::mem::take(&mut start.zone_rules))?;

    // chDB's handlers would print a stack trace and wait; the node reports a crash by itself.
    chdb_rust::runtime::signal_handlers(false);
    let admin = Connection::open_writable()?;
    self_test::check_repeated_scans(&admin)?;
    let scans = Arc::new(Scans::new(control.clone()));
    let catalog = Catalog::new(admin, scans.clone())?;
    Ok(Executor::new(start, control.clone(), catalog, scans))
}

fn system_error(action: &str, cause: impl Display) -> EngineError {
    engine_error(
        code::SYSTEM_ERROR,
        format!("the SQL engine cannot {action}: {cause}"),
    )
}
