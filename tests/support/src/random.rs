//! Random numbers that can be reproduced from a printed seed.

use std::ops::Range;
use std::time::{SystemTime, UNIX_EPOCH};

use crate::setting;

/// SplitMix64: small, and good enough to choose times and sizes.
#[derive(Debug, Clone)]
pub struct SeededRng(u64);

impl SeededRng {
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// A uniformly distributed 64-bit number.
    pub fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    /// A number in `from..=to`.
    pub fn between(&mut self, from: u64, to: u64) -> u64 {
        from + self.next_u64() % (to - from + 1)
    }

    /// A number from 0 to `count - 1`; `count` must be at least 1.
    pub fn below(&mut self, count: usize) -> usize {
        self.below_u64(count as u64) as usize
    }

    /// Like [`SeededRng::below`], but for `u64`.
    pub fn below_u64(&mut self, count: u64) -> u64 {
        self.next_u64() % count.max(1)
    }

    /// Text that does not compress well.
    pub fn text(&mut self, bytes: usize) -> String {
        const LETTERS: &[u8] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_";
        let letters = (0..bytes).map(|_| char::from(LETTERS[self.below(LETTERS.len())]));
        letters.collect()
    }
}

/// `TEST_SEED` and the aliases that the Makefile and scripts use. The first one that is set wins.
const SEED_VARIABLES: [&str; 6] = [
    "TEST_SEED",
    "BUCKET_SEED",
    "CLUSTER_SEED",
    "DAMAGE_SEED",
    "FAULTS_SEED",
    "SIM_SEED",
];

fn env_seed() -> Option<u64> {
    SEED_VARIABLES
        .into_iter()
        .find_map(setting::optional_env_number)
}

/// Lets `TEST_SEED` override a seed. The result is always printed, so that a failure can be reproduced.
fn choose_seed(default: u64) -> u64 {
    let seed = env_seed().unwrap_or(default);
    eprintln!("TEST_SEED={seed}");
    seed
}

/// The seed in `TEST_SEED`, or else `default`, counted from `FIRST_SEED`.
#[must_use]
pub fn seed_or(default: u64) -> u64 {
    choose_seed(first_seed() + default)
}

/// The seed in `TEST_SEED`, or else in `DEFAULT_TEST_SEED`. `scripts/test` sets that, so that one commit has one
/// result. The long suites do not, and get a new seed from the clock.
#[must_use]
pub fn seed() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let new_seed = now.map_or(1, |elapsed| elapsed.as_nanos() as u64);
    choose_seed(setting::env_number("DEFAULT_TEST_SEED", new_seed))
}

/// The seeds to run, from `FIRST_SEED` on: `usual_count`, or ten times as many with `FULL_SIZE=1`. If `TEST_SEED` is
/// set, only that seed.
#[must_use]
pub fn seeds(usual_count: u64) -> Range<u64> {
    seed_range(usual_count * setting::size(1, 10))
}

/// Like [`seeds`], for a test whose number of seeds a long suite sets in the environment variable `count_variable`.
#[must_use]
pub fn seeds_from_env(count_variable: &str, default_count: u64) -> Range<u64> {
    seed_range(setting::env_number(count_variable, default_count))
}

fn seed_range(count: u64) -> Range<u64> {
    match env_seed() {
        Some(seed) => seed..seed + 1,
        None => first_seed()..first_seed() + count,
    }
}

/// Where a range of seeds begins: at `FIRST_SEED`, or at 0. The weekly workflow sets it, to try new seeds each time.
fn first_seed() -> u64 {
    setting::env_number("FIRST_SEED", 0)
}
