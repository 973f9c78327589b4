//! The options with which `migrate`, `shadow` and `doctor` log in to a running InfluxDB.

use std::path::PathBuf;

use clap::Args;

use super::connection::{Connection, ConnectionError};

/// The credentials for an InfluxDB, and the certificate to trust.
#[derive(Debug, Clone, Default, Args)]
pub struct InfluxLogin {
    /// InfluxDB admin user, if authentication is enabled. The password is read from INFLUX_PASSWORD or
    /// --from-password-file
    #[arg(long, env = "INFLUX_USERNAME", hide_env_values = true)]
    from_user: Option<String>,
    /// Password for InfluxDB. Prefer the environment variable: other users can see command lines
    #[arg(long, env = "INFLUX_PASSWORD", hide = true, hide_env_values = true)]
    from_password: Option<String>,
    /// File that contains the password for InfluxDB
    #[arg(long)]
    from_password_file: Option<PathBuf>,
    /// PEM file with InfluxDB's CA or its own certificate (default: the system's trusted CAs)
    #[arg(long)]
    from_ca: Option<PathBuf>,
}

impl InfluxLogin {
    /// A connection to the InfluxDB at `url`. When it rejects the credentials, the error names these options.
    ///
    /// # Errors
    /// When the URL is invalid.
    pub fn connection(&self, url: &str) -> Result<Connection, ConnectionError> {
        let connection = Connection::from_url(url, None)?;
        Ok(connection
            .with_credentials(self.from_user.clone(), self.from_password.clone())
            .for_influxdb(self.from_password_file.clone(), self.from_ca.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn login_error_mentions_the_server_and_its_login_options() {
        let url = "http://admin:secret@old:8086";
        let influxdb = InfluxLogin::default().connection(url).unwrap();
        assert_eq!(
            influxdb
                .rejection_error(401, "authorization failed")
                .to_string(),
            "InfluxDB at http://old:8086/ rejected the request (401: authorization failed); check the user's name and \
             password; pass the password in INFLUX_PASSWORD or with --from-password-file"
        );
        let node = Connection::from_url("http://new:8086", None).unwrap();
        assert_eq!(
            node.rejection_error(403, "requires admin privilege")
                .to_string(),
            "the node at http://new:8086/ rejected the request (403: requires admin privilege); specify a user who has \
             that privilege with --user, and pass the password in HYPERBYTEDB_PASSWORD or with --password-file"
        );
        assert_eq!(node.rejection_error(400, "bad").to_string(), "400: bad");
    }
}
