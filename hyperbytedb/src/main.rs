//! `hyperbytedb`: see `hyperbytedb --help`.

use std::io::Write;
use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // Before the first allocation, which would take a huge page.
    services::huge_pages::pause_huge_pages();
    daemon::allocator::configure();
    let status = hyperbytedb::cli::run();

    // The build that `scripts/tune` runs writes its counts in an exit handler.
    if std::env::var_os("LLVM_PROFILE_FILE").is_some() {
        return status;
    }
    exit_without_handlers(status)
}

/// Ends the process without its exit handlers, which destroy RocksDB's global locks. An abandoned query may still use
/// the stores, or close them when it ends, and RocksDB then aborts the process.
fn exit_without_handlers(status: ExitCode) -> ! {
    // As after `main`. Commands have already reported the output that they could not write.
    let _flushed = std::io::stdout().flush();

    // An `ExitCode` does not tell its number.
    let number = (0..=u8::MAX).find(|number| ExitCode::from(*number) == status);
    signal_hook::low_level::exit(number.map_or(1, i32::from))
}
