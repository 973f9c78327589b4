//! Completes the connection options of a command from the file of `--config`, the stored login and the terminal. The
//! values become the defaults of a second parse, so that no command has to know where they come from.

use std::path::Path;

use clap::parser::ValueSource;
use clap::{ArgMatches, Command};
use client::login::{self, InvalidLoginError};
use client::output::CommandError;
use client::server_url::DEFAULT_URL;
use commands::health::local_endpoint;
use commands::password::ask_for_password;
use url::Url;

/// The id of an option, and its default.
type OptionDefault = (&'static str, String);

/// The ids of the options for a user, a password and a password file, and the prompt.
const LOGINS: [(&str, &str, &str, &str); 2] = [
    ("user", "password", "password_file", "password: "),
    (
        "from_user",
        "from_password",
        "from_password_file",
        "InfluxDB's password: ",
    ),
];

/// The values that a command line leaves open.
///
/// # Errors
/// When the configuration or the login should supply the node's address, but cannot be loaded.
pub(super) fn find(
    matches: &ArgMatches,
    config: Option<&Path>,
) -> Result<Vec<OptionDefault>, CommandError> {
    let mut defaults = Vec::new();
    // It asks its own questions.
    if matches.subcommand_name() == Some("login") {
        return Ok(defaults);
    }

    if config.is_none() {
        defaults.extend(stored_address(matches)?.map(|url| ("url", url)));
    }
    if let (Some(url_source), Some(path)) = (source(matches, "url"), config) {
        let endpoint = config::load(Some(path)).map(|config| local_endpoint(&config));
        if url_source == ValueSource::DefaultValue {
            // The default address may belong to another node, so it is no substitute.
            let (url, certificate) = endpoint?;
            defaults.push(("url", url));
            defaults.extend(certificate.map(|path| ("ca", path)));
        } else if let Ok((_, Some(certificate))) = endpoint {
            defaults.push(("configured_certificate", certificate));
        }
    }

    // The file of a correction names its node. An address that is merely set for other commands must not replace that.
    let names_node = config.is_some()
        || source(matches, "url") == Some(ValueSource::CommandLine)
        || source(matches, "unix_socket").is_some();
    if matches.subcommand_name() == Some("correct") && names_node {
        defaults.push(("is_node_named", true.to_string()));
    }

    for (user, password, file, prompt) in LOGINS {
        // Without a terminal, the server's refusal names the other ways to pass a password.
        if source(matches, user) == Some(ValueSource::CommandLine)
            && source(matches, password)
                .or(source(matches, file))
                .is_none()
            && let Ok(text) = ask_for_password(prompt)
        {
            defaults.push((password, text));
        }
    }
    Ok(defaults)
}

/// The address that the stored login gives to a command which has none.
fn stored_address(matches: &ArgMatches) -> Result<Option<String>, InvalidLoginError> {
    if source(matches, "url") != Some(ValueSource::DefaultValue)
        || source(matches, "unix_socket").is_some()
    {
        return Ok(None);
    }

    // A login elsewhere must not redirect a nightly job, nor a repair that this machine's node has advised.
    if matches!(
        matches.subcommand_name(),
        Some("backup" | "repair" | "restore")
    ) {
        let url = login::local_address(DEFAULT_URL.to_string());
        return Ok(Some(url).filter(|url| url != DEFAULT_URL));
    }

    match login::take_address() {
        Err(_) if ignores_url(matches) => Ok(None),
        address => Ok(address?.map(String::from)),
    }
}

/// Returns true for the commands around a migration that have `--url`, but name their node with `--to` or ask only InfluxDB.
fn ignores_url(matches: &ArgMatches) -> bool {
    match matches.subcommand() {
        Some(("shadow", shadow)) if shadow.subcommand_name() != Some("subscribe") => true,
        Some(("migrate" | "shadow" | "doctor", _)) => source(matches, "to").is_some(),
        _ => false,
    }
}

/// The URL in `HYPERBYTEDB_URL`, if it decides which node the command acts on.
pub(super) fn node_from_environment(matches: &ArgMatches) -> Option<&Url> {
    match matches.subcommand() {
        // These contact no node.
        Some(("restore", restore)) if !commands::restore::contacts_node(restore) => None,
        Some(("backup", backup)) if backup.subcommand().is_some() => None,
        Some((_, sub_matches)) => node_from_environment(sub_matches),
        None => {
            let url_in = |id: &str| matches.try_get_one::<Url>(id).ok().flatten();
            let is_used = source(matches, "url") == Some(ValueSource::EnvVariable)
                && url_in("to").is_none()
                && source(matches, "unix_socket").is_none();
            url_in("url").filter(|_| is_used)
        }
    }
}

/// Where the value of an option of the innermost subcommand comes from; `None` if it has no value.
fn source(matches: &ArgMatches, id: &str) -> Option<ValueSource> {
    match matches.subcommand() {
        Some((_, sub_matches)) => source(sub_matches, id),
        None => matches
            .try_contains_id(id)
            .ok()
            .and_then(|_| matches.value_source(id)),
    }
}

/// Gives the options of all subcommands these defaults.
pub(super) fn apply(command: Command, defaults: &[OptionDefault]) -> Command {
    let command = command.mut_args(|argument| {
        match defaults
            .iter()
            .find(|(id, _)| argument.get_id().as_str() == *id)
        {
            // Leaked, because clap needs it for the life of the process.
            Some((_, value)) => argument.default_value(&*value.clone().leak()),
            None => argument,
        }
    });
    command.mut_subcommands(|subcommand| apply(subcommand, defaults))
}

#[cfg(test)]
mod tests {
    use clap::Arg;

    use super::*;

    #[test]
    fn unreadable_configuration_is_an_error_unless_the_address_is_given() {
        let url = Arg::new("url").long("url").default_value("default");
        let command = Command::new("query").arg(url);
        let find_for = |arguments: &[&str]| {
            let matches = command.clone().get_matches_from(arguments);
            find(&matches, Some(Path::new("misspelt.toml")))
        };
        let error = find_for(&["query"]).unwrap_err().to_string();
        assert!(error.contains("misspelt.toml"), "{error}");
        assert_eq!(find_for(&["query", "--url", "given"]).unwrap(), []);
    }
}
