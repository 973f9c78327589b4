//! `hyperbytedb-replicator`: see `hyperbytedb-replicator --help`.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Parser;
use daemon::directory_owners::DirectoryOwners;
use daemon::private_files::{make_private, set_private_umask};
use replicator::app::{self, App, Environment};
use replicator::config::{self, Config};
use replicator::status;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Exit status for a mistake in the configuration (sysexits.h: EX_CONFIG).
const EXIT_CONFIG_ERROR: u8 = 78;
/// Exit status for a disk that can no longer be trusted (EX_IOERR).
const EXIT_IO_ERROR: u8 = 74;

/// Replicates a node's writes to its peers and orders schema changes.
#[derive(Debug, Parser)]
#[command(version)]
struct Arguments {
    /// Configuration file, the same as the database's
    #[arg(long)]
    config: Option<PathBuf>,
    /// Make this node the only member of a new cluster, and exit.
    ///
    /// Use this if the cluster can no longer elect a leader, for example because most nodes are gone for good. This
    /// node's database must be running, and its replicator must be stopped. The new cluster has only the schema and the
    /// points of this node.
    ///
    /// The command deletes no point. But the other nodes stop serving, and can only join the new cluster with empty
    /// directories. The writes that only they have are then lost, unless you export them first.
    ///
    /// The command refuses if the other nodes still have a leader with a majority. It also refuses if they have data
    /// and this node has never joined them. To override either refusal, stop their replicators.
    #[arg(long)]
    force_new_cluster: bool,
}

fn main() -> ExitCode {
    daemon::allocator::configure();
    let arguments = Arguments::parse();
    let config = match config::load(arguments.config.as_deref()) {
        Ok(config) => config,
        Err(error) => return report_failure(EXIT_CONFIG_ERROR, &error),
    };
    let level = config::log_filter(&config.logging.level);
    let settings = observability::tracing::TracingSettings {
        level: &level,
        format: &config.logging.format,
        otlp_endpoint: "",
        otlp_sample_ratio: 0.0,
        service: "hyperbytedb-replicator",
        crates: &["replicator"],
    };
    if let Err(error) = observability::tracing::init(&settings) {
        return report_failure(EXIT_CONFIG_ERROR, &error);
    }
    set_private_umask();
    make_private(Path::new(&config.cluster.replicator_dir));
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build();
    match runtime {
        Ok(runtime) if arguments.force_new_cluster => {
            let owners = DirectoryOwners::record(&[Path::new(&config.cluster.replicator_dir)]);
            let status = runtime.block_on(force_new_cluster(config));
            // No task may create a file afterwards.
            drop(runtime);
            // This is no failure, because the service may run as root too.
            if let Err(error) = owners.hand_back() {
                print_error(&format!("warning: {error}"));
            }
            status
        }
        Ok(runtime) => runtime.block_on(run(config)),
        Err(error) => report_failure(1, &error),
    }
}

async fn run(config: Config) -> ExitCode {
    let result = match Environment::open(&config) {
        Ok(environment) => App::start(config, environment).await,
        Err(error) => Err(error),
    };
    let app = match result {
        Ok(app) => app,
        Err(error) => return report_failure(1, &error),
    };
    tokio::spawn(app.node.directory.tls().clone().watch(|_| ()));
    tokio::spawn(daemon::allocator::purge_periodically());
    let node = app.node.clone();
    tokio::task::spawn_blocking(move || status::warn_of_loopback(&node));

    tokio::select! {
        () = daemon::shutdown::wait_for_signal() => {
            app.stop().await;
            ExitCode::SUCCESS
        }
        reason = app.wait_for_fatal_error() => report_failure(EXIT_IO_ERROR, &reason),
        () = app.wait_until_outdated() => {
            app.kill().await;
            restart_process()
        }
    }
}

/// Replaces this process with a new one that has the same PID.
fn restart_process() -> ExitCode {
    let program = match std::env::current_exe() {
        Ok(program) => program,
        Err(error) => return report_failure(1, &error),
    };
    let arguments = std::env::args_os().skip(1);
    let error = std::process::Command::new(program).args(arguments).exec();
    report_failure(1, &error)
}

async fn force_new_cluster(config: Config) -> ExitCode {
    let result = match Environment::open(&config) {
        Ok(environment) => app::force_new_cluster(config, environment).await,
        Err(error) => Err(error),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => report_failure(1, &error),
    }
}

fn report_failure(code: u8, error: &dyn std::fmt::Display) -> ExitCode {
    print_error(error);
    ExitCode::from(code)
}

fn print_error(error: &dyn std::fmt::Display) {
    use std::io::Write;
    // Ignored: with standard error closed, there is nowhere to report to.
    let _written = writeln!(std::io::stderr(), "hyperbytedb-replicator: {error}");
}
