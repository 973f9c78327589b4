//! The environment variables with which InfluxDB's container image creates a database and users on its first start.

/// The variable that names the directory with the init scripts.
pub const SCRIPTS_VARIABLE: &str = "HYPERBYTEDB_INIT_DIR";

/// The non-admin users to create: each entry is a variable name and the user's privilege on the database.
pub const USERS: [(&str, &str); 3] = [
    ("USER", "ALL"),
    ("WRITE_USER", "WRITE"),
    ("READ_USER", "READ"),
];

/// Returns true for a variable that only applies to the first start. `variable` excludes the prefix `INFLUXDB_`.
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
