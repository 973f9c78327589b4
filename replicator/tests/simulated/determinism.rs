//! Makes a run reproducible from its seed, by controlling the random numbers and clocks that all code on a thread sees,
//! including library code.

use std::thread;

use mad_turmoil::rand::set_rng;
use mad_turmoil::time::SimClocksGuard;
use rand::SeedableRng;
use rand::rngs::StdRng;

/// Runs a function on a separate thread, where the seed determines the random numbers of hash maps and libraries. Can
/// be called only once per process. Returns an error if the function panics.
pub fn run_seeded<T: Send + 'static>(
    seed: u64,
    run: impl FnOnce() -> T + Send + 'static,
) -> thread::Result<T> {
    let _simulated = SimClocksGuard::init();
    set_rng(StdRng::seed_from_u64(seed));
    thread::spawn(run).join()
}
