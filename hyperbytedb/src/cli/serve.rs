//! `hyperbytedb serve`: prepares the process and runs the node in it.

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use client::output::{fail, report_outcome};
use commands::check;
use commands::influxd::RunMode;
use config::{ConfigError, LoadedConfig};
use daemon::private_files::make_private;

use crate::app::{self, Recovery};

/// The time to wait for the threads of abandoned requests before the process exits.
const RUNTIME_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) fn serve_from_environment(mode: RunMode) -> ExitCode {
    match config::load_with_warnings(None) {
        Ok(loaded) => serve(loaded, None, mode),
        Err(error) => report_outcome(Err::<(), _>(error)),
    }
}

pub(super) fn serve(loaded: LoadedConfig, config_file: Option<&Path>, mode: RunMode) -> ExitCode {
    let directories = commands::node_directories::describe_directories(&loaded.config);
    let summary = loaded.summary(&directories);
    let LoadedConfig {
        config,
        warnings,
        limits,
        ..
    } = loaded;
    let is_small = config.memory().is_small();
    let restart = is_small.then(services::memory::restart_with_low_memory_allocator);
    if let Err(error) = observability::tracing::init(&config.tracing()) {
        return fail(&error);
    }
    tracing::info!("{summary}");
    tracing::info!("{limits}");
    tracing::info!("time zone rules: {}", time_zones::describe_rules());
    if let Some(Err(error)) = restart {
        tracing::warn!(%error, "cannot apply the allocator settings for small machines");
    }
    for warning in warnings
        .into_iter()
        .chain(check::read_only_warnings(&config))
    {
        tracing::warn!("{warning}");
    }
    let takeover = match takeover::check(&config) {
        Ok(takeover) => takeover,
        Err(error) => return fail(&error),
    };
    if let Some(refusal) = config.open_node_refusal()
        && matches!(mode, RunMode::Serve)
    {
        return report_outcome(Err::<(), _>(ConfigError(vec![refusal])));
    }
    // A takeover has its own advice on a volume to which it cannot write.
    if takeover.is_none()
        && let Err(reason) = check::check_write_access(&config)
    {
        return fail(&reason);
    }
    let storage = &config.storage;
    for directory in [&storage.data_dir, &storage.wal_dir, &storage.meta_dir] {
        make_private(Path::new(directory));
    }
    let recovered = [&storage.wal_dir, &storage.meta_dir].map(Path::new);
    services::huge_pages::resume_huge_pages_for_recovery(&recovered);
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    runtime.on_thread_park(services::memory::release_thread_memory_if_requested);
    if is_small {
        runtime.thread_keep_alive(services::memory::LOW_MEMORY_THREAD_KEEP_ALIVE);
    }
    let runtime = runtime.enable_all().build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => return fail(&error),
    };

    let recovery = Recovery::from_environment(&config, config_file);
    let result = runtime.block_on(app::run(config, mode, takeover, recovery));

    let outcome = match result {
        // The runtime still runs, since only it notices a signal.
        Ok(Some(restart)) if !daemon::shutdown::has_received_signal() => {
            let Err(error) = restart.execute();
            Err(format!("cannot restart the node: {error}; start it again"))
        }
        Ok(_) => Ok(()),
        Err(error) => Err(error.to_string()),
    };

    // Abandoned requests have had their grace period, and acknowledged writes are in the WAL.
    runtime.shutdown_timeout(RUNTIME_SHUTDOWN_TIMEOUT);
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => fail(&message),
    }
}
