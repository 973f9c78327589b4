use serde_json::{Value, json};

use super::*;
use crate::validate::check_values;

fn machine(mebibytes: u64) -> MachineMemory {
    MachineMemory {
        bytes: mebibytes << 20,
        source: MemorySource::Cgroup,
    }
}

fn pointer(key: &str) -> String {
    format!("/{}", key.replace('.', "/"))
}

fn configure(settings: &[(&str, Value)]) -> Config {
    let mut config = json!(Config::default());
    for (key, value) in settings {
        *config.pointer_mut(&pointer(key)).unwrap() = value.clone();
    }
    crate::deserialize::to_config(&config).unwrap()
}

fn derive(mebibytes: u64, settings: &[(&str, Value)]) -> (Config, DerivedLimits) {
    let mut config = configure(settings);
    let is_set = |key: &str| settings.iter().any(|(name, _)| *name == key);
    let limits = derive_limits(&mut config, machine(mebibytes), &is_set);
    (config, limits)
}

fn errors(config: &Config) -> Vec<String> {
    let mut errors = Vec::new();
    check_values(config, &mut errors);
    errors
}

/// Every way to leave each key unset or to set it to one of its values.
fn combinations(keys: &[(&'static str, Value)]) -> Vec<Vec<(&'static str, Value)>> {
    let mut combinations = vec![Vec::new()];
    for (key, values) in keys {
        for settings in combinations.clone() {
            for value in values.as_array().unwrap() {
                combinations.push([&settings[..], &[(*key, value.clone())]].concat());
            }
        }
    }
    combinations
}

/// Combinations of the keys that validation relates to each other.
fn related_settings() -> Vec<Vec<(&'static str, Value)>> {
    let bodies = [
        ("server.body_memory_max_mb", json!([1, 32, 263, 4096])),
        (
            "server.max_body_size_bytes",
            json!([1, 100_000, 25_000_000, 48_000_000, 300_000_000]),
        ),
        (
            "server.max_decompressed_body_size_bytes",
            json!([0, 1000, 8_000_000, 500_000_000]),
        ),
    ];
    let others = [
        ("storage.cache_max_memory_mb", json!([1, 64, 4096])),
        ("flush.wal_size_threshold_mb", json!([0, 1, 64, 512, 4096])),
        ("sql.clickhouse_bind_address", json!(["127.0.0.1:8123"])),
    ];
    [combinations(&bodies), combinations(&others)].concat()
}

#[test]
fn valid_settings_stay_valid_and_unchanged_on_every_machine() {
    let mut all_settings = related_settings();
    all_settings.retain(|settings| errors(&configure(settings)).is_empty());
    assert!(all_settings.len() > 50);
    for settings in &all_settings {
        for mebibytes in [0, 100, 256, 700, 2048, 4000] {
            let (config, _) = derive(mebibytes, settings);
            assert_eq!(errors(&config), [""; 0], "{mebibytes} MiB, {settings:?}");
            let config = json!(config);
            for (key, value) in settings {
                assert_eq!(config.pointer(&pointer(key)), Some(value), "{key}");
            }
        }

        let mut expected = configure(settings);
        assert_eq!(derive(u64::MAX >> 20, settings).0, expected);
        // Only these limits still grow beyond 8 GB.
        expected.cardinality.series_memory_max_mb = 3668;
        expected.query.footer_cache_mb = 293;
        assert_eq!(derive(7400, settings).0, expected);
    }
}

#[test]
fn limits_never_shrink_when_memory_grows() {
    let limits = |mebibytes| {
        let (config, _) = derive(mebibytes, &[]);
        [
            config.storage.cache_max_memory_mb,
            config.flush.wal_size_threshold_mb,
            config.server.body_memory_max_mb,
            config.server.max_body_size_bytes,
            config.server.decompressed_body_limit(),
            config.query.memory_max_mb,
            config.sql.processes_max,
        ]
    };
    for mebibytes in (0..8192).step_by(64) {
        let (smaller, larger) = (limits(mebibytes), limits(mebibytes + 64));
        let is_monotonic = smaller.iter().zip(larger).all(|(a, b)| *a <= b);
        assert!(is_monotonic, "{mebibytes} MiB: {smaller:?}, {larger:?}");
    }
}

#[test]
fn footers_and_summary_indexes_fit_into_one_share() {
    for mebibytes in [256, 512, 1024, 4096, 32_768] {
        let query = derive(mebibytes, &[]).0.query;
        let cache_bytes = (query.footer_cache_mb << 20) + query.summary_cache_bytes();
        let budget_bytes = (mebibytes as usize - FIXED_MB) << 20;
        let share_bytes = budget_bytes * FOOTERS_AND_SUMMARIES_PER_MILLE / 1000;
        assert!(cache_bytes <= share_bytes, "{mebibytes} MiB");
    }
}

#[test]
fn largest_request_of_a_peer_fits_on_a_small_machine() {
    let (config, _) = derive(256, &[("cluster.enabled", json!(true))]);
    assert!(config.server.body_memory_max_mb << 20 >= config.cluster.body_limit_bytes());
}

#[test]
fn pool_size_keeps_deciding_concurrency_when_set() {
    let concurrency = |settings| derive(256, settings).0.server.max_concurrent_queries;
    assert_ne!(concurrency(&[]), 0);
    assert_eq!(concurrency(&[("chdb.pool_size", json!(4))]), 0);
}

#[test]
fn summary_reports_real_keys_with_values_and_origin() {
    let (config, limits) = derive(256, &[("query.memory_max_mb", json!(99))]);
    let config = json!(config);
    for (key, value, _) in &limits.limits {
        assert_eq!(config.pointer(&pointer(key)).unwrap().to_string(), *value);
    }
    let summary = limits.to_string();
    assert!(summary.starts_with("memory limits for 256 MiB (cgroup limit): "));
    assert!(summary.contains(", query.memory_max_mb = 99 (configured), "));
    assert_eq!(summary.matches("(configured)").count(), 1);
}

#[test]
fn table_in_the_manual_shows_the_derived_limits() {
    let directory = std::env::var("CARGO_MANIFEST_DIR").unwrap();
    let page = std::fs::read_to_string(format!("{directory}/../../../../docs/reference/sizing.md"))
        .unwrap();
    let configs = [256, 512, 1024, 4096, 8192].map(|mebibytes| json!(derive(mebibytes, &[]).0));
    // The number of threads depends on the cores as well.
    let limits = derive(256, &[]).1.limits.into_iter();
    for (key, ..) in limits.filter(|(key, ..)| *key != "chdb.max_threads") {
        let cell = |config: &Value| config.pointer(&pointer(key)).unwrap().to_string();
        let row = format!("| `{key}` | {} |", configs.each_ref().map(cell).join(" | "));
        assert!(page.contains(&row), "docs/reference/sizing.md lacks {row}");
    }
}
