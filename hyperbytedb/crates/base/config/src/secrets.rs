//! Masks the secrets of a configuration, and refuses a configuration that was saved with masks.

use observability::secrets::{REDACTED, masked_setting_error, redact_url};

use super::keys::Config;

/// Turns a value into what may be shown of it.
type Mask = fn(&str) -> String;

/// An empty value stays, because it means that there is no secret.
fn mask_all(value: &str) -> String {
    if value.is_empty() {
        String::new()
    } else {
        REDACTED.to_string()
    }
}

/// Each key that can contain a secret, with its value.
fn secrets(config: &mut Config) -> [(&'static str, &mut String, Mask); 6] {
    let s3 = &mut config.storage.s3;
    [
        ("auth.jwt_secret", &mut config.auth.jwt_secret, mask_all),
        ("cluster.secret", &mut config.cluster.secret, mask_all),
        ("storage.s3.access_key_id", &mut s3.access_key_id, mask_all),
        (
            "storage.s3.secret_access_key",
            &mut s3.secret_access_key,
            mask_all,
        ),
        ("storage.s3.endpoint", &mut s3.endpoint, redact_url),
        (
            "logging.otlp_endpoint",
            &mut config.logging.otlp_endpoint,
            redact_url,
        ),
    ]
}

impl Config {
    /// A copy that may be shown to others, as in a bug report. No node starts with it if it had a secret.
    #[must_use]
    pub fn masked(&self) -> Self {
        let mut masked = self.clone();
        for (_, value, mask) in secrets(&mut masked) {
            *value = mask(value);
        }
        masked
    }
}

/// An error for each value that is a mask.
pub(super) fn masked_value_errors(config: &Config) -> Vec<String> {
    let mut copy = config.clone();
    secrets(&mut copy)
        .into_iter()
        .filter_map(|(key, value, _)| masked_setting_error(key, value))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_secret_is_masked_and_then_refused() {
        let mut config = Config::default();
        assert_eq!(config.masked(), config);
        for (_, value, _) in secrets(&mut config) {
            *value = "http://me:hunter2@host".to_string();
        }
        assert!(masked_value_errors(&config).is_empty());

        let masked = config.masked();

        assert!(!masked.to_toml().unwrap().contains("hunter2"));
        assert_eq!(masked.storage.s3.endpoint, "http://[REDACTED]@host");
        assert_eq!(masked_value_errors(&masked).len(), 6);
    }
}
