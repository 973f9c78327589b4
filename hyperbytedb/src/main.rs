//! `hyperbytedb`: see `hyperbytedb --help`.

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // Before the first allocation, which would take a huge page.
    services::huge_pages::pause_huge_pages();
    hyperbytedb::cli::run()
}
