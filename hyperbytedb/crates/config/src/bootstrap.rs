//! The variables of InfluxDB's container image that set up a new server instead of configuring it.

/// The users beside the first administrator, with their privileges on the database.
pub const USERS: [(&str, &str); 3] = [
    ("USER", "ALL"),
    ("WRITE_USER", "WRITE"),
    ("READ_USER", "READ"),
];

/// Returns true if a variable without the prefix `INFLUXDB_` is meant for the first start, not for the configuration.
#[must_use]
pub fn is_first_start_variable(variable: &str) -> bool {
    let name = variable.strip_suffix("_FILE").unwrap_or(variable);
    let name = name.strip_suffix("_PASSWORD").unwrap_or(name);
    let mut users = USERS.iter();
    matches!(
        name,
        "DB" | "DB_RETENTION_POLICY" | "ADMIN_USER" | "ADMIN" | "VERSION"
    ) || users.any(|(user, _)| *user == name)
}
